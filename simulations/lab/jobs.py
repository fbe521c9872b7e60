"""What the tests of jobs behind routers do again and again."""

import time

from lab import MIB, PLAIN, Link, ports, until, write

DUAL_STACK = Link(has_ipv6=True)


def start_relay(lab):
    """A public peer that runs no tasks."""
    settings = {"listen": [*ports(4001), "/ip6/::/tcp/4001"], "provide.enabled": False}
    return lab.install(lab.server(DUAL_STACK), settings).start()


def at_home(lab, link=PLAIN, settings=None):
    """A peer behind a router, once it has a relay."""
    peer = lab.install(lab.home(link), settings).start()
    peer.address_with("p2p-circuit")
    return peer


def primes(tasks, span=140_000):
    return ["builtin:primes", "--range", f"0..{tasks}", "--", "{index}", 20_000_000, span, "--text"]


def bulky(lab, word, tasks):
    """A job whose tasks read a MiB each."""
    write(lab.folder, {word: "".join(f"{word}{it} {' ' * MIB}\n" for it in range(tasks))})
    return ["builtin:wordcount", "-i", lab.folder / word, "--split", "lines=1"]


class Job:
    """A job that is left to other peers."""

    def __init__(self, requester, args):
        self.requester = requester
        self.id = requester.json("run", "--mesh", "--yes", "--detach", *args)["id"]

    def summary(self):
        [summary] = [it for it in self.requester.json("job", "list") if it["id"] == self.id]
        return summary

    def has_ended(self):
        return self.summary()["finished"] is not None

    def results(self):
        summary = self.summary()
        return summary["done"] + summary["held"]

    def wait(self):
        """Returns the number of final results."""
        try:
            until(self.has_ended)
        except AssertionError as error:
            error.add_note(str(self.summary()))
            error.add_note(self.requester.cli("job", "explain", self.id).stdout)
            raise
        return self.summary()["done"]

    def goes_on(self, event):
        """Waits for further results, and prints how long that takes."""
        began = time.monotonic()
        before = self.results()
        until(lambda: self.results() >= before + 20 or self.has_ended())
        print(f"served {time.monotonic() - began:.1f} s after {event}, from {before} results on")

    def fetch(self):
        """Returns the folder of the result."""
        self.wait()
        folder = self.requester.lab.folder / self.id
        self.requester.cli("job", "get", self.id, "-o", folder)
        return folder
