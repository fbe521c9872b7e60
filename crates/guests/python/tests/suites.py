"""Runs the test suite of CPython or a package on a shipped runtime, with `pocketmesh exec`.

Start it with WORK/tools/bin/python, where WORK is the folder in which `build` has run. It prints
the counts, and leaves a line for each test in WORK/suites/SUITE/log.
"""

import argparse
import collections
import compileall
import itertools
import lzma
import py_compile
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).parent
WORK = Path(sys.prefix).parent
RUNTIMES = {"cpython": "python", "numpy": "python-numpy"}
RUNTIMES |= dict.fromkeys(["pandas", "scipy", "sklearn"], "python-science")
PYTEST = ["pytest==8.4.2", "hypothesis==6.135.0"]
# Their tests need a package that the runtimes lack.
UNUSED_FOLDERS = {"arrow", "pytables", "plotting", "_plot"}
# Starting pytest takes seconds, so files share a task.
FILES_IN_TASK = 12
FILES_IN_SAMPLED_TASK = 30


def prepare(suite, folder):
    """Fills the folder that becomes /in, and returns the names of the suite's files."""
    shutil.rmtree(folder, ignore_errors=True)
    if suite == "cpython":
        tests = shutil.copytree(WORK / "cpython/Lib/test", folder / "test")
        precompile(tests / "support")
        files = (file for file in tests.glob("test_*") if file.suffix in ("", ".py"))
    else:
        uv = [WORK / "tools/bin/uv", "pip", "install", "--quiet", "--python", sys.executable]
        subprocess.run([*uv, "--target", folder, *PYTEST], check=True)
        precompile(folder)
        unused = shutil.ignore_patterns("*.so", "*.pyi", "*.pyc", "f2py", "_pyinstaller")
        tests = shutil.copytree(WORK / "site" / suite / suite, folder / suite, ignore=unused)
        if suite == "pandas":
            # The runtime has this, and a task may have only 4,096 files.
            shutil.rmtree(tests / "core")
        files = (it for it in tests.rglob("test_*.py") if UNUSED_FOLDERS.isdisjoint(it.parts))
    shutil.copy(HERE / "inside.py", folder)
    (folder / "log").touch()
    return sorted(str(file.relative_to(tests)) for file in files)


def precompile(folder):
    mode = py_compile.PycInvalidationMode.UNCHECKED_HASH
    compileall.compile_dir(folder, quiet=1, invalidation_mode=mode)


def run(command, folder, arguments):
    """Runs one task. If a test ends it, that test has crashed, and another task goes on."""
    with tempfile.TemporaryDirectory() as out:
        task = subprocess.run(
            [*command, "-i", f"{folder}:", "-o", out, "--", "/in/inside.py", *arguments],
            capture_output=True,
        )
        log = Path(out, "log")
        lines = log.read_text() if log.exists() else ""
    crash = f"crashed\t{task.stderr[-700:]}\n"
    if b"fuel" in task.stderr[-700:] and lines.endswith("\t") and "\tpassed" in lines:
        # The tests before it have used up the fuel, so it gets a task of its own.
        with open(folder / "log", "a") as log:
            log.write(lines[: lines.rindex("\n") + 1])
        return run(command, folder, arguments)
    in_test = lines.endswith("\t")
    if task.returncode and not in_test:
        suite, *files = arguments
        if len(files) > 1:
            for half in (files[: len(files) // 2], files[len(files) // 2 :]):
                run(command, folder, [suite, *half])
            return
        lines += f"{files[0]!a}\t{crash}"
    with open(folder / "log", "a") as log:
        log.write(lines + crash * in_test)
    if in_test:
        run(command, folder, arguments)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("suite", choices=RUNTIMES)
    parser.add_argument("pattern", nargs="?", default="", help="selects the files of tests")
    parser.add_argument("--cases", type=int, help="the most cases of a parametrised test")
    parser.add_argument("--step", type=int, default=1, help="takes every STEP-th file")
    parser.add_argument("--pocketmesh", default="pocketmesh", help="the binary")
    parser.add_argument("--runtime", help="a .wasm file in place of the shipped one")
    args = parser.parse_args()

    folder = WORK / "suites" / args.suite
    files = [file for file in prepare(args.suite, folder) if re.search(args.pattern, file)]
    runtime = args.runtime or folder.with_suffix(".wasm")
    if not args.runtime:
        shipped = HERE.parent / "dist" / f"{RUNTIMES[args.suite]}.wasm.xz"
        runtime.write_bytes(lzma.decompress(shipped.read_bytes()))
    command = [args.pocketmesh, "exec", runtime, "--memory", "1GiB", "--fuel", "400G"]
    if args.cases:
        command += ["--env", f"CASES={args.cases}"]
    in_task = FILES_IN_SAMPLED_TASK if args.cases else FILES_IN_TASK
    for batch in itertools.batched(files[:: args.step], in_task):
        print(batch[0], "…", batch[-1], file=sys.stderr)
        run(command, folder, [args.suite, *batch])

    # After a crash, the failures of imports and set-ups are logged again.
    lines = set((folder / "log").read_text().splitlines())
    for outcome, count in collections.Counter(line.split("\t")[1] for line in lines).most_common():
        print(count, outcome)


if __name__ == "__main__":
    main()
