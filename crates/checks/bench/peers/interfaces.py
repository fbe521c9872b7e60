"""Times the commands and the calls of Python that handle tasks, files or jobs.

Each runs at a usual size and at ten times that, beside the obvious alternative, and its result is
checked. The answer is a Markdown table. Its cells have a figure for each size, and a ratio below 1
means that we are faster. It needs `pocketmesh` and `uv` on the path, the wheel, access to
/dev/fuse, and requirements.txt, of which Ray is optional.
"""

import argparse
import concurrent.futures
import functools
import json
import logging
import multiprocessing
import os
import random
import re
import socket
import string
import tempfile
import time
import traceback
from collections.abc import Callable
from concurrent.futures import Executor, Future, ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, NamedTuple

from daemons import unprivileged, until
from rig import CORES, CPU, MEMORY, Command, Rig, Row, processor_seconds

import pocketmesh

MIB = 1 << 20
IN_FLIGHT = 16
RAY_BATCH = 100
IDLE_SECONDS_PER_JOB = 0.001
"""So long is an idle daemon watched: 5 s at the full size."""
FETCHED_JOBS_KEPT = 256
FLIPPED = bytes(byte ^ 0x5A for byte in range(256))
"""What `builtin:kernels data` makes of each byte."""
NOOP_INPUT, NOOP_OUTPUT = bytes(range(64)), bytes([32] * 32)

Work = Callable[[int], float]


def pure(rounds: int, seed: int) -> float:
    """Integers, floats, a dict and strings."""
    counts = {"": float(seed)}
    for step in range(rounds):
        seed = (seed * 75 + 74) % 65537
        key = str(seed % 100)
        counts[key] = counts.get(key, 0.0) + step / (seed + 1)
    return sum(counts.values())


def arrays(rounds: int, seed: int) -> float:
    """Random walks, without matrix products."""
    import numpy as np

    rng = np.random.default_rng(seed) if rounds else np.random
    return seed + float(sum(rng.normal(0, 0.01, 10_000).cumsum().mean() for _ in range(rounds)))


def shout(path: str) -> None:
    Path("loud", os.path.basename(path)).write_bytes(Path(path).read_bytes().upper())


TINY = functools.partial(pure, 0)


def one_by_one(executor: Executor, work: Work, xs: range) -> list[float]:
    return [executor.submit(work, x).result() for x in xs]


def all_at_once(executor: Executor, work: Work, xs: range) -> list[float]:
    return [future.result() for future in [executor.submit(work, x) for x in xs]]


def mapped(executor: Executor, work: Work, xs: range) -> list[float]:
    return list(executor.map(work, xs, chunksize=max(1, len(xs) // 200)))


def in_a_window(executor: Executor, work: Work, xs: range) -> list[float]:
    futures: list[Future[float]] = []
    pending: set[Future[float]] = set()
    for x in xs:
        if len(pending) == IN_FLIGHT:
            pending = concurrent.futures.wait(pending, return_when="FIRST_COMPLETED").not_done
        futures.append(executor.submit(work, x))
        pending.add(futures[-1])
    return [future.result() for future in futures]


def from_threads(executor: Executor, work: Work, xs: range) -> list[float]:
    with ThreadPoolExecutor(IN_FLIGHT) as threads:
        return list(threads.map(lambda x: executor.submit(work, x).result(), xs))


def ray_one_by_one(ray: Any, work: Work) -> Callable[[range], list[float]]:
    remote = ray.remote(lambda x: work(x))
    return lambda xs: [ray.get(remote.remote(x)) for x in xs]


def ray_in_batches(ray: Any, work: Work) -> Callable[[range], list[float]]:
    remote = ray.remote(lambda part: [work(x) for x in part])

    def run(xs: range) -> list[float]:
        parts = [remote.remote(xs[at : at + RAY_BATCH]) for at in range(0, len(xs), RAY_BATCH)]
        return [result for part in ray.get(parts) for result in part]

    return run


@dataclass(frozen=True)
class Calls:
    """One way to make calls, on each system. All are warm."""

    way: Callable[[Executor, Work, range], list[float]]
    work: Work = TINY
    on_ray: Callable[[Any, Work], Callable[[range], list[float]]] | None = None
    leaves_out: str = ""

    def __call__(self, rig: Rig, count: int) -> None:
        runs = {"Ray": self.on_ray(rig.ray, self.work)} if self.on_ray and rig.has("Ray") else {}
        for system in rig.systems():
            if system != self.leaves_out:
                runs[system] = functools.partial(self.way, rig.executor(system), self.work)
        results = {}
        for system, run in runs.items():
            run(range(max(2 * CORES, count // 100)))
            with rig.timed(executor_row(system)):
                results[system] = run(range(count))
        for system, found in results.items():
            pairs = zip(found, results["pool"], strict=True)
            assert all(abs(ours - right) <= 1e-9 * abs(right) for ours, right in pairs), system


def executor_row(system: str, what: str = "`Executor`") -> Row:
    is_ours = system in ("native", "sandbox")
    return Row(f"{what}, {system}", ["Ray", "pool"]) if is_ours else Row(system)


class Http(HTTPConnection):
    """A warm client of the daemon's socket."""

    def __init__(self, client: pocketmesh.Client) -> None:
        super().__init__("pocketmesh")
        self._path = str(client._endpoint.socket)
        self._noop = client._program("builtin:noop")

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(self._path)

    def run_noop(self, *, is_native: bool = False, fetched: list[str] | None = None) -> str:
        """Returns the job's id."""
        native = {"native": {"resident": False}, "args": ["cat"]}
        source = {"name": "noop", "input": {"split": {"sources": [], "split": "file"}}}
        job = source | (native if is_native else {"program": self._noop})
        body = {"job": job, "source": NOOP_INPUT.hex(), "with_result": True}
        headers = {"Content-Type": "application/json", "Pocketmesh-Keep-Alive": "1"}
        self.request("POST", "/v1/run", json.dumps(body | {"fetched": fetched or []}), headers)
        last = json.loads(self.getresponse().read().splitlines()[-1])
        expected = NOOP_INPUT if is_native else NOOP_OUTPUT
        assert last.get("result", {}).get("stdout") == expected.hex(), last
        return str(last["result"]["report"]["job"])


def small_jobs(rig: Rig, count: int) -> None:
    Calls(one_by_one, on_ray=ray_one_by_one)(rig, count)
    with closing(Http(rig.client)) as http:
        for system in ("native", "sandbox"):
            job = http.run_noop(is_native=system == "native")
            with rig.timed(Row(f"`POST /v1/run`, {system}", ["Ray", "pool"])):
                for _ in range(count):
                    job = http.run_noop(is_native=system == "native", fetched=[job])
    with rig.timed(Row("`Client.submit` and `result`", ["Ray", "pool"])):
        for _ in range(count):
            job_result = rig.client.submit("builtin:noop", inputs=[NOOP_INPUT]).result()
            assert job_result.stdout == NOOP_OUTPUT
    Path("input").write_bytes(NOOP_INPUT)
    Path("expected").write_bytes(NOOP_OUTPUT * count)
    line = "for _ in $(seq $N); do pocketmesh run builtin:noop -i input; done"
    rig.run(Command("`run`", line, beside=["Ray", "pool"]))


def with_joblib(rig: Rig, count: int) -> None:
    # Here, because joblib imports numpy, which would count as the client's memory.
    import joblib

    import pocketmesh.joblib  # noqa: F401

    for system in rig.systems():
        options = {"n_jobs": CORES} if system == "pool" else rig.options(system)
        with joblib.parallel_config("loky" if system == "pool" else "pocketmesh", **options):
            joblib.Parallel()(map(joblib.delayed(TINY), range(2 * CORES)))
            with rig.timed(executor_row(system, "`Parallel`")):
                assert joblib.Parallel()(map(joblib.delayed(TINY), range(count))) == [*range(count)]


def echo_large(options: dict[str, Any] | None, size: int) -> tuple[float, float]:
    """Returns the seconds of the call, and the peak of this process in MiB."""
    logging.getLogger("pocketmesh").setLevel(logging.ERROR)
    data = os.urandom(size)
    executor: Executor = ProcessPoolExecutor(CORES)
    if options:
        executor = pocketmesh.Executor(**options, limits={"memory": 1 << 30, "output": 1 << 30})
    with executor:
        executor.submit(bytes, b"").result()
        began = time.perf_counter()
        result = executor.submit(bytes, data).result()
        seconds = time.perf_counter() - began
    assert result == data
    [peak] = re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())
    return seconds, int(peak) / 1024


def large_call(rig: Rig, mebibytes: int) -> None:
    for system in rig.systems():
        options = None if system == "pool" else rig.options(system)
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
            seconds, peak = process.submit(echo_large, options, mebibytes * MIB).result()
        rig.note(executor_row(system), seconds)
        name = "pool" if system == "pool" else f"the client's peak, {system}"
        rig.note(Row(name, [] if system == "pool" else ["pool"], MEMORY), peak)


def write_files(count: int) -> list[Path]:
    """Small texts in `texts`. No two are equal, and no daemon has seen any."""
    Path("texts").mkdir()
    paths = [Path("texts", f"{number:06}.txt") for number in range(count)]
    for path in paths:
        path.write_text(f"{''.join(random.choices(string.ascii_lowercase, k=16))}\n" * 30)
    return paths


def folders_of_calls(rig: Rig, count: int) -> None:
    paths = write_files(count)
    for system in rig.systems():
        Path("loud").mkdir()
        executor: Executor = ProcessPoolExecutor(CORES)
        if system != "pool":
            executor = pocketmesh.Executor(**rig.options(system), reads=["texts"], writes="loud")
        with executor:
            executor.submit(abs, 0).result()
            rig.sh("sync -f .")
            with rig.timed(executor_row(system, "`reads` and `writes`")):
                list(executor.map(shout, map(str, paths), chunksize=20))
                if system == "pool":
                    rig.sh("sync -f .")
        assert all(Path("loud", it.name).read_text() == it.read_text().upper() for it in paths)
        Path("loud").rename(system)


GET = "`job get ID`"


def asking(name: str, check: str = "test -s out", beside: str = GET) -> Command:
    """A command that only reads."""
    shown = f"`{name.replace('$JOB', 'ID')}`"
    return Command(shown, f"pocketmesh {name}", check, [beside] if beside else [], rounds=3)


def run_with(flags: str, line: str, check: str = "cmp out expected", *beside: str) -> Command:
    return Command(f"`run {flags}`", f"pocketmesh run {line}", check, beside)


PRIMES = "seq 0 $((N - 1)) | factor | awk '{ print (NF == 2) }'"
TASKS = [
    Command("`factor`", PRIMES, "cp out expected", rounds=3),
    Command(
        "`run --range`",
        "pocketmesh run builtin:primes --name main --range 0..$N -- {index} 0 1 --text",
        beside=["`factor`"],
    ),
    Command("`cat`", "cat expected", rounds=3),
    asking("job get $JOB", "cmp out expected", "`cat`"),
    asking("job get $JOB -o result", "cmp result/stdout expected"),
    asking("job get $JOB --tag", "cut -f 2 out | cmp - expected"),
    asking("job watch $JOB", "cmp out expected"),
    asking("job logs $JOB", "test $(wc -l < out) = $N")._replace(rounds=1),
    *map(asking, ["job describe $JOB", "job story $JOB", "job history $JOB", "job explain $JOB"]),
    asking("exec --job $JOB --task 1", "echo 0 | cmp - out"),
    Command("`job rerun ID`", "pocketmesh job rerun $JOB", beside=["`run --range`"]),
    Command("`job rm ID`", "pocketmesh job rm $JOB", "! pocketmesh job get $JOB", [GET]),
]


def tasks(rig: Rig, count: int) -> None:
    rig.sh("pocketmesh run builtin:primes --range 0..1 -- 0 0 1")
    rig.run(*TASKS)
    expected = Path("expected").read_bytes()
    with rig.timed(Row("`Client.submit(indices=)`", ["`run --range`"])):
        args = ["{index}", "0", "1", "--text"]
        job = rig.client.submit("builtin:primes", args, indices=range(count))
        assert job.result().stdout == expected
    with rig.timed(Row("`Job.result`", [GET])):
        assert job.result().stdout == expected
    with rig.timed(Row("`Job.output` of each task", [GET])):
        assert b"".join(map(job.output, range(count))) == expected


def native_commands(rig: Rig, _count: int) -> None:
    rig.sh("seq 0 $((N - 1)) > expected; echo number | cat - expected > rows.csv")
    same, xargs = "cmp out expected", "`xargs`"
    rig.run(
        Command(xargs, "xargs -n 1 -P $CORES echo < expected", "sort -n out | cmp - expected"),
        run_with("--native --rows", "--native --rows rows.csv -- echo {number}", same, xargs),
        run_with("--native", "--native --name main --range 0..$N -- echo {index}", same, xargs),
        asking("job get $JOB", same, ""),
        asking("job logs $JOB", "test $(wc -l < out) = $N")._replace(rounds=1),
        asking("job attempts $JOB"),
    )


COPY = Command("`cp -r` and a sync", "cp -r texts result; sync -f .", "diff -r texts result")


def small_files(rig: Rig, count: int) -> None:
    paths = write_files(count)
    expected = b"".join(map(Path.read_bytes, paths)).translate(FLIPPED)
    Path("expected").write_bytes(expected)
    for program in (
        "kernels -- data",
        "wordcount --reduce builtin:wordmerge",
        "filecopy -- {input}",
    ):
        rig.sh(f"echo warm | pocketmesh run -i - builtin:{program}")
    words = "test $(awk '{ sum += $1 } END { print sum }' out) = $((30 * N))"
    returned = "cat result/tasks/*/* | sort > all; cat texts/* | tr a-z A-Z | sort | cmp - all"
    commands = [
        run_with("-i", "builtin:kernels -i texts -- data"),
        run_with("--split files=50", "builtin:kernels -i texts --split files=50 -- data"),
        run_with("--reduce", "builtin:wordcount -i texts --reduce builtin:wordmerge", words),
        run_with("-i -o", "builtin:filecopy --name main -i texts -o result -- {input}", returned),
        Command("`job get ID -o`", "pocketmesh job get $JOB -o result", returned),
    ]
    rig.run(COPY._replace(unit=CPU, rounds=3))
    rig.run(*(command._replace(beside=[COPY.name], unit=CPU) for command in commands))
    with rig.timed(Row("`Client.submit(inputs=)`", [COPY.name], CPU)):
        assert (
            rig.client.submit("builtin:kernels", ["data"], inputs=paths).result().stdout == expected
        )


def sent_files(rig: Rig, count: int) -> None:
    # Without it, the job would wait for another device.
    rig.sh("test -w /dev/fuse || ! echo 'run this under .ci/with-fuse'")
    write_files(count)
    line = "--native --send texts --return result -- cp -r texts result"
    sending = run_with("--native --send --return", line, COPY.check, COPY.name)
    rig.run(COPY._replace(rounds=3), sending)


def stored_files(rig: Rig, count: int) -> None:
    write_files(count)
    if not (rig.folder.parent / "a").exists():
        rig.daemon.init_storage(rig.others)
    # The site also has a generated list of its files.
    shown = 'pocketmesh site status site$N | tr -d , | grep " $((N + 1)) files"'
    listed = "test $(grep -c txt out) = $N"
    commands = [
        Command("`storage put`", "pocketmesh storage put texts put$N", "true"),
        Command("`storage ls`", "pocketmesh storage ls put$N", listed),
        Command("`storage get`", "pocketmesh storage get put$N result", COPY.check),
        Command("`storage rm`", "pocketmesh storage rm -r put$N", "! pocketmesh storage get put$N"),
        Command("`storage backup`", "pocketmesh storage backup texts --as backup$N", "true"),
        Command("the same, unchanged", "pocketmesh storage backup texts --as backup$N", "true"),
        Command("its restore", "pocketmesh storage get backup$N result", COPY.check),
        # An edge would be a public server. Without one, the exit code is 3.
        Command(
            "`site publish`",
            "pocketmesh site publish texts --as site$N --yes || test $? = 3",
            shown,
        ),
    ]
    rig.run(COPY._replace(rounds=3), *(it._replace(beside=[COPY.name]) for it in commands))


def write_large(mebibytes: int) -> bytes:
    """Lines that no daemon has seen."""
    data = os.urandom(mebibytes * MIB // 2).hex("\n", 512).encode()[: mebibytes * MIB - 1] + b"\n"
    Path("large").write_bytes(data)
    Path("expected").write_bytes(data.translate(FLIPPED))
    return data


def large_files(rig: Rig, mebibytes: int) -> None:
    cat = "`cat` and a sync"
    rig.sh("echo | pocketmesh run builtin:kernels -i - -- data")
    write_large(mebibytes)
    rig.run(Command(cat, "cat large; sync out", "cmp out large", rounds=3))
    for split in ("bytes=4MiB", "lines=1000"):
        write_large(mebibytes)
        line = f"builtin:kernels -i large --split {split} -- data"
        rig.run(run_with(f"--split {split}", line, "cmp out expected", cat))
    write_large(mebibytes)
    line = "--native -i large --split bytes=4MiB -- cat"
    rig.run(run_with("--native --split", line, "cmp out large", cat))
    write_large(mebibytes)
    rig.run(
        Command("`blob add`", "pocketmesh blob add large", "grep -Eo '\\w{64}' out > id", [cat]),
        Command("`blob get`", "pocketmesh blob get $(cat id)", "cmp out large", [cat]),
    )
    data = write_large(mebibytes)
    with rig.timed(Row("`Client.upload`", [cat])):
        blob = rig.client.upload(data)
    with rig.timed(Row("`Client.download`", [cat])):
        assert rig.client.download(blob["id"]) == data


def data_on_the_mesh(rig: Rig, count: int) -> None:
    def flip(part: bytes) -> bytes:
        import numpy as np

        return (np.frombuffer(part, np.uint8) ^ 0x5A).tobytes()

    if rig.has("Ray"):
        data, remote = write_large(4 * count), rig.ray.remote(flip)
        parts = [data[at : at + 4 * MIB] for at in range(0, len(data), 4 * MIB)]
        rig.ray.get([remote.remote(b"") for _ in range(2 * CORES)])
        with rig.timed(Row("Ray")):
            outputs = rig.ray.get(list(map(remote.remote, parts)))
        assert b"".join(outputs) == Path("expected").read_bytes()
    warm_up = f"seq {len(rig.others)} | pocketmesh run builtin:kernels -i - --split lines=1"
    rig.sh(f"{warm_up} --mesh --replicas {len(rig.others)} -- data")
    for replicas in (1, 2):
        write_large(4 * count)
        flags = f"--mesh --replicas {replicas}"
        line = f"builtin:kernels -i large --split bytes=4MiB {flags} -- data"
        rig.run(run_with(flags, line, "cmp out expected", "Ray"))


def occupy(rig: Rig) -> pocketmesh.Job:
    """Takes all native slots, so that further jobs wait."""
    cores = rig.client.get("/v1/native")["slots"]
    job = {"name": "busy", "native": {"needs": {"cores": cores}}, "args": ["sleep", "600"]}
    busy = rig.client.job(rig.client.post("/v1/jobs", job)["id"])
    until(lambda: rig.client.get(f"/v1/jobs/{busy.id}/attempts")["running"])
    return busy


def submit_echo(rig: Rig, number: int) -> pocketmesh.Job:
    job = {"name": "echo", "native": {"resident": False}, "args": ["echo", str(number)]}
    return rig.client.job(rig.client.post("/v1/jobs", job)["id"])


def waiting_jobs(rig: Rig, count: int) -> None:
    xargs = "seq $N | xargs -n 1 -P $CORES echo"
    rig.run(Command("`xargs`", xargs, "test $(wc -l < out) = $N", unit=CPU))
    busy = occupy(rig)
    began = processor_seconds()
    jobs = [submit_echo(rig, number) for number in range(count)]
    busy.stop(now=True)
    for job in reversed(jobs):
        until(lambda: job.describe()["summary"]["finished"])  # noqa: B023
    rig.note(
        Row("the daemon, to queue and run them", ["`xargs`"], CPU), processor_seconds() - began
    )
    assert [int(job.result().stdout) for job in jobs] == [*range(count)]


def history(rig: Rig, count: int) -> None:
    released: list[str] = []
    earlier = len(rig.client.jobs())

    def finish(jobs: range) -> None:
        with closing(Http(rig.client)) as http:
            fetched: list[str] = []
            for number in jobs:
                released.extend(fetched)
                job = http.run_noop(fetched=fetched)
                fetched = [job] if number % 2 else []

    def used_in(seconds: float) -> float:
        began = processor_seconds()
        time.sleep(seconds)
        return processor_seconds() - began

    def watch(name: str) -> None:
        used = used_in(IDLE_SECONDS_PER_JOB * rig.sizes[-1])
        rig.note(Row(name, unit=CPU, is_flat=True), used)

    missing = range(max((size for size in rig.sizes if size < count), default=0), count)
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(finish, [missing[at : at + 100] for at in range(0, len(missing), 100)]))
    jobs = {job["id"] for job in rig.client.jobs()}
    for _ in rig.rounds(3):
        rig.daemon.stop()
        with rig.timed(Row("the daemon's start", is_flat=True)):
            rig.daemon.launch_on_loopback("-q", start_new_session=True)
            rig.client.status()
    with rig.timed(Row("`Client.jobs`")):
        assert count // 2 <= len(jobs & {job["id"] for job in rig.client.jobs()})
    # It is not idle before it has removed the jobs that were fetched just before the stop.
    kept = earlier + len(missing) - len(released) + FETCHED_JOBS_KEPT
    until(lambda: len(rig.client.jobs()) <= kept)
    # These removals may cause a checkpoint of the journal.
    until(lambda: used_in(0.2) < 0.02)
    watch("the idle daemon")
    busy, waiting = occupy(rig), submit_echo(rig, 0)
    watch("the same, while a job waits")
    busy.stop(now=True)
    assert waiting.result().stdout == b"0\n"
    names = ["status", "job list", "ledger audit", "blob ls"]
    rig.run(*(asking(name, beside="") for name in names))
    rig.run(Command("`data-dir backup`", "pocketmesh data-dir backup result", "test -d result"))


class Group(NamedTuple):
    what: str
    """What its sizes count."""
    measure: Callable[[Rig, int], None]
    usual: int
    factor: int = 10


GROUPS = {
    "small": Group("jobs of one no-op, one after another", small_jobs, 30),
    "small-numpy": Group(
        "such calls, with numpy imported",
        Calls(one_by_one, functools.partial(arrays, 0), ray_one_by_one, leaves_out="native"),
        30,
    ),
    "window": Group("tiny calls, 16 in flight", Calls(in_a_window), 100),
    "threads": Group("tiny calls from 16 threads", Calls(from_threads), 100),
    "submit": Group("tiny calls, all submitted at once", Calls(all_at_once), 1000),
    "map": Group("tiny calls of one `map`", Calls(mapped, TINY, ray_in_batches), 10_000),
    "python": Group(
        "calls of about 1 ms", Calls(mapped, functools.partial(pure, 3000), ray_in_batches), 400
    ),
    "numpy": Group(
        "such calls with numpy",
        Calls(mapped, functools.partial(arrays, 5), ray_in_batches, leaves_out="native"),
        400,
    ),
    "joblib": Group("tiny calls, beside joblib's own pool", with_joblib, 1000),
    "large": Group("MiB into one call, and out of it", large_call, 10),
    "folders": Group("files that calls read and write", folders_of_calls, 200),
    "tasks": Group("tasks of one line", tasks, 500),
    "commands": Group("native commands", native_commands, 200),
    "files": Group("small input files", small_files, 500),
    "sent": Group("small files, sent and returned", sent_files, 200),
    "storage": Group("small stored files", stored_files, 200),
    "bytes": Group("MiB of one file", large_files, 20),
    "mesh": Group("tasks with 4 MiB in and out", data_on_the_mesh, 6),
    "queue": Group("waiting native jobs", waiting_jobs, 100),
    "history": Group("finished jobs, half of them fetched", history, 100, factor=50),
}


def run_group(name: str, root: Path, wrapper: list[str], args: argparse.Namespace) -> bool:
    """Prints its rows, and returns whether all results were right."""
    group = GROUPS[name]
    usual = max(2, round(group.usual * args.scale))
    sizes = usual, max(usual + 1, round(group.usual * group.factor * args.scale))
    print(f"| **{name}: {sizes[0]:,} and {sizes[1]:,} {group.what}** | | | |")
    try:
        with Rig(root, wrapper, args.without, sizes) as rig:
            for size in sizes:
                rig.begin(size)
                group.measure(rig, size)
    except Exception:
        traceback.print_exc()
        print("| **failed** | | | |", flush=True)
        return False
    print(*rig.table(), sep="\n", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("groups", nargs="*", help=f"some of: {', '.join(GROUPS)}")
    parser.add_argument("--scale", type=float, default=1, help="multiplies all sizes")
    parser.add_argument(
        "--without", nargs="+", choices=["Ray", "sandbox"], default=[], help="`Executor`'s sandbox"
    )
    args = parser.parse_args()
    if unknown := set(args.groups) - set(GROUPS):
        parser.error(f"unknown groups: {', '.join(sorted(unknown))}")
    logging.getLogger("pocketmesh").setLevel(logging.ERROR)
    print("| what | ours | ours ÷ the alternative | growth |\n| --- | --- | --- | --- |")
    with tempfile.TemporaryDirectory() as root:
        wrapper = unprivileged("pocketmesh", Path(root))
        are_right = [run_group(name, Path(root), wrapper, args) for name in args.groups or GROUPS]
    raise SystemExit(0 if all(are_right) else 1)


if __name__ == "__main__":
    main()
