"""A holder's own table, and its budget. specs/guides/holders.md."""

import shutil

import pytest
from lab import until
from studies import holder, invite, state

TERMS = """holders = 1
columns.grams = { min = 0, max = 6000 }
statistics = ["count", { mean = "grams" }]
"""
ROWS = "id,grams\n" + "".join(f"{it},3000\n" for it in range(100))


def test_a_round_reads_the_file_as_it_is_then_with_the_holders_codes(lab):
    kept = "id;Gewicht\n1;3.450\n2;950\n3;-9\n"
    researcher, clinic = lab.peer(), holder(lab, kept + "4;5.000\n", "--epsilon", "none")
    code = invite(researcher, [], "births", TERMS + 'epsilon = "none"')
    join = ["study", "join", code, "--yes", "--column", "grams=Gewicht", "--missing", "-9"]
    assert "thousands" in clinic.cli(*join, code=2).stderr
    clinic.cli(*join, "--decimal", "comma")
    until(lambda: state(researcher, "births")["holders"])
    clinic.file.write_text(kept)
    table = researcher.json("study", "run", "births")["table"]
    assert [it["value"] for it in table[:2]] == pytest.approx([3, 2200], abs=0.1)


def test_neither_a_copy_nor_a_backup_brings_a_fresh_budget(lab):
    researcher, clinic = lab.peer(), holder(lab, ROWS, "--person", "id", "--epsilon", 1)
    clinic.cli("data-dir", "backup", lab.folder / "backup")
    clinic.file.write_text(ROWS + "100,3000\n")
    terms = TERMS + 'epsilon = 1\nround_time = "1s"'
    invite(researcher, [clinic], "first", terms)
    researcher.cli("study", "run", "first")
    join = ["study", "join", invite(researcher, [], "second", terms), "--yes", "--data"]
    copy = shutil.copy(clinic.file, lab.folder / "copy.csv")
    assert clinic.json("data", "add", "copy", copy)["overlaps"] == ["visits"]
    assert "rows of visits" in clinic.cli(*join, "copy", code=2).stderr

    # The daemon also notices those who enter a file after the consent.
    later = lab.folder / "later.csv"
    later.write_text("id,grams\n500,1\n")
    clinic.cli("data", "add", "later", later, "--epsilon", 1)
    clinic.cli(*join, "later")
    later.write_text("id,grams\n500,1\n100,2\n")
    assert "spent their privacy budget" in researcher.cli("study", "run", "second", code=3).stderr
    clinic.cli("data", "add", "later", later, "--other-people")
    until(lambda: state(researcher, "second")["report"]["table"])

    for is_lost in (False, True):
        clinic.kill()
        if is_lost:
            (clinic.home / "journal").unlink()
        clinic.cli("data-dir", "restore", lab.folder / "backup")
        clinic.start()
        assert ("spent is unknown" in clinic.cli("data", "log", "visits").stdout) == is_lost
        assert ("spending is unknown" in clinic.cli("status").stdout) == is_lost


def test_a_round_shows_its_bytes_and_outlasts_a_kill_of_its_holder(lab):
    researcher, clinic = lab.peer(), holder(lab, ROWS)
    invite(researcher, [clinic], "births", TERMS + 'epsilon = 1\nround_time = "1h"')
    lab.spawn(researcher.host, *researcher.command("study", "run", "births"))
    until(lambda: state(clinic, "births")["answers"])
    before = state(researcher, "births")["transfer"]["bytes_done"]
    clinic.kill()
    clinic.start()
    until(lambda: "transfer" in state(clinic, "births"))
    assert state(researcher, "births")["transfer"]["bytes_done"] > before
    assert state(clinic, "births")["answers"] == 1


def test_a_holder_that_is_too_slow_cannot_join_and_fails_a_round(lab):
    terms = """holders = 2
    epsilon = 1
    round_time = "1s"
    columns.grams = { min = 0, max = 6000 }
    statistics = [{ quantiles = "grams", by = "grams", bins = 200 }]
    """
    researcher, small, large = lab.peer(), holder(lab, ROWS), holder(lab, ROWS)
    invite(researcher, [small, large], "first", terms)
    # Each row adds 10,000 numbers.
    large.file.write_text("id,grams\n" + "1,3000\n" * 300_000)
    report = researcher.json("study", "run", "first", code=3)
    assert report["table"] == []
    assert "a holder has not finished" in report["rounds"][0]["failure"]
    assert "too slow" in state(large, "first")["trouble"]
    code = invite(researcher, [], "second", terms)
    assert "longer round_time" in large.cli("study", "join", code, "--yes", code=2).stderr
