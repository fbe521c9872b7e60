"""Measures a backup and its restore beside restic, and compares what both give back.

We have three chosen keepers on the loopback, and restic has a local repository. Our processor time
is that of the owner's daemon and its command, and our memory the sum of their peaks. Bytes sent and
fetched are those of the daemon's connections. It needs `pocketmesh`, `restic` and `ss` on the path.
"""

import argparse
import json
import os
import re
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from math import ceil
from pathlib import Path

from daemons import until
from storage import MIB, NODES, Figures, Mesh, random_tree, run

EDITS = 100

# Each of our figures, with that of restic by which it is divided.
RATIOS = {
    "backup_cpu_s": "backup_cpu_s",
    "restore_cpu_s": "restore_cpu_s",
    "unchanged_cpu_s": "unchanged_cpu_s",
    "backup_peak_mib": "backup_peak_mib",
    "edit_bytes": "edit_bytes",
    "stored_bytes": "stored_bytes",
    "sent_bytes": "stored_bytes",
    "fetched_bytes": "stored_bytes",
}


def measure(step: str, command: Sequence[object], env: Mapping[str, str]) -> Figures:
    args = list(map(str, command))
    process = subprocess.Popen(args, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, args)
    return {
        f"{step}_cpu_s": usage.ru_utime + usage.ru_stime,
        f"{step}_peak_mib": usage.ru_maxrss * 1024 / MIB,
    }


def cpu_seconds(pid: int) -> float:
    """With those of the children that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")


def peak_mib(pid: int) -> float:
    [kib] = re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(kib) * 1024 / MIB


def traffic(pid: int, counter: str) -> Counter[str]:
    """A counter of each TCP connection of a process, by the address of its other end."""
    found: Counter[str] = Counter()
    for line in run("ss", "--tcp", "--info", "--numeric", "--processes", "--oneline").splitlines():
        if f"pid={pid}," in line and (count := re.search(rf"\b{counter}:(\d+)", line)):
            found[line.split()[4]] += int(count[1])
    return found


def file_bytes(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def assert_equal(tree: Path, back: Path) -> None:
    subprocess.run(["diff", "--recursive", "--brief", "--no-dereference", tree, back], check=True)


def settling_seconds() -> float:
    """A backup reads again each file that has changed so lately. specs/protocol/backups.md §1."""
    delays = (Path(f"/proc/sys/vm/dirty_{it}_centisecs") for it in ("expire", "writeback"))
    return 4 + 2 * sum(int(it.read_text()) for it in delays) / 100


def warm(tree: Path) -> None:
    """Otherwise only the first system would read from the disk."""
    for path in tree.rglob("*"):
        if path.is_file():
            with path.open("rb") as file:
                file.read(MIB)


def edit(tree: Path) -> None:
    """Overwrites the first KiB of some files that are far apart."""
    files = sorted(path for path in tree.rglob("*") if path.is_file())
    for path in files[:: max(1, len(files) // EDITS)]:
        with path.open("r+b") as file:
            file.write(os.urandom(1024))


@contextmanager
def sparse_image(size: int) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        with Path(folder, "image").open("wb") as image:
            image.truncate(size)
        yield Path(folder)


def measure_owner(mesh: Mesh, step: str, *args: object) -> Figures:
    """The step lasts until all keepers have everything, though the command waits only for two."""
    pid = mesh.owner.process.pid
    # This resets the daemon's peak.
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    began = cpu_seconds(pid)
    figures = measure(step, mesh.owner.command("--quiet", "storage", *args), mesh.env)
    blocks = f"storage/kept/*/{'?' * 64}"
    until(lambda: len({len(list(node.glob(blocks))) for node in mesh.nodes}) == 1)
    for name, value in {"cpu_s": cpu_seconds(pid) - began, "peak_mib": peak_mib(pid)}.items():
        figures[f"{step}_{name}"] += value
        figures[f"{step}_daemon_{name}"] = value
    return figures


def pocketmesh(tree: Path, may_edit: bool) -> Figures:
    with ExitStack() as stack:
        mesh = Mesh(stack)
        mesh.owner.cli("storage", "with", *(keeper.id for keeper in mesh.keepers))
        until(lambda: len(mesh.owner.json("storage", "status")["own"]["keepers"]) == NODES)
        pid = mesh.owner.process.pid
        back = mesh.folder / "back"

        warm(tree)
        before = traffic(pid, "bytes_acked")
        figures = measure_owner(mesh, "backup", "backup", tree)
        figures["sent_bytes"] = (traffic(pid, "bytes_acked") - before).total()
        figures["stored_bytes"] = max(file_bytes(node / "storage/kept") for node in mesh.nodes)

        before = traffic(pid, "bytes_received")
        figures |= measure_owner(mesh, "restore", "get", tree.name, back, "--snapshot=latest")
        figures["fetched_bytes"] = (traffic(pid, "bytes_received") - before).total()
        assert_equal(tree, back)
        figures |= measure_owner(mesh, "unchanged", "backup", tree)
        if may_edit:
            kept = mesh.nodes[0] / "storage/kept"
            stored = file_bytes(kept)
            edit(tree)
            measure_owner(mesh, "edit", "backup", tree)
            figures["edit_bytes"] = file_bytes(kept) - stored
        return figures


def restic(tree: Path, may_edit: bool) -> Figures:
    with tempfile.TemporaryDirectory() as folder:
        repository = Path(folder, "repository")
        back = Path(folder, "back")
        env = {"PATH": os.environ["PATH"], "RESTIC_PASSWORD": "bench"}
        command = ["restic", "--quiet", f"--repo={repository}", f"--cache-dir={folder}/cache"]
        run(*command, "init", env=env)
        warm(tree)
        figures = measure("backup", [*command, "backup", tree], env)
        figures["stored_bytes"] = file_bytes(repository)
        figures |= measure("restore", [*command, "restore", f"latest:{tree}", "-t", back], env)
        assert_equal(tree, back)
        figures |= measure("unchanged", [*command, "backup", tree], env)
        if may_edit:
            stored = file_bytes(repository)
            edit(tree)
            run(*command, "backup", tree, env=env)
            figures["edit_bytes"] = file_bytes(repository) - stored
        return figures


def report(work: str, system: str, figures: Figures) -> None:
    rounded = {name: round(value, 2) for name, value in figures.items()}
    print(json.dumps({"work": work, "system": system, **rounded}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "works",
        nargs="*",
        default=["tree", "small", "sparse"],
        help="some of: tree, small (100,000 files of 1 KiB), sparse (an empty image of 1 GiB), "
        "memory (500,000 files, without restic)",
    )
    parser.add_argument("--tree", type=Path, default="/usr/include", help="a real folder")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of files")
    args = parser.parse_args()
    trees: dict[str, AbstractContextManager[Path]] = {
        "tree": nullcontext(args.tree.resolve()),
        "small": random_tree(ceil(100_000 * args.scale), 1024),
        "sparse": sparse_image(ceil(1024 * MIB * args.scale)),
        "memory": random_tree(ceil(500_000 * args.scale), 1024),
    }
    if unknown := set(args.works) - set(trees):
        parser.error(f"unknown works: {', '.join(unknown)}")
    for work in args.works:
        with trees[work] as tree:
            if work != "tree" and args.scale >= 1:
                time.sleep(settling_seconds())
            ours = pocketmesh(tree, may_edit=work == "small")
            report(work, "pocketmesh", ours)
            if work != "memory":
                theirs = restic(tree, may_edit=work == "small")
                report(work, "restic", theirs)
                ratios = {it: ours[it] / theirs[by] for it, by in RATIOS.items() if it in ours}
                report(work, "ratio", ratios)


if __name__ == "__main__":
    main()
