"""A village uses every service amid faults: `just long endurance`."""

import itertools
import os
import random
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import uses
from lab import CABLE, MIB, until
from village import Village

MINUTES = float(os.environ.get("LAB_MINUTES", "2"))
FAULT_S_MAX = 60
PAUSE_S_MAX = 40
# The second half may take this much more than the first: caches fill, and journals swing.
GROWTH_BYTES_MAX = 24 * MIB
MIRRORED = [("done_for_us", "done_by_us"), ("owed_by_us", "owes_us")]


def mirrors(one, other):
    return all(one.account(other, ours) == other.account(one, theirs) for ours, theirs in MIRRORED)


class Faults:
    """One at a time. The spared peer is never killed, so that its memory has time to grow."""

    def __init__(self, peers, spared):
        self.mortal = [it for it in peers if it is not spared]
        self.routers = list({it.host.router for it in peers[1:]})
        self.counts = Counter()

    def kill(self):
        peer = random.choice(self.mortal)
        peer.kill()
        time.sleep(random.uniform(0, FAULT_S_MAX))
        peer.launch()

    def outage(self):
        with random.choice(self.routers).outage():
            time.sleep(random.uniform(1, FAULT_S_MAX))

    def new_address(self):
        random.choice(self.routers).renumber()

    def strike(self):
        fault = random.choice([self.kill, self.outage, self.new_address])
        self.counts[fault.__name__] += 1
        fault()


def repeat(use, is_calm):
    """Returns how many attempts have worked. After the faults, one must."""
    outcomes = []
    while not is_calm.wait(random.uniform(0, PAUSE_S_MAX)):
        outcomes.append(use.attempt())
    until(use.attempt)
    return f"{sum(outcomes)} of {len(outcomes)}"


def endure(peers, spared, services):
    faults, is_calm, memory = Faults(peers, spared), Event(), []
    end = time.monotonic() + MINUTES * 60
    with ThreadPoolExecutor(len(services)) as pool:
        loops = {name: pool.submit(repeat, use, is_calm) for name, use in services.items()}
        try:
            while time.monotonic() < end and not any(it.done() for it in loops.values()):
                time.sleep(random.uniform(0, PAUSE_S_MAX))
                faults.strike()
                memory.append([it.memory() for it in peers])
        finally:
            is_calm.set()
    print(dict(faults.counts), {name: it.result() for name, it in loops.items()})
    for peer, samples in zip(peers, zip(*memory, strict=True), strict=True):
        half = (len(samples) + 1) // 2
        early, late = max(samples[:half]), max(samples[-half:])
        print(f"{peer.home.name}: at most {early >> 20} MiB, then {late >> 20} MiB")
        assert late <= early + GROWTH_BYTES_MAX


def test_a_village_endures_faults(lab):
    village = Village(lab)
    peers = list(lab.peers)
    public, (owner, spared, publisher), [phone] = village.public, village.homes, village.phones
    files = uses.Files(owner, [public, spared, village.room[0]])
    blog = uses.Blog(publisher, public, phone)
    snapshots = uses.Snapshots(owner)
    model = uses.SharedModel(publisher, spared)
    owner.cli("trust", spared.id)
    until(files.attempt)
    until(snapshots.attempt)
    until(blog.read)

    requesters = [spared, owner, phone, village.room[1]]
    services = {
        "jobs": uses.integers(requesters),
        "Python": uses.python(requesters),
        "models": uses.answers(requesters),
        "shared models": model,
        "storage": files,
        "backups": snapshots,
        "sites": blog,
        "exits": uses.Tunnel(phone, spared),
        "studies": uses.Means(publisher, [owner, spared, village.room[0]]),
    }
    endure(peers, spared, services)

    for one, other in itertools.permutations(peers, 2):
        until(lambda pair=(one, other): mirrors(*pair))
    for peer in peers:
        peer.cli("ledger", "audit")
    owner.kill()
    heir = lab.install(lab.home(CABLE)).start()
    files.check(heir)
    snapshots.check(heir)
