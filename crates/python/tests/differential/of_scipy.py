"""Workloads that a user of scipy would hand to joblib."""

import numpy as np
from joblib import Parallel, delayed
from scipy import (
    cluster,
    integrate,
    interpolate,
    linalg,
    ndimage,
    optimize,
    signal,
    sparse,
    spatial,
    special,
    stats,
)


def _blobs(seed, rows):
    rng = np.random.default_rng(seed)
    centres = np.array([[0.0, 0.0], [6.0, 1.0], [2.0, 7.0], [-5.0, 4.0]])
    return rng.choice(centres, size=rows) + rng.normal(size=(rows, 2))


def _terrain(seed, side):
    noise = np.random.default_rng(seed).normal(size=(side, side))
    smooth = ndimage.gaussian_filter(noise, sigma=4)
    return smooth / smooth.std()


def two_sample_tests_of_response_times():
    def compare(slowdown):
        rng = np.random.default_rng(1)
        before = rng.lognormal(5, 0.4, size=40_000)
        after = slowdown * rng.lognormal(5, 0.4, size=40_000)
        return {
            "welch": stats.ttest_ind(before, after, equal_var=False),
            "mann_whitney": stats.mannwhitneyu(before, after),
            "kolmogorov": stats.ks_2samp(before, after),
        }

    return Parallel()(delayed(compare)(slowdown) for slowdown in (1, 1.005, 1.01))


def distributions_fitted_to_rainfall():
    rainfall = np.random.default_rng(2).gamma(2.2, 4.0, size=100_000)

    def fit(family):
        parameters = family.fit(rainfall, floc=0)
        fitted = family(*parameters)
        return family.name, parameters, fitted.logpdf(rainfall).sum(), fitted.ppf([0.5, 0.99])

    families = (stats.gamma, stats.lognorm, stats.expon, stats.rayleigh)
    return Parallel()(delayed(fit)(family) for family in families)


def ranks_of_tied_exam_marks():
    rng = np.random.default_rng(3)
    marks = rng.binomial(100, 0.62, size=120_000)
    return Parallel()(
        delayed(stats.rankdata)(marks, method=method) for method in ("average", "min", "dense")
    )


def correlations_of_age_and_spending():
    rng = np.random.default_rng(4)
    age = rng.integers(18, 80, size=100_000)
    spending = 200 + 0.02 * age + rng.normal(0, 40, size=age.size)
    measures = (stats.pearsonr, stats.spearmanr, stats.kendalltau, stats.linregress)
    return Parallel()(delayed(measure)(age, spending) for measure in measures)


def contingency_tables_of_plans_by_region():
    def tabulate(seed):
        rng = np.random.default_rng(seed)
        region = rng.choice(["north", "east", "south", "west"], size=100_000)
        plan = rng.choice(3, size=region.size, p=[0.6, 0.3, 0.1])
        plan[(region == "west") & (rng.random(region.size) < 0.01)] = 2
        table = stats.contingency.crosstab(region, plan)
        strength = stats.contingency.association(table.count, method="cramer")
        return table, stats.chi2_contingency(table.count), strength

    return Parallel()(delayed(tabulate)(seed) for seed in range(3))


def power_binned_by_wind_speed():
    rng = np.random.default_rng(5)
    wind = 8 * rng.weibull(2, size=150_000)
    power = np.minimum(wind, 12) ** 3 + rng.normal(0, 30, size=wind.size)
    edges = np.arange(0, 21)
    return Parallel()(
        delayed(stats.binned_statistic)(wind, power, statistic, bins=edges)
        for statistic in ("count", "median", lambda values: np.percentile(values, 90))
    )


def bootstrap_intervals_of_incomes():
    incomes = np.random.default_rng(6).lognormal(10, 0.6, size=1_500)

    def interval(statistic):
        rng = np.random.default_rng(7)
        return stats.bootstrap((incomes,), statistic, n_resamples=999, method="basic", rng=rng)

    return Parallel()(delayed(interval)(statistic) for statistic in (np.mean, np.median, np.std))


def _saturation(dose, ceiling, half_dose):
    return ceiling * dose / (half_dose + dose)


def saturation_curves_fitted_to_assays():
    def fit(half_dose):
        rng = np.random.default_rng(8)
        dose = rng.uniform(0.1, 50, size=100_000)
        response = _saturation(dose, 12, half_dose) + rng.normal(0, 0.2, size=dose.size)
        best, _ = optimize.curve_fit(_saturation, dose, response, (10, 5), xtol=1e-13, ftol=1e-13)
        return best

    return np.array(Parallel()(delayed(fit)(half_dose) for half_dose in (2, 6, 15)))


def cheapest_feed_mixes():
    rng = np.random.default_rng(9)
    nutrients = rng.uniform(0, 1, size=(30, 120))
    prices = rng.uniform(1, 5, size=120)

    def solve(need):
        plan = optimize.linprog(prices, A_ub=-nutrients, b_ub=np.full(30, -need), bounds=(0, 3))
        return plan.success, plan.fun, plan.x

    return Parallel()(delayed(solve)(need) for need in (5, 10, 20, 40))


def implied_volatilities_of_call_options():
    def price(volatility, strike):
        upper = np.log(100 / strike) / volatility + volatility / 2
        return 100 * special.ndtr(upper) - strike * special.ndtr(upper - volatility)

    def implied(strike):
        quotes = max(100 - strike, 0) + np.linspace(2, 20, 200)
        return [
            optimize.brentq(lambda v, quote: price(v, strike) - quote, 0.01, 3, (quote,), 1e-14)
            for quote in quotes
        ]

    return Parallel()(delayed(implied)(strike) for strike in (80, 95, 105, 120))


def courses_of_epidemics():
    def change(_, state, contact):
        susceptible, infected, _ = state
        new = contact * susceptible * infected
        return [-new, new - 0.1 * infected, 0.1 * infected]

    def course(contact):
        settings = {"t_eval": np.arange(121), "args": (contact,), "rtol": 1e-11, "atol": 1e-13}
        return integrate.solve_ivp(change, (0, 120), [0.999, 0.001, 0], "DOP853", **settings).y

    return Parallel()(delayed(course)(contact) for contact in (0.15, 0.25, 0.4))


def visible_shares_of_thermal_radiation():
    def radiance(microns, kelvin):
        return microns**-5 / np.expm1(14_388 / (microns * kelvin))

    def share(kelvin):
        visible, _ = integrate.quad(radiance, 0.38, 0.75, args=(kelvin,), epsabs=0, epsrel=1e-11)
        microns = np.geomspace(0.05, 500, 200_001)
        return visible / integrate.simpson(radiance(microns, kelvin), x=microns)

    temperatures = (1_800, 2_700, 5_800, 9_000)
    shares = Parallel()(delayed(share)(kelvin) for kelvin in temperatures)
    return dict(zip(temperatures, shares, strict=True))


def tide_levels_between_readings():
    rng = np.random.default_rng(10)
    hours = np.cumsum(rng.uniform(0.2, 1.0, size=20_000))
    level = 3 + np.sin(hours / 1.98) + rng.normal(0, 0.02, size=hours.size)
    kinds = (interpolate.CubicSpline, interpolate.PchipInterpolator, interpolate.make_interp_spline)
    curves = Parallel()(delayed(kind)(hours, level) for kind in kinds)
    wanted = np.linspace(hours[0], hours[-1], 100_000)
    return [curve(wanted) for curve in curves]


def spectra_of_filtered_vibrations():
    seconds = np.arange(250_000) / 2_000
    noise = np.random.default_rng(11).normal(size=seconds.size)
    trace = np.sin(2 * np.pi * 50 * seconds) + 0.4 * np.sin(2 * np.pi * 310 * seconds) + noise

    def spectrum(band):
        sections = signal.butter(2, band, btype="bandpass", fs=2_000, output="sos")
        hertz, power = signal.welch(signal.sosfiltfilt(sections, trace), fs=2_000, nperseg=1_024)
        # Far outside the band, little but rounding error is left.
        inside = (hertz >= band[0]) & (hertz <= band[1])
        return hertz[inside], power[inside]

    return Parallel()(delayed(spectrum)(band) for band in ((20, 200), (100, 500), (250, 800)))


def beats_in_pulse_recordings():
    def beats(per_minute):
        seconds = np.arange(200_000) / 250
        pulse = np.sin(np.pi * seconds * per_minute / 60) ** 20
        pulse += np.random.default_rng(per_minute).normal(0, 0.05, size=pulse.size)
        smooth = signal.savgol_filter(pulse, 21, 3)
        return signal.find_peaks(smooth, height=0.5, distance=60, width=5)

    return Parallel()(delayed(beats)(per_minute) for per_minute in (55, 72, 110))


def islands_and_their_sizes():
    def survey(seed):
        height = _terrain(seed, 500)
        land = ndimage.binary_opening(height > 0.8, iterations=2)
        labels, count = ndimage.label(land)
        summits = ndimage.maximum(height, labels, index=np.arange(1, count + 1))
        sizes = np.bincount(labels.ravel())[1:]
        return labels, count, sizes, summits, ndimage.find_objects(labels)

    return Parallel()(delayed(survey)(seed) for seed in range(3))


def temperatures_of_heated_plates():
    def solve(side):
        line = sparse.diags_array([-1.0, 2.0, -1.0], offsets=[-1, 0, 1], shape=(side, side))
        conduction = sparse.kronsum(line, line, format="csc")
        heat = np.zeros((side, side))
        heat[side // 4 : side // 2, side // 3 : side // 2] = 1
        return sparse.linalg.spsolve(conduction, heat.ravel()).reshape(side, side)

    return Parallel()(delayed(solve)(side) for side in (40, 70, 100))


def routes_through_road_networks():
    def explore(roads):
        rng = np.random.default_rng(roads)
        ends = rng.integers(20_000, size=(2, roads), dtype=np.int32)
        lengths = rng.uniform(1, 9, size=roads)
        graph = sparse.csr_array((lengths, tuple(ends)), shape=(20_000, 20_000))
        return {
            "parts": sparse.csgraph.connected_components(graph, directed=False),
            "distances": sparse.csgraph.dijkstra(graph, directed=False, indices=[0, 1]),
            "backbone": sparse.csgraph.minimum_spanning_tree(graph),
        }

    return Parallel()(delayed(explore)(roads) for roads in (15_000, 30_000, 60_000))


def nearest_depots_of_customers():
    depots = spatial.KDTree(_blobs(12, 2_000))
    customers = _blobs(13, 120_000)

    def assign(points):
        distances, nearest = depots.query(points)
        return distances, nearest, spatial.ConvexHull(points).volume

    parts = Parallel()(delayed(assign)(points) for points in np.array_split(customers, 4))
    distances, nearest, areas = zip(*parts, strict=True)
    return np.concatenate(distances), np.bincount(np.concatenate(nearest)), areas


def hierarchical_clusters_by_linkage():
    distances = spatial.distance.pdist(_blobs(14, 1_000))

    def group(method):
        tree = cluster.hierarchy.linkage(distances, method)
        fidelity, _ = cluster.hierarchy.cophenet(tree, distances)
        return tree, cluster.hierarchy.fcluster(tree, 4, criterion="maxclust"), fidelity

    return Parallel()(delayed(group)(method) for method in ("ward", "average", "complete"))


def posteriors_of_conversion_rates():
    def posterior(sales, visits):
        rate = np.linspace(1e-4, 0.2, 200_000)
        log_density = special.xlogy(sales, rate) + special.xlog1py(visits - sales, -rate)
        shape = (sales + 1, visits - sales + 1)
        return {
            "mean": special.softmax(log_density) @ rate,
            "interval": special.betaincinv(*shape, [0.025, 0.975]),
            "log_evidence": special.betaln(*shape),
        }

    return Parallel()(delayed(posterior)(*trial) for trial in ((4, 90), (51, 1_000), (470, 9_800)))


def vibration_modes_of_spring_chains():
    def modes(count):
        rng = np.random.default_rng(count)
        springs = rng.uniform(80, 120, size=count + 1)
        coupling = np.diag(springs[1:-1], 1)
        stiffness = np.diag(springs[:-1] + springs[1:]) - coupling - coupling.T
        masses = np.diag(rng.uniform(0.9, 1.1, size=count))
        squares, shapes = linalg.eigh(stiffness, masses, subset_by_index=(0, 4))
        # The sign of an eigenvector is arbitrary.
        return np.sqrt(squares), shapes * np.sign(shapes[0])

    return Parallel()(delayed(modes)(count) for count in (100, 200, 400))
