"""A phone in the jail that imitates Termux. See bin/pocketmesh/termux/README.md."""

from lab import CABLE, REPOSITORY, until, write
from lab.peers import Peer

ENTER = REPOSITORY / "bin/pocketmesh/termux/jail/enter"
BOOT = "for script in ~/.termux/boot/*; do $script; done"


class Phone(Peer):
    """Each command enters the jail anew, and all its processes end with it."""

    def __init__(self, lab, processor, line=CABLE):
        self.lab, self.host = lab, lab.home(line)
        self.folder = lab.folder / "phone"
        self.files = self.folder / "home"
        # The kernel names its own processor, also to a program in the emulator.
        uname = f'#!/bin/sh\n[ "$1" = -m ] && echo {processor} || /usr/bin/uname "$@"\n'
        write(self.folder, {"usr/bin/uname": uname, "usr/etc/resolv.conf": "nameserver 127.0.0.1"})
        (self.folder / "usr/bin/uname").chmod(0o755)

    @property
    def id(self):
        return self.json("id")["peer"]

    def command(self, *args):
        return [ENTER, self.folder, "pocketmesh", *args]

    def types(self, line):
        return self.host.run(ENTER, self.folder, "sh", "-ec", line)

    def boot(self):
        """Returns when the service has started the daemon, and that has joined."""
        self.lab.spawn(self.host, ENTER, self.folder, "sh", "-c", f"{BOOT}; sleep infinity")
        until(lambda: "address" in self.cli("--json", "peers", "list", code=None).stdout)
