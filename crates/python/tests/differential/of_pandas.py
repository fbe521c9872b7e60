"""Workloads that use joblib and pandas."""

from io import StringIO

import numpy as np
import pandas as pd
from joblib import Parallel, delayed

_REGIONS = ["east", "north", "south", "west"]


def _sales(seed, rows=100_000):
    rng = np.random.default_rng(seed)
    minutes = np.sort(rng.integers(0, 366 * 24 * 60, rows))
    return pd.DataFrame(
        {
            "time": pd.Timestamp("2024-01-01") + pd.to_timedelta(minutes, unit="min"),
            "region": np.array(_REGIONS, dtype=object)[rng.integers(0, 4, rows)],
            "customer": rng.integers(0, 5_000, rows),
            "product": rng.integers(0, 200, rows),
            "units": rng.integers(1, 10, rows),
            "price": rng.integers(100, 20_000, rows) / 100,
        }
    )


def _readings(seed, rows=200_000):
    index = pd.date_range("2024-02-01", periods=rows, freq="min", name="time")
    daily = 5 * np.sin(np.arange(rows) * 2 * np.pi / 1_440)
    return pd.Series(50 + daily + np.random.default_rng(seed).normal(size=rows), index, name="load")


def _customer_summary(sales):
    by_customer = sales.assign(revenue=sales["units"] * sales["price"]).groupby("customer")
    return by_customer.agg(
        orders=("units", "size"),
        products=("product", "nunique"),
        revenue=("revenue", "sum"),
        typical=("price", "median"),
        latest=("time", "max"),
    )


def summaries_of_customers():
    regions = dict(list(_sales(0, rows=200_000).groupby("region")))
    summaries = Parallel()(delayed(_customer_summary)(part) for part in regions.values())
    return pd.concat(summaries, keys=list(regions), names=["region"])


def outliers_within_products():
    def outliers(seed):
        sales = _sales(seed, rows=150_000)
        revenue = sales["units"] * sales["price"]
        groups = revenue.groupby(sales["product"])
        score = (revenue - groups.transform("mean")) / groups.transform("std")
        return sales.assign(score=score).query("score > 3 and region != 'west'")

    return pd.concat(Parallel()(delayed(outliers)(seed) for seed in range(3)), ignore_index=True)


def margins_by_supplier():
    catalogue = pd.DataFrame({"product": range(180), "cost": np.linspace(1, 60, 180)})
    catalogue["supplier"] = "supplier " + (catalogue["product"] % 7).astype(str)

    def margins(sales):
        joined = sales.merge(catalogue, on="product", how="left", validate="m:1", indicator=True)
        joined["margin"] = joined.eval("(price - cost) * units")
        totals = joined.groupby("supplier", dropna=False)["margin"].agg(["sum", "count"])
        return totals, joined["_merge"].value_counts()

    return Parallel()(delayed(margins)(_sales(seed)) for seed in range(3))


def sales_at_the_latest_exchange_rate():
    hours = pd.date_range("2024-01-01", "2025-01-01", freq="6h")
    rates = pd.DataFrame({"time": hours, "rate": 1.1 + np.sin(np.arange(len(hours)) / 90) / 20})

    def converted(seed):
        sales = _sales(seed).astype({"time": hours.dtype})
        joined = pd.merge_asof(sales, rates, on="time", tolerance=pd.Timedelta(hours=4))
        amounts = joined["price"] * joined["rate"]
        return amounts.groupby(joined["time"].dt.to_period("Q")).agg(["sum", "count", "size"])

    return Parallel()(delayed(converted)(seed) for seed in range(3))


def units_by_month_and_region():
    sales = _sales(1).assign(month=lambda frame: frame["time"].dt.month_name())

    def table(statistic):
        return sales.pivot_table("units", "month", "region", aggfunc=statistic, margins=True)

    statistics = ["sum", "mean", "std"]
    tables = Parallel()(delayed(table)(statistic) for statistic in statistics)
    return pd.concat(tables, axis=1, keys=statistics)


def growth_from_a_wide_table():
    def growth(seed):
        values = np.random.default_rng(seed).integers(50, 500, (4_000, 25))
        wide = pd.DataFrame(values, columns=[f"y{year}" for year in range(2000, 2025)])
        long = wide.reset_index(names="shop").melt("shop", var_name="year", value_name="sold")
        long["year"] = long["year"].str.removeprefix("y").astype(int)
        long["growth"] = long.groupby("shop")["sold"].pct_change()
        return long.pivot(index="shop", columns="year", values="growth").describe()

    return Parallel()(delayed(growth)(seed) for seed in range(2))


def ranges_of_load_by_period():
    load = _readings(2)

    def ranges(rule):
        periods = load.resample(rule)
        return periods.ohlc().join(periods.agg(["mean", "count"]))

    rules = ["4h", "D", "W-MON", "ME"]
    return dict(zip(rules, Parallel()(delayed(ranges)(rule) for rule in rules), strict=True))


def rolling_bands_of_load():
    load = _readings(3, rows=120_000)

    def bands(window):
        rolling = load.rolling(window, min_periods=10)
        frame = pd.DataFrame({"median": rolling.median(), "spread": rolling.std()})
        frame["smooth"] = load.ewm(span=60).mean()
        frame["record"] = load.expanding().max()
        return frame.iloc[::100]

    return Parallel()(delayed(bands)(window) for window in (30, "6h"))


def filled_gaps_of_a_sensor():
    def filled(seed):
        load = _readings(seed, rows=100_000)
        patchy = load.sample(frac=0.7, random_state=seed).sort_index().asfreq("min")
        guesses = pd.DataFrame(
            {"line": patchy.interpolate("time"), "held": patchy.ffill(limit=2), "none": patchy}
        )
        return guesses.isna().sum(), guesses.sub(load, axis=0).abs().mean()

    return Parallel()(delayed(filled)(seed) for seed in range(3))


def shares_of_price_bands():
    def shares(seed):
        sales = _sales(seed)
        bands = pd.cut(
            sales["price"], [0, 20, 100, 250, np.inf], labels=["low", "mid", "high", "top"]
        )
        regions = sales["region"].astype(pd.CategoricalDtype(_REGIONS[::-1]))
        counts = sales.groupby([regions, bands], observed=False).size()
        return counts, pd.crosstab(regions, bands, normalize="index"), bands[bands > "low"].head(20)

    return Parallel()(delayed(shares)(seed) for seed in range(3))


def deciles_of_spending():
    def deciles(seed):
        rng = np.random.default_rng(seed)
        homes = pd.DataFrame({"income": rng.integers(12_000, 150_000, 200_000)})
        homes["spent"] = homes["income"] ** 0.9 * rng.lognormal(0, 0.2, len(homes))
        groups = homes.groupby(pd.qcut(homes["income"], 10), observed=True)
        return groups["spent"].quantile([0.25, 0.5, 0.75]).unstack()

    return Parallel()(delayed(deciles)(seed) for seed in range(3))


def load_by_local_day():
    load = _readings(4, rows=120_000).tz_localize("UTC")

    def by_day(zone):
        local = load.tz_convert(zone)
        office = local.between_time("09:00", "17:00")
        return local.resample("D").agg(["size", "mean"]), office.idxmax()

    zones = ["Europe/Lisbon", "America/Chicago", "Asia/Kathmandu", "Australia/Adelaide"]
    return Parallel()(delayed(by_day)(zone) for zone in zones)


def due_dates_of_invoices():
    def due(terms):
        issued = _sales(5, rows=30_000)["time"].dt.strftime("%Y-%m-%d")
        issued = issued.mask(issued.index % 97 == 0, "unknown")
        dates = pd.to_datetime(issued, format="%Y-%m-%d", errors="coerce")
        payable = dates + terms
        return (payable - dates).describe(), payable.dt.day_name().value_counts().sort_index()

    offsets = [pd.offsets.BDay(10), pd.offsets.MonthEnd(2), pd.DateOffset(months=1, days=3)]
    return Parallel()(delayed(due)(terms) for terms in offsets)


def parts_of_mail_addresses():
    def parts(seed):
        rng = np.random.default_rng(seed)
        names = pd.Series(rng.choice([" Ana.Ruiz", "jörg.Weiß", "LI.WEI", "nobody"], 20_000))
        hosts = pd.Series(rng.choice(["@example.org ", "@Example.com", ""], len(names)))
        addresses = (names + hosts).str.strip().str.lower()
        found = addresses.str.extract(r"(?P<first>\w+)\.(?P<last>\w+)@(?P<host>.+)")
        found["shown"] = found["last"].str.title().str.cat(found["first"].str[0], sep=", ")
        return found.value_counts(dropna=False).sort_index()

    return Parallel()(delayed(parts)(seed) for seed in range(3))


def tags_that_occur_together():
    rng = np.random.default_rng(6)
    tags = ["bread", "cheese", "fruit", "tea", "wine"]
    baskets = pd.Series(["|".join(row) for row in rng.choice(tags, (12_000, 3))])

    def together(part):
        flags = part.str.get_dummies("|")
        return flags.T @ flags, part.str.split("|").explode().value_counts().sort_index()

    return Parallel()(delayed(together)(baskets.iloc[start::3]) for start in range(3))


def totals_from_csv_text():
    texts = [_sales(seed, rows=10_000).to_csv(index=False, sep=";", decimal=",") for seed in (7, 8)]

    def totals(text):
        sales = pd.read_csv(
            StringIO(text), sep=";", decimal=",", parse_dates=["time"], dtype={"region": "category"}
        )
        monthly = sales.groupby([pd.Grouper(key="time", freq="MS"), "region"], observed=True)
        return sales.head(), monthly[["units", "price"]].sum().to_csv(float_format="%.2f")

    return Parallel()(delayed(totals)(text) for text in texts)


def survey_with_missing_answers():
    def summarised(seed):
        rng = np.random.default_rng(seed)
        age = pd.Series(rng.integers(18, 90, 150_000), dtype="Int64")
        agrees = pd.Series(rng.random(len(age)) < 0.6, dtype="boolean")
        survey = pd.DataFrame({"age": age, "agrees": agrees}).mask(rng.random((len(age), 2)) < 0.1)
        survey["either"] = survey["agrees"] | (survey["age"] > 65)
        decades = survey.groupby(survey["age"] // 10 * 10, dropna=False)
        return survey.head(30), decades.agg(["sum", "mean", "count"])

    return Parallel()(delayed(summarised)(seed) for seed in range(3))


def ranks_of_exam_marks():
    rng = np.random.default_rng(9)
    exams = pd.DataFrame({"school": rng.integers(0, 40, 100_000)})
    exams["mark"] = rng.binomial(100, 0.5 + exams["school"] / 200)

    def ranked(method):
        overall = exams["mark"].rank(method=method, ascending=False)
        within = exams.groupby("school")["mark"].rank(method=method, pct=True)
        return overall.groupby(exams["school"]).sum(), within.head(500), overall.corr(within)

    return Parallel()(delayed(ranked)(method) for method in ("average", "min", "dense", "first"))


def repeated_purchases():
    def repeats(seed):
        sales = _sales(seed, rows=150_000)
        customers, known = pd.factorize(sales["customer"])
        products, catalogue = pd.factorize(sales["product"], sort=True)
        pairs = pd.Series(customers * len(catalogue) + products, name="pair")
        often = pairs.value_counts().sort_index().nlargest(20)
        return pairs.duplicated().sum(), often, known[often.index // len(catalogue)]

    return Parallel()(delayed(repeats)(seed) for seed in range(3))


def slices_of_a_stock_table():
    levels = [_REGIONS, range(250), pd.period_range("2015-01", periods=120, freq="M")]
    index = pd.MultiIndex.from_product(levels, names=["region", "product", "month"])
    stock = pd.Series(np.random.default_rng(10).poisson(30, len(index)), index, name="stock")

    def sliced(low, high):
        part = stock.loc[pd.IndexSlice[:, low:high, :]]
        table = part.groupby(level=["month", "region"]).sum().unstack("region")
        return table.diff().stack().swaplevel().sort_index(), part.xs("north").idxmax()

    return Parallel()(delayed(sliced)(low, low + 49) for low in range(0, 200, 50))


def retention_of_cohorts():
    def retention(seed):
        sales = _sales(seed, rows=40_000).assign(month=lambda frame: frame["time"].dt.month)
        sales["cohort"] = sales.groupby("customer")["month"].transform("min")
        active = sales.drop_duplicates(["customer", "month"])
        table = pd.crosstab(active["cohort"], (active["month"] - active["cohort"]).rename("age"))
        return table.div(table[0], axis=0)

    return Parallel()(delayed(retention)(seed) for seed in range(4))


def sessions_of_customers():
    sales = _sales(11).sort_values(["customer", "time"], kind="stable")

    def sessions(pause):
        gaps = sales.groupby("customer")["time"].diff()
        visits = sales.groupby((gaps.isna() | (gaps > pause)).cumsum())
        lengths = visits["time"].max() - visits["time"].min()
        return visits.ngroups, lengths.max(), visits.cumcount().value_counts().sort_index()

    return Parallel()(delayed(sessions)(pd.Timedelta(days=days)) for days in (1, 7, 30))
