"""GNU parallel: one process for each task, with inputs and outputs in files."""

import contextlib
import pathlib
import shlex
import subprocess
import tempfile

import psutil

import harness
import works

COMMAND = shlex.quote(str(works.BUILD / "kernels"))


def command_line(kind, arg, folder, index):
    if kind in works.PRIMES_SPAN:
        low, high = works.primes_range(kind, arg)
        return f"{COMMAND} primes {low} {high} >{index}"
    if kind == "mandel":
        return f"{COMMAND} mandel {arg} >{index}"
    pathlib.Path(folder, f"{index}.in").write_bytes(arg)
    return f"{COMMAND} {kind} <{index}.in >{index}"


class Parallel:
    name = subprocess.check_output(["parallel", "--version"], text=True).splitlines()[0]
    latency_tasks = 30

    def start(self, workers):
        works.build("../../../guests/src/bin/kernels.rs", "bin")
        self.command = ["parallel", "--will-cite", f"-j{workers}", "--retries=3"]

    def map(self, kind, args):
        with tempfile.TemporaryDirectory() as folder:
            lines = [command_line(kind, arg, folder, index) for index, arg in enumerate(args)]
            subprocess.run(self.command, input="\n".join(lines), text=True, cwd=folder, check=True)
            return [pathlib.Path(folder, str(index)).read_bytes() for index in range(len(args))]

    def victim(self):
        while children := psutil.Process().children(recursive=True):
            for child in children:
                with contextlib.suppress(psutil.NoSuchProcess):
                    if child.name() == "kernels":
                        return child.pid
        raise ProcessLookupError("the job has ended; use more tasks")

    def stop(self):
        """Nothing runs between jobs."""


if __name__ == "__main__":
    harness.main(Parallel())
