"""What the people of a village do again and again, while devices and lines fail.

Each `attempt` returns whether it has worked. It may fail with an error. It fails the test only if a
result is wrong, or if something that was acknowledged is gone.
"""

import itertools
import json
import os
import random

import pytest
from exits import Web, enable
from jobs import primes
from lab import until, write
from models import made_models
from sites import Site
from studies import invite

KIB = 1 << 10
SQUARES = "import sys\nprint(sum(it * it for it in range(int(sys.argv[1]) * 1000)))\n"
STUDY = """holders = 3
epsilon = "none"
columns = { age = { min = 0, max = 100 } }
statistics = [{ mean = "age" }]
"""


def answer(peer, *args):
    """What a command prints as JSON, or None if it has failed."""
    ran = peer.cli("--json", *args, code=None)
    return None if ran.returncode else json.loads(ran.stdout)


def page(host, *args):
    ran = host.run("curl", "-fsS", "--max-time", 120, *args, code=None, text=False, input=b"")
    return None if ran.returncode else ran.stdout


class Jobs:
    """A job that has got an id must end with the output of a local run."""

    def __init__(self, requesters, command):
        self.requesters, self.command = requesters, command
        self.expected = requesters[0].cli(*self.with_flags("--fleet-only")).stdout

    def with_flags(self, *flags):
        return [self.command[0], "--yes", *flags, *self.command[1:]]

    def submit(self, peer):
        job = answer(peer, *self.with_flags("--mesh", "--detach"))
        return job and job["id"]

    def check(self, peer, job):
        def has_ended():
            jobs = answer(peer, "job", "list")
            return jobs is not None and {it["id"]: it for it in jobs}[job]["finished"]

        try:
            until(has_ended)
        except AssertionError as error:
            error.add_note(peer.cli("job", "explain", job, code=None).stdout)
            raise
        folder = peer.lab.folder / job
        until(lambda: (folder / "stdout").exists() or answer(peer, "job", "get", job, "-o", folder))
        assert (folder / "stdout").read_text() == self.expected, job

    def attempt(self):
        peer = random.choice(self.requesters)
        if job := self.submit(peer):
            self.check(peer, job)
        return bool(job)


def integers(requesters, tasks=40):
    return Jobs(requesters, ["run", *primes(tasks, span=20_000)])


def python(requesters):
    script = write(requesters[0].lab.folder, {"squares.py": SQUARES}) / "squares.py"
    return Jobs(requesters, ["run", script, "--range", "0..6", "--", "{index}"])


def answers(requesters):
    folder = made_models(requesters[0].lab.folder / "models")
    for peer in requesters:
        peer.cli("model", "add", folder / "llama.gguf", "--name", "chat")
    write(folder, {"prompts": "".join(f'{{"prompt": "{it}"}}\n' for it in range(3))})
    return Jobs(requesters, ["generate", "-i", folder / "prompts", "--", '{"max_tokens": 8}'])


class Files:
    def __init__(self, owner, keepers):
        self.owner, self.folder = owner, owner.lab.folder / "files"
        self.numbers, self.acknowledged = itertools.count(), {}
        for keeper in keepers:
            keeper.cli("keep", "space", "1GiB")
            keeper.cli("keep", "allow", owner.id)
        until(lambda: all(it.json("keep", "list")["space"] for it in keepers))
        self.words = owner.json("storage", "init", *(f"--with={it.id}" for it in keepers))["words"]
        until(lambda: len(owner.json("storage", "status")["own"]["keepers"]) == len(keepers))

    def attempt(self):
        name, content = f"file{next(self.numbers)}", os.urandom(random.randrange(200 * KIB))
        if answer(self.owner, "storage", "put", write(self.folder, {name: content}) / name) is None:
            return False
        self.acknowledged[name] = content
        return self.fetch(self.owner, random.choice(list(self.acknowledged)))

    def fetch(self, peer, name):
        copy = self.folder / "copy"
        copy.unlink(missing_ok=True)
        if answer(peer, "storage", "get", name, copy) is None:
            return False
        assert copy.read_bytes() == self.acknowledged[name], name
        return True

    def check(self, heir):
        """A new device gets every acknowledged byte from the keepers."""
        heir.cli("storage", "restore", input=self.words)
        assert [it for it in self.acknowledged if not self.fetch(heir, it)] == []


class Snapshots:
    """Backups of one folder. Every snapshot keeps the bytes that it was made of."""

    def __init__(self, owner):
        self.owner, self.folder = owner, owner.lab.folder / "letters"
        self.acknowledged = {}

    def attempt(self):
        content = os.urandom(random.randrange(20 * KIB))
        write(self.folder, {"letter": content})
        if backup := answer(self.owner, "storage", "backup", self.folder, "--keep=last=1000"):
            self.acknowledged[backup["snapshot"]["id"]] = content
        return bool(backup) and self.fetch(self.owner, random.choice(list(self.acknowledged)))

    def fetch(self, peer, snapshot):
        get = "storage", "get", "letters/letter", "-", "--snapshot", snapshot
        ran = peer.cli(*get, code=None, text=False, input=b"")
        assert ran.returncode or ran.stdout == self.acknowledged[snapshot], snapshot
        return not ran.returncode

    def check(self, heir):
        """A device that has restored the storage gets every acknowledged snapshot."""
        assert [it for it in self.acknowledged if not self.fetch(heir, it)] == []


class SharedModel:
    """The asker gets the answer that the holder gets itself."""

    def __init__(self, asker, holder):
        self.asker = asker
        self.chat = "chat", "--model=shared", "--max-tokens=8", "Hello"
        file = made_models(holder.lab.folder / "shared") / "llama.gguf"
        holder.cli("model", "add", file, "--name", "shared")
        self.expected = holder.json(*self.chat, "--fleet-only")["text"]
        holder.cli("model", "share", "shared", "--mesh")
        until(lambda: answer(asker, "model", "use", "shared"))

    def attempt(self):
        reply = answer(self.asker, *self.chat)
        assert not reply or reply["text"] == self.expected
        return bool(reply)


class Blog:
    """Its page is the number of its version. No reader gets an older one than was acknowledged."""

    def __init__(self, owner, edge, reader):
        self.edge, self.reader = edge, reader
        self.published = self.acknowledged = 0
        edge.cli("edge", "enable", "--yes")
        self.site = Site(owner, [edge], {"index.html": "0"})

    def read(self):
        body = page(self.reader.host, self.site.at(self.edge))
        assert body is None or self.acknowledged <= int(body) <= self.published
        return body is not None

    def attempt(self):
        self.published += 1
        folder = write(self.site.folder, {"index.html": str(self.published)})
        if answer(self.site.owner, "site", "publish", folder, "--as", self.site.label, "--yes"):
            self.acknowledged = self.published
        return self.read() and self.acknowledged == self.published


class Tunnel:
    def __init__(self, client, gateway):
        self.client, self.site = client, client.lab.server()
        client.lab.serve(self.site, lambda: Web(80))
        enable(gateway)
        gateway.cli("exit", "allow", client.id)
        until(lambda: answer(client, "proxy", "--via", gateway.id, "--keep"))

    def attempt(self):
        sent = os.urandom(100 * KIB)
        file = write(self.client.lab.folder, {"upload": sent}) / "upload"
        upload = "-H", "Expect:", "-T", file, f"http://{self.site.ip}/"
        echo = page(self.client.host, "-x", "socks5h://127.0.0.1:1080", *upload)
        # The answer has no length, so only a reset tells curl that it was cut off.
        assert echo in (None, sent)
        return echo is not None


class Means:
    def __init__(self, researcher, holders):
        self.researcher, self.holders, self.numbers = researcher, holders, itertools.count()
        rows = write(researcher.lab.folder, {"rows.csv": "age\n20\n70\n"}) / "rows.csv"
        for peer in holders:
            peer.cli("data", "add", "rows", rows, "--epsilon", "none")

    def attempt(self):
        name = f"ages{next(self.numbers)}"
        try:
            invite(self.researcher, self.holders, name, STUDY)
        except AssertionError:
            return False
        report = answer(self.researcher, "study", "run", name)
        assert not report or report["table"][0]["value"] == pytest.approx(45, abs=0.001)
        return bool(report)
