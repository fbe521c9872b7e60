"""Workloads that use joblib and numpy."""

import numpy as np
from joblib import Parallel, delayed
from numpy.lib.stride_tricks import sliding_window_view


def _image(seed, side=400):
    rows, columns = np.ogrid[:side, :side]
    disc = (rows - side // 2) ** 2 + (columns - side // 3) ** 2 < (side // 4) ** 2
    grain = np.random.default_rng(seed).integers(0, 60, (side, side, 3))
    return (grain + disc[..., None] * np.array([180, 120, 40])).astype(np.uint8)


def _ranks(values):
    return values.argsort(kind="stable").argsort(kind="stable")


def _ridge(features, target, penalty):
    gram = features.T @ features + penalty * np.eye(features.shape[1])
    weights = np.linalg.solve(gram, features.T @ target)
    return weights, np.sqrt(np.mean((features @ weights - target) ** 2))


def price_of_an_asian_option():
    def priced(seed, strike=100, rate=0.03, volatility=0.25):
        shocks = np.random.default_rng(seed).standard_normal((20_000, 24))
        steps = (rate - volatility**2 / 2) / 24 + volatility * shocks / np.sqrt(24)
        paths = 100 * np.exp(steps.cumsum(axis=1))
        payoff = np.exp(-rate) * np.maximum(paths.mean(axis=1) - strike, 0)
        return payoff.mean(), payoff.std(ddof=1) / np.sqrt(payoff.size)

    seeds = np.random.SeedSequence(1).spawn(4)
    return np.array(Parallel()(delayed(priced)(seed) for seed in seeds))


def yearly_losses_of_an_insurer():
    def simulated(rng):
        claims = rng.poisson(3, 50_000)
        years = np.repeat(np.arange(claims.size), claims)
        losses = np.bincount(years, rng.gamma(2, 800, claims.sum()), minlength=claims.size)
        worst = np.quantile(losses, 0.99)
        return claims, worst, losses[losses > worst].mean()

    return Parallel()(delayed(simulated)(rng) for rng in np.random.default_rng(2).spawn(4))


def bootstrap_of_a_correlation():
    rng = np.random.default_rng(3)
    height = rng.normal(170, 9, 5_000)
    weight = 0.6 * height + rng.normal(-30, 8, height.size)

    def resampled(seed):
        picks = np.random.RandomState(seed).randint(height.size, size=(50, height.size))
        return [np.corrcoef(height[pick], weight[pick])[0, 1] for pick in picks]

    estimates = Parallel()(delayed(resampled)(seed) for seed in range(6))
    return np.percentile(np.concatenate(estimates), [2.5, 50, 97.5])


def permutation_test_of_two_means():
    rng = np.random.default_rng(4)
    pooled = np.r_[rng.normal(10, 2, 1_000), rng.normal(10.1, 2, 1_000)]
    observed = abs(pooled[:1_000].mean() - pooled[1_000:].mean())

    def as_extreme(seed):
        shuffled = np.random.default_rng(seed).permuted(np.tile(pooled, (200, 1)), axis=1)
        left, right = np.hsplit(shuffled, 2)
        return np.count_nonzero(abs(left.mean(axis=1) - right.mean(axis=1)) >= observed)

    return Parallel()(delayed(as_extreme)(seed) for seed in range(5))


def path_of_a_ridge_regression():
    rng = np.random.default_rng(5)
    features = rng.normal(size=(100_000, 12))
    target = features @ np.linspace(-2, 3, 12) + rng.normal(size=len(features))
    penalties = np.logspace(0, 5, 4)
    return Parallel()(delayed(_ridge)(features, target, penalty) for penalty in penalties)


def principal_components():
    def components(seed):
        rng = np.random.default_rng(seed)
        data = rng.normal(size=(20_000, 10)) @ rng.normal(size=(10, 10))
        _, singular, axes = np.linalg.svd(data - data.mean(axis=0), full_matrices=False)
        variances = np.linalg.eigvalsh(np.cov(data, rowvar=False))
        # The sign of an axis is arbitrary.
        return singular**2 / np.sum(singular**2), variances, axes[:3] * np.sign(axes[:3, :1])

    return Parallel()(delayed(components)(seed) for seed in range(4))


def transitions_of_a_markov_chain():
    def estimated(seed):
        states = np.random.default_rng(seed).choice([-1, 0, 1, 2], 200_000).cumsum() % 6
        counts = np.zeros((6, 6), dtype=int)
        np.add.at(counts, (states[:-1], states[1:]), 1)
        chances = counts / counts.sum(axis=1, keepdims=True)
        return counts, np.linalg.matrix_power(chances, 5)

    return Parallel()(delayed(estimated)(seed) for seed in range(4))


def centres_of_clusters():
    rng = np.random.default_rng(6)
    points = rng.normal(size=(20_000, 2)) + rng.choice([-4, 4], (20_000, 2))

    def clustered(count):
        centres = points[:count]
        for _ in range(5):
            labels = np.linalg.norm(points[:, None] - centres, axis=2).argmin(axis=1)
            centres = np.stack([points[labels == k].mean(axis=0) for k in range(count)])
        return centres, labels

    return Parallel()(delayed(clustered)(count) for count in (2, 3, 4))


def strongest_tones_of_a_signal():
    def tones(pitch, rate=8_000):
        time = np.arange(2**17) / rate
        signal = np.sin(2 * np.pi * pitch * time) + 0.4 * np.sin(2 * np.pi * 2.5 * pitch * time)
        signal += np.random.default_rng(pitch).normal(0, 0.5, time.size)
        spectrum = np.fft.rfft(signal * np.hanning(time.size))
        peaks = np.argsort(-abs(spectrum), kind="stable")[:6]
        return peaks, np.fft.rfftfreq(time.size, 1 / rate)[peaks], spectrum[peaks]

    return Parallel()(delayed(tones)(pitch) for pitch in (220, 330, 440, 587))


def shifts_between_images():
    reference = _image(7, side=256).mean(axis=2)

    def shift_of(moved):
        match = np.fft.ifft2(np.fft.fft2(moved) * np.fft.fft2(reference).conj()).real
        return np.unravel_index(match.argmax(), match.shape), match.max()

    frames = [np.roll(reference, shift, axis=(0, 1)) for shift in [(3, 9), (-20, 4), (0, 100)]]
    return Parallel()(delayed(shift_of)(frame) for frame in frames)


def edges_of_images():
    kernel = np.outer([1, 2, 1], [-1, 0, 1])

    def edges(image):
        windows = sliding_window_view(np.pad(image[..., 0], 1, mode="edge"), (3, 3))
        across = np.einsum("ijkl,kl->ij", windows, kernel)
        down = np.einsum("ijkl,lk->ij", windows, kernel)
        return np.hypot(across, down) > 300.5

    return Parallel()(delayed(edges)(_image(seed)) for seed in range(4))


def equalised_images():
    def equalised(image):
        grey = (image @ np.array([77, 150, 29]) >> 8).astype(np.uint8)
        cumulative = np.bincount(grey.ravel(), minlength=256).cumsum()
        table = cumulative * 255 // cumulative[-1]
        return table.astype(np.uint8)[grey]

    return np.stack(Parallel()(delayed(equalised)(_image(seed)) for seed in range(4)))


def heat_in_a_plate():
    def cooled(diffusion):
        plate = np.full((120, 120), 20.0)
        plate[40:80, 50:70] = 100
        for _ in range(150):
            around = plate[:-2, 1:-1] + plate[2:, 1:-1] + plate[1:-1, :-2] + plate[1:-1, 2:]
            plate[1:-1, 1:-1] += diffusion * (around - 4 * plate[1:-1, 1:-1])
        return plate

    return Parallel()(delayed(cooled)(diffusion) for diffusion in (0.05, 0.1, 0.2))


def anomalies_of_faulty_sensors():
    rng = np.random.default_rng(8)
    readings = rng.normal(15, 4, (4, 2_000, 24))
    readings[rng.random(readings.shape) < 0.1] = -999
    readings[:, :, 5] = np.nan

    def anomalies(station):
        valid = np.ma.masked_less(np.ma.masked_invalid(station), -100)
        return valid.count(axis=0), np.ma.median(valid, axis=0), valid[:50] - valid.mean(axis=0)

    return Parallel()(delayed(anomalies)(station) for station in readings)


def largest_orders_of_each_shop():
    rng = np.random.default_rng(9)
    orders = np.zeros(40_000, dtype=[("id", int), ("shop", "U5"), ("units", "i2"), ("price", "f4")])
    orders["id"] = np.arange(orders.size)
    orders["shop"] = rng.choice(["north", "south", "quay"], orders.size)
    orders["units"] = rng.integers(1, 40, orders.size)
    orders["price"] = rng.integers(100, 9_000, orders.size) / 100

    def largest(shop):
        own = orders[orders["shop"] == shop]
        return np.sort(own, order=["units", "price", "id"])[::-1][:100]

    return Parallel()(delayed(largest)(shop) for shop in np.unique(orders["shop"]))


def working_days_until_delivery():
    def delays(year):
        rng = np.random.default_rng(year)
        ordered = np.datetime64(f"{year}-01-01") + rng.integers(0, 365, 100_000)
        arrived = ordered + rng.integers(1, 21, ordered.size).astype("timedelta64[D]")
        days = np.busday_count(ordered, arrived, holidays=[f"{year}-05-01", f"{year}-12-25"])
        months, month = np.unique(ordered.astype("datetime64[M]"), return_inverse=True)
        return months, np.bincount(month, days) / np.bincount(month), (arrived - ordered).max()

    return Parallel()(delayed(delays)(year) for year in (2023, 2024, 2040))


def cleaned_product_codes():
    def cleaned(seed):
        rng = np.random.default_rng(seed)
        families = rng.choice([" bolt-", "Nut-", "écrou-", "WASHER-"], 30_000)
        numbers = np.strings.zfill(rng.integers(0, 150, families.size).astype(str), 3)
        codes = np.strings.upper(np.strings.strip(np.strings.add(families, numbers)))
        distinct, counts = np.unique(codes, return_counts=True)
        return distinct, counts, np.strings.find(distinct, "-"), np.strings.str_len(codes).sum()

    return Parallel()(delayed(cleaned)(seed) for seed in range(4))


def polynomials_through_a_curve():
    x = np.linspace(0, 4, 100_000)
    y = np.exp(-x / 3) * np.cos(2 * x) + np.random.default_rng(10).normal(0, 0.05, x.size)

    def fitted(degree):
        curve = np.polynomial.Chebyshev.fit(x, y, degree)
        return curve, curve.integ(lbnd=0)(4), np.trapezoid((curve(x) - y) ** 2, x)

    return Parallel()(delayed(fitted)(degree) for degree in (2, 3, 5, 7))


def rank_correlations():
    def spearman(noise):
        rng = np.random.default_rng(11)
        skill = rng.normal(size=120_000)
        gaps = _ranks(skill) - _ranks(skill + rng.normal(0, noise, skill.size))
        return 1 - 6 * np.sum(gaps**2) / (skill.size * (skill.size**2 - 1))

    return Parallel()(delayed(spearman)(noise) for noise in (0.1, 1, 5))


def areas_under_roc_curves():
    def area(separation):
        rng = np.random.default_rng(12)
        ill = rng.random(200_000) < 0.4
        ranks = _ranks(rng.normal(size=ill.size) + separation * ill) + 1
        positives, negatives = ill.sum(), (~ill).sum()
        return (ranks[ill].sum() - positives * (positives + 1) // 2) / (positives * negatives)

    return Parallel()(delayed(area)(separation) for separation in (0.2, 1.0, 2.5))


def independence_of_two_measures():
    def tested(coupling):
        x, noise = np.random.default_rng(13).random((2, 250_000))
        y = (1 - coupling) * noise + coupling * x
        counts, _ = np.histogram(np.digitize(x, [0.3, 0.7]) + y, bins=12, range=(0, 3))
        table = counts.reshape(3, 4)
        expected = np.outer(table.sum(axis=1), table.sum(axis=0)) / table.sum()
        return table, np.sum((table - expected) ** 2 / expected)

    return Parallel()(delayed(tested)(coupling) for coupling in (0, 0.02, 0.3))


def concentration_of_visits():
    def concentration(exponent):
        pages = np.random.default_rng(14).zipf(exponent, 300_000).clip(max=5_000)
        _, visits = np.unique(pages, return_counts=True)
        shares = visits / visits.sum()
        return {
            "entropy": -np.sum(shares * np.log2(shares)),
            "pairs on one page": np.sum(visits * (visits - 1) // 2),
            "top ten": np.sort(np.partition(visits, -10)[-10:]),
        }

    return Parallel()(delayed(concentration)(exponent) for exponent in (1.3, 1.8, 2.5))


def standings_of_a_race():
    def standings(seed):
        rng = np.random.default_rng(seed)
        group, seconds = rng.integers(0, 8, 100_000), rng.integers(7_500, 21_000, 100_000)
        order = np.lexsort((seconds, group))
        starts = np.searchsorted(group[order], np.arange(8))
        sizes = np.diff(starts, append=order.size)
        return order[starts], sizes, np.add.reduceat(seconds[order], starts) / sizes

    return Parallel()(delayed(standings)(seed) for seed in range(4))


def lengths_of_dry_spells():
    rain = np.random.default_rng(15).exponential(2, 300_000)

    def spells(threshold):
        changes = np.flatnonzero(np.diff(np.r_[False, rain < threshold, False]))
        starts, lengths = changes[::2], changes[1::2] - changes[::2]
        middle = np.average(starts + lengths / 2, weights=lengths)
        return np.bincount(lengths), starts[lengths.argmax()], middle

    return Parallel()(delayed(spells)(threshold) for threshold in (0.5, 1, 2, 5))
