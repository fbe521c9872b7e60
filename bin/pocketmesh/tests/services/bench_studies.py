"""Ten holders train an MLP, beside Flower. Needs Debian's dataset-fashion-mnist, and uv.

Half of the holders are behind routers, and their sums are masked. Flower has neither that nor TLS.
Make its environment first: `uv venv DIR && uv pip install -p DIR flwr==1.42.0`, and set FLOWER=DIR.
"""

import gzip
import os
from pathlib import Path
from subprocess import STDOUT

from lab import until, write
from studies import holder, invite, state

DATA = Path("/usr/share/datasets/fashion-mnist")
TERMS = f"""holders = 10
columns.label = {list(range(10))}
columns."pixel{{1..784}}" = {{ min = 0, max = 255 }}
model = {{ target = "label", hidden = [64], test = "test.csv" }}
"""


def table(part, share=slice(None)):
    pixels = gzip.decompress((DATA / f"{part}-images-idx3-ubyte.gz").read_bytes())[16:]
    labels = gzip.decompress((DATA / f"{part}-labels-idx1-ubyte.gz").read_bytes())[8:]
    header = ["label", *(f"pixel{it + 1}" for it in range(784))]
    rows = (
        [label, *pixels[784 * at : 784 * (at + 1)]] for at, label in list(enumerate(labels))[share]
    )
    return "".join(",".join(map(str, row)) + "\n" for row in [header, *rows])


def measure(name, processes, lines, rounds=20):
    """Reads a line for each round. The first and the last have a start and an end in them."""
    folders = [Path(f"/proc/{it.pid}") for it in processes]
    ticks, memory = [], 0
    for number, line in zip(range(1, rounds + 1), lines, strict=False):
        if number in (2, rounds - 2):
            ticks.append(
                sum(
                    int(field)
                    for it in folders
                    for field in (it / "stat").read_text().split()[13:15]
                )
            )
            memory = sum(
                int((it / "smaps_rollup").read_text().split("Pss:")[1].split()[0]) for it in folders
            )
        if number == rounds:
            seconds = (ticks[1] - ticks[0]) / os.sysconf("SC_CLK_TCK") / (rounds - 4)
            print(f"{name}: {seconds:.2f} s a round, {memory >> 10} MiB, {line.decode()}")


def test_flower(lab):
    command = [
        Path(os.environ["FLOWER"], "bin/python"),
        Path(__file__).with_name("flower.py"),
        DATA,
    ]
    server = lab.spawn(lab.middle, *command)
    until(lambda: ":8080" in lab.middle.sh("ss -Htln"))
    clients = [lab.spawn(lab.server(), *command, it) for it in range(10)]
    measure("Flower", [server, *clients], server.stdout)


def test_pocketmesh(lab):
    researcher = lab.peer()
    write(lab.folder, {"test.csv": table("t10k")})
    holders = [
        holder(
            lab,
            table("train", slice(it, None, 10)),
            "--epsilon",
            "none",
            host=lab.home() if it % 2 else None,
        )
        for it in range(10)
    ]
    for name, terms in {
        "bare": 'epsilon = "none"',
        "private": 'epsilon = 2\nround_time = "8s"',
    }.items():
        invite(researcher, holders, name, TERMS + terms)
        run = lab.spawn(researcher.host, *researcher.command("study", "run", name), stderr=STDOUT)
        measure(
            name,
            [it.process for it in lab.peers],
            (it for it in run.stdout if b"rows or" in it),
            state(researcher, name)["rounds"],
        )
        assert [state(it, name)["trouble"] for it in holders] == [None] * 10
