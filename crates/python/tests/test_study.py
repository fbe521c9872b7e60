"""`pocketmesh.study`, and the studies of the guide. specs/guides/studies.md."""

import json
import random
import re
from pathlib import Path

import numpy as np
import pytest
from conftest import BINARY, PROJECT, add_models, cli, examples, running_testnet

from pocketmesh import DaemonUnavailable, Error, study

GUIDE = (PROJECT / "../../specs/guides/studies.md").read_text()


@pytest.fixture(autouse=True)
def ages(tmp_path, monkeypatch):
    """Writes the guide's files, and made-up visits."""
    monkeypatch.setattr(study, "find_binary", lambda: BINARY)
    monkeypatch.chdir(tmp_path)
    for text, name in re.findall(r"```\w+\n(# (\S+)\n.*?)```", GUIDE, re.DOTALL):
        Path(name).write_text(text)
    dice = random.Random(1)
    ages = [dice.randrange(100) for _ in range(6000)]
    rows = [
        f"{age},{dice.choice('fm')},{'yes' if age >= 60 else 'no'},{100 + age}\n" for age in ages
    ]
    for name, count in {"sample.csv": 6000, "test.csv": 1000, "few.csv": 12}.items():
        Path(name).write_text("age,sex,ill,pressure\n" + "".join(rows[:count]))
    return np.array(ages)


def change(file, old, new):
    text, found = re.subn(old, new, Path(file).read_text())
    assert found
    Path(file).write_text(text)
    return file


def test_statistics_are_exact_without_noise_and_their_error_bars_hold_with_it(ages):
    noisy = [study.trial("ages.toml", "sample.csv", seed=seed)["table"] for seed in range(60)]
    exact = study.trial(change("ages.toml", "epsilon = 1", 'epsilon = "none"'), "sample.csv")
    values = [it["value"] for it in exact["table"]]
    assert values[:7] == pytest.approx([6000, ages.mean(), *np.bincount(ages // 20)], abs=0.001)
    assert values[7:12] == pytest.approx(np.percentile(ages, [10, 25, 50, 75, 90]), abs=1.5)
    assert values[13] + values[15] == sum(ages >= 60)
    held = np.array(
        [
            [it["low"] <= true <= it["high"] for it, true in zip(table, values, strict=True)]
            for table in noisy
        ]
    )
    assert 0.92 < held.mean() < 0.995
    assert held.mean(axis=0).min() > 0.75


@pytest.mark.parametrize("method", ["newton", "descent"])
def test_models_learn_with_the_default_rates_and_their_file_predicts(ages, method):
    change("heart.toml", r"\[model\]", f'[model]\nmethod = "{method}"')
    report = study.trial("heart.toml", "sample.csv", runs=2, seed=1, output="out")
    score = report["rounds"][-1]["score"]
    assert report["baseline"] == np.mean(ages[:1000] < 60)
    assert report["spread"][-1]["low"] <= score <= report["spread"][-1]["high"]
    file = Path("out/model.safetensors").read_bytes()
    start = 8 + int.from_bytes(file[:8], "little")
    header = json.loads(file[8:start])
    weight, bias = (
        np.frombuffer(file[start:][slice(*it["data_offsets"])], "<f4").reshape(it["shape"])
        for it in (header["0.weight"], header["0.bias"])
    )
    is_male = np.loadtxt("test.csv", str, delimiter=",", skiprows=1)[:, 1] == "m"
    inputs = np.c_[ages[:1000] / 100, ~is_male, is_male]
    assert score == np.mean((inputs @ weight.T + bias).argmax(1) == (ages[:1000] >= 60)) > 0.85

    change("heart.toml", r"ill = .*", "pressure = { min = 50, max = 250 }")
    linear = study.trial(change("heart.toml", '"ill"', '"pressure"'), "sample.csv", runs=1, seed=1)
    assert linear["score"] == "mean error"
    assert linear["rounds"][-1]["score"] < 10


def test_a_script_runs_for_each_row(ages):
    change("old.toml", "epsilon = 1", 'epsilon = "none"')
    sums = [it["value"] for it in study.trial("old.toml", "few.csv", holders=1)["table"]]
    assert sums == pytest.approx([sum(ages[:12] >= 65), sum(ages[:12] < 65)], abs=0.001)
    Path("gap.csv").write_text("age,sex\n70,f\n,m\n")
    with pytest.raises(Error, match=r"failed for 1 of 2 rows.*ValueError"):
        study.trial("old.toml", "gap.csv", holders=1)
    Path("one.csv").write_text("age\n70\n")
    change("old.py", r"int\(age >= 65\)", "age")
    with pytest.raises(Error, match="scaled down"):
        study.trial("old.toml", "one.csv", holders=1)


def test_a_classifier_of_texts_is_trained_on_a_mesh(tmp_path, monkeypatch):
    with pytest.raises(DaemonUnavailable):
        study.new("heart.toml", data_dir=tmp_path / "none")
    for label, text in {"no": "the cat", "yes": "1 2 3, 4!"}.items():
        Path("notes", label).mkdir(parents=True)
        for number in range(8):
            Path("notes", label, f"{number}.txt").write_text(text)
    Path("notes.toml").write_text("""holders = 1
        epsilon = "none"
        columns = { text = "text", label = ["no", "yes"] }
        model = { target = "label", embedding = "vectors", test = "notes" }
    """)
    with running_testnet(tmp_path / "net") as folder:
        monkeypatch.setenv("POCKETMESH_HOME", str(folder))
        exec(examples("specs/guides/studies", native=False)[-1], {})
        assert study.status("heart")["state"] == "open"
        holder = folder.with_name("peer-2")
        add_models(folder)
        add_models(holder)
        cli(holder, "data", "add", "notes", "notes", "--epsilon", "none")
        cli(holder, "study", "join", study.new("notes.toml")["invitation"], "--yes")
        assert study.run("notes")["rounds"][-1]["score"] == 1
        Path("notes/no/long.txt").write_text("the cat " * 2000)
        with pytest.raises(Error, match="longer than the model's context"):
            study.trial("notes.toml", "notes")
