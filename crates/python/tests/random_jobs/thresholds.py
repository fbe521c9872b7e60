"""Jobs on both sides of each size at which the code takes another path.

Each line names its constants. A size with a single job has its other side in all the other jobs.
Left out are those that take minutes to reach: between 10,001 and ten million tasks, and files
of 8 GiB.
"""

from collections.abc import Callable
from functools import partial
from random import Random

from . import calls, inputs
from .commands import Command, Step, job
from .inputs import Input, filler, numbers
from .job import Job

KIB = 1 << 10
MIB = 1 << 20
GIB = 1 << 30
Draw = Callable[[Random], Job]


def outputs(size: int, rng: Random) -> Job:
    return job(rng, Step(numbers(0, 3), ["print", "{index}", size - 1, size, size + 1]))


def input_files(size: int, rng: Random) -> Job:
    files = {f"data/{n}": filler(rng, size - 1 + n) for n in range(3)}
    return job(rng, Step(inputs.whole_files(files), ["digest"]))


def long_lines(size: int, rng: Random) -> Job:
    parts = [filler(rng, size - 1 + n) for n in range(3)]
    files = {"a.txt": inputs.saved(rng, b"".join(parts))}
    return job(rng, Step(Input({"input": ["a.txt"], "split": "lines=1"}, parts, files), ["copy"]))


def shared_files(size: int, rng: Random) -> Job:
    files = {f"data/{n}": filler(rng, size - 1 + n) for n in range(3)}
    step = Step(numbers(0, 2), ["tree", "/in/data"], None, {"input": ["data:data"]}, files)
    return job(rng, step, files=files)


def one_input(size: int, rng: Random) -> Job:
    return job(rng, Step(inputs.whole_files({"data/a": filler(rng, size)}), ["copy"]))


def one_output(size: int, rng: Random) -> Job:
    step = Step(numbers(0, 1), ["print", 0, size])
    return job(rng, step, may_fail="--output-limit" if size > 16 * MIB else None)


def header(size: int, rng: Random) -> Job:
    names = b"id," + filler(rng, size - 3)
    options = {"input": ["a.csv"], "split": "records=1", "header": True}
    given = Input(options, [names + b"1,a\n", names + b"2,b\n"], {"a.csv": names + b"1,a\n2,b\n"})
    return job(rng, Step(given, ["digest"]), may_fail="header" if size > MIB else None)


def arguments(size: int, rng: Random) -> Job:
    step = Step(numbers(0, 2), ["digest", "x" * size])
    return job(rng, step, may_fail="arguments" if size >= 12 * KIB else None)


def merged(size: int, rng: Random, *, fan_in: int | None = None) -> Job:
    """Nine outputs have this size together. Only a sum may be merged in a tree."""
    args = ["print", "{index}", *[size // 9] * 8, size // 9 + size % 9]
    if fan_in:
        return job(rng, Step(numbers(0, 9), args, "sum", {"fan_in": fan_in}))
    return job(rng, Step(numbers(0, 9), args, "digest"))


def tasks(count: int, rng: Random) -> Job:
    parts = [f"{n}\n".encode() for n in range(count)]
    given = Input({"input": ["a.txt"], "split": "lines=1"}, parts, {"a.txt": b"".join(parts)})
    return job(rng, Step(given, ["digest", "{index}"], rng.choice([None, "digest"])))


def sources(count: int, rng: Random) -> Job:
    files = {f"data/{n:05}": f"{n}\n".encode() for n in range(count)}
    parts = [b"".join(group) for group in inputs.groups(list(files.values()), 100)]
    step = Step(Input({"input": ["data"], "split": "files=100"}, parts, files), ["digest"])
    return job(rng, step, may_fail="20,?000" if count > 20_000 else None)


def files_in(count: int, rng: Random) -> Job:
    files = {f"data/{n}": f"{n % 9}\n".encode() for n in range(count)}
    step = Step(numbers(0, 1), ["tree", "/in/data"], None, {"input": ["data:data"]}, files)
    return job(rng, step, files=files, may_fail="4,?096" if count > 4096 else None)


def files_out(count: int, rng: Random) -> Job:
    step = Step(numbers(0, 1), ["write", 0, count, 1])
    return job(rng, step, may_fail="4,?096" if count > 4096 else None)


def long_text(size: int, rng: Random) -> Job:
    """Its lines end in CRLF, so the daemon has to write a clean copy."""
    lines = [filler(rng, MIB) for _ in range(3)] * (size // MIB // 3 + 1)
    parts = [b"".join(group) for group in inputs.groups(lines, 50)]
    files = {"a.txt": b"".join(parts).replace(b"\n", b"\r\n")}
    given = Input({"input": ["a.txt"], "split": "lines=50"}, parts, files)
    return at_home(Step(given, ["digest"]))


def long_input(size: int, rng: Random) -> Job:
    return at_home(Step(inputs.whole_files({"data/a": bytes(size)}), ["digest"]), "1 GiB")


def long_merge(size: int, rng: Random) -> Job:
    step = Step(numbers(0, size // (16 * MIB) + 1), ["print", 0, 16 * MIB], "digest")
    return at_home(step, "--fan-in")


def at_home(step: Step, may_fail: str | None = None) -> Job:
    """Workers would only multiply the cost."""
    files = step.input.files
    return Command([step], {}, as_file=False, to_folder=False, files=files, may_fail=may_fail)


def too_many_tasks(count: int, rng: Random) -> Job:
    return job(rng, Step(numbers(0, count), ["digest"]), may_fail="10 million|10,?000,?000")


def long_map(size: int, rng: Random) -> Job:
    texts = f"(str(n % 10) * {MIB} + str(n) for n in range({size // MIB + 20}))"
    return calls.sized(rng, "x[-9:]", f"list(executor.map(call, {texts}))")


def long_call(size: int, rng: Random) -> Job:
    return calls.sized(rng, "len(x)", f"executor.submit(call, bytes({size})).result()", "256 MiB")


def call_count(count: int, rng: Random) -> Job:
    return calls.sized(rng, "x * x", f"list(executor.map(call, range({count})))")


def call_sizes(size: int, rng: Random) -> Job:
    """Pickles and encodings add to an argument, so the steps are wider than a byte."""
    sizes = [size // 2, size - 1000, size + 1000]
    results = f"[executor.submit(call, 'x' * size).result() for size in {sizes}]"
    return calls.sized(rng, "x.upper()", results)


def shared_argument(size: int, rng: Random) -> Job:
    results = f"[list(executor.map(call, ['x' * size] * 3)) for size in {[size - 1000, size]}]"
    return calls.sized(rng, "len(x)", results)


def call_result(size: int, rng: Random) -> Job:
    cause = "too large" if size > 16 * MIB else None
    return calls.sized(rng, "'x' * x", f"executor.submit(call, {size}).result()", cause)


def across(draw: Callable[[int, Random], Job], *sizes: int) -> list[Draw]:
    """For jobs that have tasks on both sides themselves."""
    return [partial(draw, size) for size in sizes]


def beside(draw: Callable[[int, Random], Job], *sizes: int, step: int = 1) -> list[Draw]:
    """One job at each size, and one above it."""
    return [partial(draw, size + above) for size in sizes for above in (0, step)]


# The cheap ones come first, for the short form.
SMALL = [
    *across(outputs, 4 * KIB),  # INLINE_BYTES_MAX, UNWRITTEN_BYTES_MAX
    *across(input_files, 4 * KIB),  # INLINE_BYTES_MAX, RECORDED_BYTES_MAX
    *beside(one_input, 16 * KIB),  # ATTACHED_BYTES_MAX, GROUP_BYTES
    *beside(merged, 16 * MIB),  # the size of a group in a tree, if no fan-in is given
    *across(long_lines, 64 * KIB),  # LINE_PIECE_BYTES
    *beside(tasks, 256),  # BATCH_TASKS_MAX, SLICE_TASKS_MAX, AHEAD_MAX
    *across(call_sizes, 16 * KIB),  # _ATTACHED_BYTES_MAX, _CHEAP_BYTES
    *across(outputs, 8 * KIB, 16 * KIB),  # PIECE_BYTES of layouts, GROUP_BYTES
    *across(outputs, 64 * KIB, 128 * KIB),  # LARGE_BYTES, SMALL_BULK_BYTES, MESSAGE_BYTES_TARGET
    *across(outputs, 256 * KIB, MIB),  # PART_BYTES, PROVISIONAL_BYTES_MAX, MESSAGE_BYTES_MAX
    *across(outputs, 4 * MIB, 8 * MIB),  # CACHED_BYTES_MAX, the step of writing back
    *across(input_files, 64 * KIB, 128 * KIB),  # STDIN_HELD_BYTES, MESSAGE_BYTES_TARGET
    *across(input_files, 256 * KIB, MIB),  # CHUNK_BYTES, PART_BYTES, ANNOUNCED_BYTES_MIN
    *across(input_files, 2 * MIB, 4 * MIB),  # PORTION_BYTES, BATCH_BYTES of the sandbox
    *across(input_files, 16 * MIB),  # TRIAL_INPUT_BYTES_MAX, UNASKED_BYTES_MAX
    *across(long_lines, 4 * KIB, 256 * KIB),  # INLINE_BYTES_MAX, PIECE_BYTES of splits
    *across(shared_files, 4 * KIB, 64 * KIB),  # INLINE_BYTES_MAX, WASM_PAGE_BYTES
    *across(shared_files, 512 * KIB, 8 * MIB),  # SHARED_BYTES_MIN, HEAVY_BYTES
    *beside(one_output, 16 * MIB),  # DEFAULT_TASK_OUTPUT_BYTES
    *beside(header, MIB),  # HEADER_BYTES_MAX
    *beside(arguments, 12 * KIB - 100, step=100),  # JOB_TEXT_BYTES_MAX
    *beside(partial(merged, fan_in=2), 8 * MIB),  # HERE_BYTES_MAX
    *beside(partial(merged, fan_in=4), 16 * MIB),  # several levels, with large groups
    *beside(tasks, 64, 100),  # BATCH_MAX, WINDOW_RESULTS, RECEIPTS_TASKS_MAX
    *beside(tasks, 1024),  # TASKS_PER_MESSAGE_MAX, UNWRITTEN_MAX
    *beside(tasks, 4096),  # QUEUE_LEN, SLICE_SHORT_TASKS_MAX, RANGES_PER_RECORD
    *across(tasks, 10_001),  # WINDOW_RESULTS_MAX
    *across(sources, 300, 20_001),  # SOURCES_PER_JOB_MAX
    *beside(files_in, 4096),  # TREE_FILES_MAX
    *beside(files_out, 4096),  # TREE_FILES_MAX
    *across(call_count, 8, 100, 10_001),  # _UNTIMED_PER_SLOT, CHUNK_CALLS_MAX
    *across(call_sizes, 2 * MIB),  # CHUNK_BYTES
    *across(shared_argument, 256 * KIB),  # SHARED_BYTES_MIN
    *beside(call_result, 16 * MIB - 1000, step=2000),  # DEFAULT_TASK_OUTPUT_BYTES
]
# Too large for the small disks of `--shortages`.
LARGE = [
    *across(too_many_tasks, 10_000_001),  # TASKS_PER_JOB_MAX
    *across(long_map, 128 * MIB),  # JOB_BYTES
    *across(long_call, 256 * MIB + 1),  # CALL_BYTES_MAX
    *across(long_text, 512 * MIB),  # SEGMENT_BYTES
    *across(long_input, GIB + 1),  # BLOB_BYTES_MAX
    *across(long_merge, GIB),  # the input of a reduce program
]
