"""A daemon on a host, and the commands of its owner."""

import os
import signal
from contextlib import contextmanager
from pathlib import Path

from daemons import Daemon

from .steps import until

BINARY = os.environ["POCKETMESH"]


def ports(number):
    """A value for the setting `listen`."""
    return [f"/ip4/0.0.0.0/tcp/{number}", f"/ip4/0.0.0.0/udp/{number}/quic-v1"]


class Peer(Daemon):
    def __init__(self, lab, host, binary):
        super().__init__(lab, binary, lab.folder / f"peer{len(lab.peers)}")
        self.lab = lab
        self.host = host

    def cli(self, *args, **options):
        return self.host.run(*self.command(*args), **options)

    def launch(self, *flags, **options):
        """Unless dedicated, the daemon would yield to the others."""
        with self.home.with_suffix(".log").open("a") as log, self.host.inside():
            return super().launch("--dedicated", *flags, stderr=log, stop=signal.SIGKILL, **options)

    def start(self, *flags, wrapper=()):
        """Returns when the daemon has joined."""
        self.launch(*flags, wrapper=wrapper)
        until(lambda: self is self.lab.peers[0] or self.status()["peers"])
        return self

    @contextmanager
    def asleep(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def reach(self):
        return self.status()["reach"]

    def address_with(self, part):
        """Waits until it advertises such an address."""
        return until(lambda: [it for it in self.reach()["advertised"] if part in it])[0]

    def connection(self, other):
        """The other's row in `peers list`, or None."""
        return next((it for it in self.json("peers", "list") if it["peer"] == other.id), None)

    def direct_peers(self):
        rows = self.json("peers", "list")
        return {it["peer"] for it in rows if "p2p-circuit" not in str(it["address"])}

    def account(self, other, field):
        accounts = self.json("wallet", "balance")["accounts"]
        return sum(int(it[field]) for it in accounts if it["peer"] == other.id)

    def paid(self, payee):
        """What this peer has paid another, once both ledgers agree."""
        until(lambda: self.account(payee, "done_for_us") == payee.account(self, "done_by_us"))
        return self.account(payee, "done_for_us")

    def units(self, service, field):
        services = self.json("wallet", "balance")["services"]
        return sum(it[field] for it in services if it["service"] == service)

    def memory(self):
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0]) << 10
