"""A large reference goes to two lenders, and a large output comes back, with the default settings.

Bytes are those of each PC's network interface, with their headers. Memory is the kernel's peak of a
process's resident set. Only the long form has files that would not fit into the bound on memory.
"""

import glob
import hashlib
import os
import shutil
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

from accounts import Account
from lab import MIB, Lab, sized, until, write
from lab.hosts import Host

REFERENCE_BYTES = sized(64, 5 << 10) * MIB
OUTPUT_BYTES = sized(24, 2 << 10) * MIB
MEMORY_BYTES_MAX = 300 * MIB

# Otherwise the faster lender could run all tasks.
WAIT = "touch /tmp/waiting; while [ -e /tmp/waiting ]; do sleep 0.1; done; "
# Each task hashes the whole reference, and writes as many bytes as its row says.
FIRST = """echo $(id -u) $(b2sum <"$1")
    mkdir -p results
    head -c {bytes} /dev/urandom >results/{name}.bin
    b2sum <results/{name}.bin >results/{name}.b2"""
SECOND = f"""echo $(id -u) $(tail -c {MIB} "$1" | b2sum)"""

# A child's peak begins at that of its parent, so a small process must start the command.
WITH_PEAK = """import resource, subprocess, sys
code = subprocess.call(sys.argv[1:])
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss << 10)
sys.exit(code)"""


class Ran(NamedTuple):
    """What one `run` has printed and used."""

    users: set[int]
    hashes: set[str]
    peak_bytes: int
    borrower_sent_bytes: int
    all_sent_bytes: int


def account_on_disk(lab: Lab, host: Host) -> Account:
    """The usual home is in memory, which three copies of the reference would fill."""
    account = Account(lab, host)
    disk = lab.folder / f"disk{account.user}"
    disk.mkdir(mode=0o700)
    os.chown(disk, account.user, account.user)
    lab.callback(shutil.rmtree, disk)
    lab.mount("--bind", disk, account.folder)
    # Saves the logs while they are still mounted.
    lab.callback(account.leave)
    return account


def pool(lab: Lab) -> list[Account]:
    """Ana, who runs no task herself, and her two lenders in the same room."""
    room = lab.router()
    ana, *lenders = members = [account_on_disk(lab, room.plug()) for _ in range(3)]
    ana.cli("mesh", "create", "lab", "--closed", "--owner", "ana")
    for name, lender in zip(("ben", "cleo"), lenders, strict=True):
        lender.cli("join", ana.cli("invite", name).stdout.strip(), "--yes")
        lender.cli("lend", "ana", "--yes")
    until(lambda: ana.cli("trust", "ben", "cleo", code=None).returncode == 0)
    for member in members:
        # As a child of the test, a daemon has a known process id.
        member.cli("stop")
        member.launch()
    until(lambda: all(it.status()["peers"] == 2 for it in members))
    until(lambda: ana.cli("lend").stdout.count(" core") == 2)
    return members


def hash_of(path: Path, start: int = 0) -> str:
    with path.open("rb") as file:
        file.seek(start)
        return hashlib.file_digest(file, "blake2b").hexdigest()


def peak_bytes(member: Account) -> int:
    status = Path(f"/proc/{member.process.pid}/status").read_text()
    assert status.startswith("Name:\tpocketmesh")
    return int(status.split("VmHWM:")[1].split()[0]) << 10


def release_when_all_wait(lenders: list[Account], tasks: int, ended: threading.Event) -> None:
    def marks() -> list[str]:
        patterns = [f"{it.home}/native/confined/*/tmp/waiting" for it in lenders]
        return [mark for it in patterns for mark in glob.glob(it)]

    until(lambda: len(marks()) >= tasks)
    # A task that runs a second time waits again.
    while not ended.wait(0.1):
        for mark in marks():
            Path(mark).unlink(missing_ok=True)


def run_rows(members: list[Account], reference: Path, script: str, *flags: str) -> Ran:
    ana, *lenders = members
    ended = threading.Event()
    tasks = len((ana.folder / "rows.csv").read_text().splitlines()) - 1
    releasing = threading.Thread(target=release_when_all_wait, args=(lenders, tasks, ended))
    releasing.daemon = True
    releasing.start()
    job = "run", "--native", "--rows", "rows.csv", "--send", reference, *flags
    command = ana.command(*job, "--", "sh", "-ec", WAIT + script, "sh", reference)
    before = [it.host.traffic().up for it in members]
    began = time.monotonic()
    *lines, peak = ana.host.run(sys.executable, "-Sc", WITH_PEAK, *command).stdout.splitlines()
    seconds = time.monotonic() - began
    ended.set()
    releasing.join()
    sent = [it.host.traffic().up - up for it, up in zip(members, before, strict=True)]
    print(f"{len(lines)} tasks took {seconds:.1f} s; Ana, Ben and Cleo sent {sent} bytes")
    return Ran(
        users={int(line.split()[0]) for line in lines},
        hashes={line.split()[1] for line in lines},
        peak_bytes=int(peak),
        borrower_sent_bytes=sent[0],
        all_sent_bytes=sum(sent),
    )


def test_a_reference_leaves_its_owner_once_and_no_file_is_held_in_memory(lab: Lab) -> None:
    ana, *lenders = members = pool(lab)
    ana.types(f"head -c {REFERENCE_BYTES} /dev/urandom >reference.bin")
    reference = ana.folder / "reference.bin"
    # With a task for each lent core, both lenders need the reference at the same moment.
    cores = ana.json("native", "list")["lent_slots"]
    rows = ["name,bytes", f"large,{OUTPUT_BYTES}", *(f"small{it},1" for it in range(1, cores))]
    write(ana.folder, {"rows.csv": "\n".join(rows)})

    returns = "--return", "results/{name}.bin", "--return", "results/{name}.b2"
    first = run_rows(members, reference, FIRST, *returns)
    second = run_rows(members, reference, SECOND)
    peaks = {
        **dict(zip(("Ana", "Ben", "Cleo"), map(peak_bytes, members), strict=True)),
        "the first run": first.peak_bytes,
        "the second run": second.peak_bytes,
    }
    copies = first.borrower_sent_bytes / REFERENCE_BYTES
    # The lenders' bytes count for the second job alone, so the output cannot flatter it.
    again = second.all_sent_bytes / first.borrower_sent_bytes
    print(f"Ana sent {copies:.3f} times the reference; the second job sent {again:.5%} of that")
    print("peak memory:", ", ".join(f"{name} {it / MIB:.0f} MiB" for name, it in peaks.items()))

    assert first.users == second.users == {it.user for it in lenders}
    assert first.hashes == {hash_of(reference)}
    assert second.hashes == {hash_of(reference, REFERENCE_BYTES - MIB)}
    output = ana.folder / "results/large.bin"
    assert output.stat().st_size == OUTPUT_BYTES
    assert hash_of(output) == output.with_suffix(".b2").read_text().split()[0]
    assert max(peaks.values()) < MEMORY_BYTES_MAX
    assert again < 0.01
    assert 1 <= copies < 1.5
