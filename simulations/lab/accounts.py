"""Peers of ordinary users, each with an id and a home of its own. Root runs no native tasks."""

import re
import shutil
import tempfile
from functools import cached_property
from pathlib import Path

from lab import BINARY, Lab
from lab.hosts import Host
from lab.peers import Peer

FIRST_USER = 61000


def shared_folder(lab: Lab) -> Path:
    """Every user can read it, unlike pytest's folders."""
    folder = Path(lab.enter_context(tempfile.TemporaryDirectory()))
    folder.chmod(0o755)
    return folder


class Account(Peer):
    """Its owner has installed pocketmesh and uv, and has run nothing yet."""

    def __init__(self, lab: Lab, host: Host, **variables: str) -> None:
        programs = shared_folder(lab)
        for name, source in {"pocketmesh": BINARY, "uv": shutil.which("uv")}.items():
            (programs / name).touch()
            lab.mount("--bind", source, programs / name)
        super().__init__(lab, host, programs / "pocketmesh")
        self.user = FIRST_USER + len(lab.peers)
        self.folder = shared_folder(lab)
        # On a disk, removing a Python environment can take ten seconds.
        lab.mount("-t", "tmpfs", "-o", f"uid={self.user},mode=700,size=16g", "home", self.folder)
        self.home = self.folder / ".local/share/pocketmesh"
        variables |= {"HOME": str(self.folder), "PATH": f"{programs}:/usr/bin:/bin"}
        self.wrapper = [
            *("setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups"),
            *("env", "--ignore-environment", f"--chdir={self.folder}"),
            *map("=".join, variables.items()),
        ]
        lab.peers.append(self)
        lab.callback(self.leave)

    @cached_property
    def id(self) -> str:
        return self.json("id")["peer"]

    def types(self, block: str) -> str:
        return self.host.run(*self.wrapper, "sh", "-ec", block).stdout

    def agrees(self, block: str) -> str:
        """Types commands that would ask on a terminal."""
        return self.types(re.sub(r"pocketmesh (join|lend|native allow) .*", r"\g<0> --yes", block))

    def leave(self) -> None:
        self.cli("stop", code=None)
        for log in [*self.home.glob("daemon.log"), *self.home.parent.glob("*.log")]:
            shutil.copy(log, self.lab.folder / f"user{self.user}-{log.name}")
