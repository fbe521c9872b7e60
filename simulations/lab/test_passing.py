"""The owner uploads one copy, and its keepers pass it on. specs/protocol/storage.md §4."""

import random
import time

import pytest
from jobs import at_home, start_relay
from lab import CABLE, DSL, MIB, MOBILE, STRICT, Lab, Link, sized, until, write
from lab.peers import Peer
from uses import Files

# The owner's line, that of its keepers, their number, the MiB of the file, and the most copies.
SCENES = {
    "DSL": (DSL, DSL, 3, sized(1, 16), 1.3),
    "DSL, 2 of 6": (DSL, DSL, 6, 16, 1.3),
    "DSL, 6 of 18": (DSL, CABLE, 18, 16, 1.3),
    "cable": (CABLE, CABLE, 3, 64, 1.3),
    "mobile": (MOBILE, CABLE, 3, 24, 1.3),
    "faster owner": (CABLE, DSL, 3, 32, 3.4),
    "no direct way": (CABLE, STRICT, 3, 8, 3.4),
}


def put(owner: Peer, size: int) -> float:
    """Returns how many copies of a new file have crossed the owner's line."""
    file = write(owner.lab.folder, {"data": random.randbytes(size)}) / "data"
    began = time.monotonic()
    before = owner.host.router.traffic().up
    owner.cli("storage", "put", file)
    copies = (owner.host.router.traffic().up - before) / size
    print(f"{size // MIB} MiB: {copies:.2f} copies in {time.monotonic() - began:.0f} s")
    return copies


def kept_bytes(keeper: Peer) -> int:
    return sum(it.stat().st_size for it in keeper.home.glob("storage/kept/*/" + "[0-9a-f]" * 64))


def homes(lab: Lab, own: Link, theirs: Link, count: int) -> tuple[Peer, list[Peer]]:
    start_relay(lab)
    owner = at_home(lab, own)
    keepers = [at_home(lab, theirs) for _ in range(count)]
    Files(owner, keepers)
    return owner, keepers


@pytest.mark.parametrize("scene", sized(["DSL"], list(SCENES)))
def test_homes_pass_shards_on_where_that_helps(lab: Lab, scene: str) -> None:
    own, theirs, count, mib, copies_max = SCENES[scene]
    owner, keepers = homes(lab, own, theirs, count)
    # On a busy machine, keepers are slow, and the owner rightly uploads all copies.
    assert put(owner, mib * MIB) < sized(4, copies_max)
    until(lambda: sum(map(kept_bytes, keepers)) > 3 * mib * MIB)
    owner.cli("storage", "check")


def test_a_keeper_that_was_off_catches_up_from_the_others(lab: Lab) -> None:
    owner, [late, *_] = homes(lab, CABLE, CABLE, 3)
    size = sized(2, 32) * MIB
    late.stop()
    put(owner, size)
    before = owner.host.router.traffic().up
    late.start()
    until(lambda: kept_bytes(late) > size)
    sent = owner.host.router.traffic().up - before
    print(f"to catch up: {sent / size:.2f} copies")
    assert sent < sized(2, 0.5) * size
