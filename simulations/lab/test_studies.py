"""Researchers and holders. specs/protocol/studies.md."""

import shutil
import tarfile

import pytest
from lab import REPOSITORY, STRICT, until, write
from studies import holder, invite, state

COLUMNS = 'columns = { age = { min = 0, max = 100 }, ill = ["no", "yes"] }\n'
MODEL = COLUMNS + 'model.target = "ill"\n'
MEAN = COLUMNS + 'statistics = ["count", { mean = "age" }]\n'
ROWS = "id,age,ill\n" + "".join(
    f"{it // 2},{it % 100},{['no', 'yes'][it % 100 > 60]}\n" for it in range(400)
)


def test_holders_behind_routers_come_and_go_and_each_answer_is_paid_once(lab):
    lab.peer()
    researcher = lab.peer(lab.home())
    hosts = [lab.home(STRICT), lab.home(), None, None]
    *steady, phone = holders = [holder(lab, ROWS, "--person", "id", host=it) for it in hosts]
    until(lambda: researcher.json("status")["reach"]["relays"])
    invite(
        researcher,
        holders,
        "heart",
        MODEL + 'holders = 4\nepsilon = 2\nrounds = 14\nround_time = "1s"',
    )
    lab.spawn(researcher.host, *researcher.command("study", "run", "heart"))
    until(lambda: state(phone, "heart")["answers"] >= 2)
    phone.kill()
    steady[0].cli("data", "add", "visits", steady[0].file, "--epsilon", 6)
    until(lambda: state(steady[0], "heart")["answers"] >= 5)
    phone.start()
    researcher.kill()
    researcher.start()
    report = researcher.json("study", "run", "heart", "-o", lab.folder / "out", code=None)
    sizes = [it["holders"] for it in report["rounds"] if not it["failure"]]
    assert len(sizes) >= 13
    assert [sizes[0], min(sizes), sizes[-1]] == [4, 3, 4]
    assert {it.name for it in (lab.folder / "out").iterdir()} == {
        "model.safetensors",
        "report.json",
        "rounds.svg",
        "table.csv",
    }
    for peer in holders:
        [data] = peer.json("data", "log")
        assert data["spent"] <= report["epsilon"] <= 2
        assert 0 <= data["log"][0]["answers"] - researcher.paid(peer) / 1e12 <= 2
        peer.cli("ledger", "audit")


def test_a_budget_belongs_to_the_data_and_ends_its_part(lab):
    researcher = lab.peer()
    clinic = holder(lab, ROWS, "--epsilon", 1.25)
    terms = 'holders = 1\nepsilon = 1\nround_time = "1s"\n'
    invite(researcher, [clinic], "first", MEAN + terms)
    assert researcher.json("study", "run", "first")["table"][0]["value"] == pytest.approx(
        400, abs=40
    )
    code = invite(researcher, [], "second", MODEL + terms + "rounds = 5")
    assert "your part ends after 2 rounds" in clinic.cli("study", "join", code, code=2).stderr
    clinic.cli("study", "join", code, "--yes")
    assert "spent their privacy budget" in researcher.cli("study", "run", "second", code=3).stderr
    clinic.kill()
    clinic.start()
    until(lambda: "budget of the data is spent" in clinic.cli("study", "status").stdout)

    [before] = clinic.json("data", "list")
    assert [it["answers"] for it in before["log"]] == [1, 2]
    copy = shutil.copy(clinic.file, lab.folder / "copy.csv")
    clinic.cli("data", "add", "fresh", copy, code=2)
    clinic.cli("data", "rm", "visits")
    clinic.cli("data", "add", "fresh", copy)
    assert clinic.json("data", "list")[0]["spent"] == before["spent"] <= 1.25
    clinic.cli("study", "join", code, "--yes", code=2)
    bare = invite(researcher, [], "bare", MEAN + 'holders = 1\nepsilon = "none"')
    assert "NO NOISE" in clinic.cli("study", "join", bare, "--yes", code=2).stderr


def test_a_consent_is_for_these_terms_on_this_device_and_ends_at_once(lab):
    researcher = lab.peer()
    clinic, other = holder(lab, ROWS), holder(lab, "years,ill\n1,no\n")
    terms = MEAN + 'holders = 1\nround_time = "1h"\nepsilon = '
    code = invite(researcher, [clinic], "ages", terms + "1")
    assert "no column `age`" in other.cli("study", "join", code, "--yes", code=2).stderr
    shutil.copytree(clinic.home / "studies", other.home / "studies", dirs_exist_ok=True)
    other.cli("provide", "auto")
    assert other.json("study", "status")["joined"] == []

    researcher.cli("study", "rm", "ages", "--yes")
    code = invite(researcher, [], "ages", terms + "2")
    run = lab.spawn(researcher.host, *researcher.command("study", "run", "ages"))
    until(lambda: state(clinic, "ages")["state"] == "over")
    assert clinic.json("data", "list")[0]["log"] == []
    clinic.cli("study", "join", code, "--yes")
    until(lambda: clinic.json("data", "list")[0]["log"])
    clinic.cli("study", "leave", "ages")
    assert run.wait(60) == 3
    assert state(researcher, "ages")["report"]["table"] == []

    invite(researcher, [clinic], "later", terms + "1")
    clinic.kill()
    (clinic.home / "journal").unlink()
    clinic.start()
    assert clinic.json("study", "status")["joined"] == []


@pytest.mark.parametrize("denier", ["holder", "researcher"])
def test_nothing_is_spent_while_one_side_denies_the_other(lab, denier):
    researcher, clinic = lab.peer(), holder(lab, ROWS)
    invite(researcher, [clinic], "ages", MEAN + 'holders = 1\nepsilon = 1\nround_time = "1s"')
    until(lambda: state(researcher, "ages")["holders"])
    owner, denied = (clinic, researcher) if denier == "holder" else (researcher, clinic)
    owner.cli("deny", "add", denied.id)
    until(lambda: not state(researcher, "ages")["holders"])
    run = lab.spawn(researcher.host, *researcher.command("study", "run", "ages"))
    until(lambda: "waiting for round 1" in state(researcher, "ages")["text"])
    until(lambda: "deny list" in state(owner, "ages")["text"])
    assert clinic.json("data", "list")[0]["log"] == []
    owner.cli("deny", "rm", denied.id)
    assert run.wait(60) == 0


def test_denial_ends_a_round_that_is_under_way(lab):
    denied, other, clinic = lab.peer(), lab.peer(), holder(lab, ROWS)
    terms = MEAN + "holders = 1\nepsilon = 1\nround_time = "
    invite(denied, [clinic], "long", terms + '"1h"')
    run = lab.spawn(denied.host, *denied.command("study", "run", "long"))
    until(lambda: clinic.json("data", "list")[0]["log"])
    clinic.cli("deny", "add", denied.id)
    assert run.wait(60) == 3
    code = invite(denied, [], "next", terms + '"1h"')
    assert "deny list" in clinic.cli("study", "join", code, "--yes", code=None).stderr
    # A device answers one round at a time, so this one would wait for an hour.
    invite(other, [clinic], "short", terms + '"1s"')
    assert other.json("study", "run", "short")["table"]


def test_tables_are_read_as_people_save_them(lab):
    peer = lab.peer()
    write(lab.folder, {"ages.toml": MEAN + 'holders = 1\nepsilon = "none"'})

    def trial(rows, code):
        write(lab.folder, {"rows.csv": rows})
        return peer.cli("study", "try", "ages.toml", "rows.csv", cwd=lab.folder, code=code)

    for rows in [
        "age,ill\n10.5,no\n,yes\n20,\n",
        "\ufeffIll;Age\r\nno;10,5\r\n;20\r\nyes;NA\r\n;\r\n",
        'sep=,\nage, "ill"\n"10,5", no\n\n-, YES\n2e1, no',
        "age\till\r10,5\tno\r\tno\r20\tno\r".encode("utf-16"),
    ]:
        assert "count 3 3 to 3 mean of age 15.25 " in " ".join(trial(rows, 0).stdout.split())
    for rows in [
        "age,ill\n10,5,no\n",
        "age,ill\nten,no\n",
        'age,ill\n1,"no\n2,no\n',
        "age,ill\n1\n",
    ]:
        assert "line 2" in trial(rows, 2).stderr
    for ages in (["1,234"], ["1,234", "2,500.5"], ["1.234", "2,5"]):
        assert "thousands" in trial("age;ill\n" + "".join(f"{it};no\n" for it in ages), 2).stderr
    assert " 1.312 " in trial("age;ill\n1,124;no\n1,5;no\n", 0).stdout


@pytest.mark.parametrize("version", ["1", "2", "2440a13f", "26bad121"])
def test_studies_and_budgets_of_each_version_go_on(lab, version):
    archive = REPOSITORY / f"bin/pocketmesh/tests/fixtures/study-{version}.tar.gz"
    with tarfile.open(archive) as folders:
        folders.extractall(lab.folder, filter="data")
    researcher, clinic = lab.peer(), lab.peer()
    assert len(state(researcher, "heart")["report"]["rounds"]) == 1
    clinic.cli("data", "add", "visits", lab.folder / "visits.csv", "--epsilon", 2)
    clinic.cli("study", "join", state(researcher, "heart")["invitation"], "--yes")
    # Until the clinic has called, the researcher still knows its budget as spent.
    until(lambda: state(researcher, "heart")["state"] != "spent")
    # A noisy fit of two rows does not converge. Version 1 has gradient descent.
    report = researcher.json("study", "run", "heart", code=0 if version == "1" else 3)
    assert [it["failure"] for it in report["rounds"]] == [None, None]
    assert clinic.json("data", "list")[0]["spent"] == pytest.approx(2, abs=0.001)
