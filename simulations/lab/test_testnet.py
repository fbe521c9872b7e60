"""README's testnet, block by block: two hosts, a home on DSL and a phone on mobile data."""

import json
import re

from lab import BINARY, CABLE, DSL, MOBILE, REPOSITORY
from test_members import Member

README = (REPOSITORY / "README.md").read_text()
SECTION = README.split("## Join a testnet")[1].split("\n## ")[0]
OPEN, JOIN, TRY = (it.split("#")[0].strip() for it in re.findall(r"```sh\n(.*?)```", SECTION, re.S))


class Testnet:
    """The processes of `testnet --open` on a public server."""

    __test__ = False

    def __init__(self, lab, *flags):
        self.lab, self.flags = lab, flags
        self.host = lab.server(CABLE)
        self.start()

    def start(self):
        home = self.lab.folder / f"host-{self.host.ip}"
        words = [BINARY, "--json", "--data-dir", home, *OPEN.split()[1:], *self.flags]
        self.process = self.lab.spawn(self.host, *words)
        self.ready = json.loads(self.process.stdout.readline())

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def ids(self, **wanted):
        return {it["peer"] for it in self.ready["peers"] if wanted.items() <= it.items()}


def story_of_a_trial(newcomer):
    """Returns the workers that were caught, once others have checked each other."""
    text = "\n".join(newcomer.types(TRY))
    assert "WHO CHECKED WHOM" in text and "counted as independent" in text, text
    job = newcomer.json("job", "list")[0]
    assert (job["state"], job["done"]) == ("complete", job["tasks"])
    workers = [it for it in newcomer.json("job", "story", job["id"])["peers"] if it["work"]]
    assert any(check["agreed"] and check["by"] for it in workers for check in it["checks"]), text
    assert all(it["found"] and it["asked"] for it in workers), text
    return {it["peer"] for it in workers if it["work"]["state"] == "caught"}


def test_newcomers_join_by_the_printed_line_and_go_on_without_the_first_host(lab):
    first = Testnet(lab)
    second = Testnet(lab, "--bootstrap", first.ready["bootstrap"][0])
    line = first.ready["join"]
    assert re.sub(r"ip4/[\d.]+", "", line) == re.sub(r"ip4/[\d.]+", "", JOIN)
    home, phone = Member(lab, lab.home(DSL)), Member(lab, lab.home(MOBILE))
    # This machine cannot say that it is charging, or on Wi-Fi.
    phone.cli("init", "--profile", "phone")
    phone.set("rules.network_wifi_only", False)
    for newcomer in (home, phone):
        newcomer.types(line)
    cheats = first.ids(saboteur=True) | second.ids(saboteur=True)
    for newcomer in (home, phone):
        assert set() < story_of_a_trial(newcomer) <= cheats

    peers = first.ids()
    first.stop()
    for newcomer in (home, phone):
        assert story_of_a_trial(newcomer) <= second.ids(saboteur=True)

    first.start()
    assert (first.ready["join"], first.ids()) == (line, peers)
    Member(lab, lab.home(CABLE)).types(line)
