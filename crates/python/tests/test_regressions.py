"""Regressions of studies beside statsmodels, on its own tables. specs/protocol/regression.md §4.

With STUDY_RUNS=200, it runs all cases, and prints the coverage and the width of the ranges.
"""

import os
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pandas as pd
import pytest
import statsmodels.api as sm
from conftest import BINARY, cli, running_testnet

from pocketmesh import study

IS_LONG = "STUDY_RUNS" in os.environ
RUNS = int(os.environ.get("STUDY_RUNS", "20"))


class Case(NamedTuple):
    table: str
    model: type
    target: str
    numbers: str
    categories: str = ""

    def __str__(self):
        return f"{self.table}-{self.model.__name__.lower()}"

    def rows(self):
        rows = getattr(sm.datasets, self.table).load_pandas().data
        rows = rows[f"{self.target} {self.numbers} {self.categories}".split()]
        if self.model is sm.Logit:
            rows[self.target] = rows[self.target] > 0
        for name in self.categories.split() + [self.target] * (self.model is not sm.OLS):
            rows[name] = rows[name].astype(int).astype("category")
        return rows

    def write(self, epsilon):
        """Writes the rows, and a study file without any optional setting."""
        rows = self.rows()
        rows.to_csv("rows.csv", index=False)
        lines = ["holders = 3", f'epsilon = "{epsilon}"', f'model.target = "{self.target}"']
        lines += [f"columns.{name} = {kind(column)}" for name, column in rows.items()]
        Path(f"{self}.toml").write_text("\n".join(lines))
        return f"{self}.toml"

    def expected(self):
        """The coefficients of statsmodels, their standard errors, and the widths of its ranges."""
        rows = self.rows()
        target = rows.pop(self.target).to_numpy(float)
        inputs = sm.add_constant(pd.get_dummies(rows, drop_first=True).to_numpy(float))
        model = self.model(target, inputs)
        fit = model.fit() if self.model is sm.OLS else model.fit(disp=False)
        return fit.params.T.ravel(), fit.bse.T.ravel(), np.diff(fit.conf_int()).ravel()


TRAVEL = Case("modechoice", sm.Logit, "choice", "ttme invc invt")
CASES = [
    Case("randhie", sm.OLS, "mdvis", "lncoins physlm disea", "idp"),
    Case("fair", sm.Logit, "affairs", "rate_marriage age yrs_married", "religious"),
    Case("anes96", sm.Logit, "vote", "PID selfLR age"),
    TRAVEL,
    Case("engel", sm.OLS, "foodexp", "income"),
    Case("anes96", sm.MNLogit, "PID", "selfLR age"),
    Case("spector", sm.Logit, "GRADE", "GPA TUCE", "PSI"),
    Case("longley", sm.OLS, "TOTEMP", "GNPDEFL GNP UNEMP ARMED POP YEAR"),
]
SOME_CASES = CASES if IS_LONG else [TRAVEL]


def kind(column):
    """Bounds as one would guess them: from zero to a number with one significant digit."""
    if column.dtype == "category":
        return column.cat.categories.tolist()
    unit = 10 ** np.floor(np.log10(column.max()))
    return f"{{ min = 0, max = {np.ceil(column.max() / unit) * unit} }}"


def figures(report, statistic):
    rows = [it for it in report["table"] if it["statistic"] == statistic]
    return np.array([[it[key] for it in rows] for key in ("value", "low", "high")])


def assert_equals_statsmodels(case, report):
    value, low, high = figures(report, "coefficient")
    found = np.array([value, figures(report, "standard error")[0], high - low])
    difference = abs(found / case.expected() - 1).max()
    print(f"{case}: differs by {difference:.4%}")
    assert difference < 0.01
    assert report["converged"]
    assert report["warnings"] == []


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setattr(study, "find_binary", lambda: BINARY)
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("case", CASES, ids=str)
def test_a_trial_without_noise_equals_statsmodels(case):
    assert_equals_statsmodels(case, study.trial(case.write("none"), "rows.csv"))


@pytest.mark.parametrize("case", SOME_CASES, ids=str)
def test_three_unlike_holders_without_noise_equal_statsmodels(case, tmp_path):
    rows = case.rows().sort_values(case.target)
    cuts = [round(share * len(rows)) for share in (0, 0.07, 0.3, 1)]
    with running_testnet(tmp_path / "net") as researcher:
        code = study.new(case.write("none"), data_dir=researcher)["invitation"]
        for at in (1, 2, 3):
            rows.iloc[cuts[at - 1] : cuts[at]].to_csv(f"{at}.csv", index=False)
            holder = researcher.with_name(f"peer-{at}")
            cli(holder, "data", "add", "rows", f"{at}.csv", "--epsilon", "none")
            cli(holder, "study", "join", code, "--yes")
        assert_equals_statsmodels(case, study.run(str(case), data_dir=researcher))


@pytest.mark.parametrize("epsilon", [1, 4] if IS_LONG else [4])
@pytest.mark.parametrize("case", SOME_CASES[:5], ids=str)
def test_ranges_with_noise_cover_the_coefficients_of_statsmodels(case, epsilon):
    file = case.write(epsilon)
    truth, _, width = case.expected()
    reports = [study.trial(file, "rows.csv", runs=1, seed=seed) for seed in range(RUNS)]
    _, low, high = np.stack([figures(it, "coefficient") for it in reports], axis=1)
    covered = ((low <= truth) & (truth <= high)).mean(axis=0).min()
    widths = np.where(high < 1e300, high - low, np.inf) / width
    print(
        f"{case}, ε = {epsilon}: covered {covered:.1%}, width {np.median(widths):.1f}, "
        f"unbounded {np.isinf(widths).mean():.0%}"
    )
    assert covered >= 0.9
    assert (case, epsilon) != (TRAVEL, 4) or np.median(widths) < 3
