"""What a device may run short of, for a while, in the middle of a job."""

import errno
import logging
import os
import shutil
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from threading import Event, Lock

from daemons import Daemon, run

from .mesh import Mesh

CAUSES = r"disk|space|quota|open files|descriptors|no daemon is running"
"""Why a new job may be refused. The last holds while a daemon restarts after a full disk."""

# The commands that begin and end a shortage could not work during another one.
_turns: defaultdict[Daemon, Lock] = defaultdict(Lock)


@contextmanager
def full_disk(rng: Random, daemon: Daemon) -> Iterator[None]:
    """Another program fills the disk, so that writes fail before the daemon has noticed."""
    disk = daemon.home.parent
    left = rng.choice([0, 0, 16 << 10, 1 << 20])
    with open(disk / "filling", "wb") as filling:
        os.unlink(filling.name)
        while (more := shutil.disk_usage(disk).free - left) > 0:
            try:
                os.posix_fallocate(filling.fileno(), filling.seek(0, os.SEEK_END), more)
            except OSError as error:
                # The daemon has written something since the disk was measured.
                if error.errno != errno.ENOSPC:
                    raise
        yield


@contextmanager
def few_descriptors(rng: Random, daemon: Daemon) -> Iterator[None]:
    # Only the daemon's own user is sure to have the right.
    prlimit = [*daemon.wrapper, "prlimit", f"--pid={daemon.process.pid}"]
    usual = run(*prlimit, "--nofile", "--output=SOFT", "--noheadings").stdout.strip()
    run(*prlimit, f"--nofile={rng.randint(16, 48)}:")
    yield
    run(*prlimit, f"--nofile={usual}:")


@contextmanager
def eviction(rng: Random, daemon: Daemon) -> Iterator[None]:
    """The daemon deletes every blob that it believes it can spare."""
    key, value = rng.choice([("storage.quota", "1MiB"), ("storage.keep_free", "900TiB")])
    daemon.set(key, value)
    yield
    daemon.cli("config", "unset", key)


@contextmanager
def blob_gc(rng: Random, daemon: Daemon) -> Iterator[None]:
    for _ in range(rng.randint(1, 4)):
        # It fails while the daemon restarts after a full disk.
        daemon.cli("blob", "gc", code=None)
    yield


def cause(rng: Random, mesh: Mesh, submitter: Daemon, ended: Event) -> None:
    """Causes up to three shortages, until the job has `ended`. They hit other jobs too."""
    kinds = [few_descriptors, eviction, blob_gc, *[full_disk] * mesh.small_disks]
    for _ in range(3):
        if ended.wait(rng.expovariate(1 / 0.2)):
            return
        daemon = rng.choice([submitter, submitter, *mesh.workers])
        kind = rng.choice(kinds)
        # A daemon looks at its disk every two seconds.
        seconds = 0 if kind is blob_gc else rng.choice([0.05, 0.3, 2.5])
        with _turns[daemon], kind(rng, daemon):
            logging.info("%s at %s for %s s", kind.__name__, daemon.home.parent.name, seconds)
            time.sleep(seconds)


@contextmanager
def none_at(daemon: Daemon) -> Iterator[None]:
    """Waits for the end of the daemon's shortage, and holds back the next one."""
    with _turns[daemon]:
        yield
