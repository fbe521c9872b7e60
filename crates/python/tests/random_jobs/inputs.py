"""Random folders, texts and tables, and the tasks that specs/guides/text.md makes of them.

The content is drawn first, and then saved as some program would save it. So the expected tasks
come from the content, and no second reader can share a mistake with the daemon's.
"""

import csv
import io
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random
from typing import TypeVar

from .job import Files

T = TypeVar("T")
WORDS = ["apple", "pear", "Größe", "naïve", "東京", "17", "0.5", "x" * 40]
CELLS = [*WORDS, "", "two words", "a,b;c", 'say "hi"', "two\nlines"]
STEMS = ["a", "B", "a b", "a-1", "day-9", "day-10", "é"]
HIDDEN = [".env", ".a.txt", ".git/config", ".ipynb_checkpoints/a-checkpoint.txt", "sub/.DS_Store"]


@dataclass
class Input:
    options: dict[str, object]
    """The keys of a job file that name and split it."""
    parts: list[bytes]
    """The standard input of each task."""
    files: Files = field(default_factory=dict)
    paths: list[str] | None = None
    """The file of each task, if each has a whole one."""
    may_fail: str | None = None


def groups(items: Sequence[T], size: int) -> list[Sequence[T]]:
    return [items[at : at + size] for at in range(0, len(items), size)]


def small_size(rng: Random) -> int:
    """Mostly tiny. Otherwise close to the size from which bytes travel as blobs, or well above."""
    near = rng.randint(4094, 4098)
    return rng.choice([rng.randint(1, 100), rng.randint(1, 1000), near, rng.randint(5000, 40_000)])


def filler(rng: Random, size: int) -> bytes:
    """One line of exactly this size."""
    return rng.randbytes(size // 2).hex().encode()[: size - 1] + b"\n" if size else b""


def lines(rng: Random, count: int) -> list[bytes]:
    """Some are empty, but neither the first nor the last."""
    drawn = [f"{n} {' '.join(rng.choices(WORDS, k=rng.randint(1, 9)))}\n" for n in range(count)]
    for inner in range(1, count - 1):
        if rng.random() < 0.1:
            drawn[inner] = "\n"
    return [line.encode() for line in drawn]


def saved(rng: Random, clean: bytes) -> bytes:
    """The same text, as an editor or a spreadsheet saves it."""
    text = clean.decode()
    if rng.random() < 0.3:
        text = text.removesuffix("\n")
    text = text.replace("\n", rng.choice(["\n", "\n", "\r\n", "\r"]))
    return text.encode(rng.choice(["utf-8", "utf-8", "utf-8-sig", "utf-16"]))


def numbers(start: int, count: int) -> Input:
    return Input({"range": f"{start}..{start + count}"}, [b""] * count)


def whole_files(files: Files) -> Input:
    """The files must be in `data`, and in the order of their names."""
    return Input({"input": ["data"]}, list(files.values()), dict(files), list(files))


def visible_files(rng: Random) -> Files:
    folders = rng.choices(["data", "data", "data/sub", "data/sub/deep"], k=rng.randint(0, 7))
    paths = {f"{folder}/{rng.choice(STEMS)}.{rng.choice(['txt', 'log'])}" for folder in folders}
    ordered = sorted({"data/first.txt", *paths}, key=lambda path: path.split("/"))
    return {path: filler(rng, small_size(rng)) for path in ordered}


def hidden_files(rng: Random) -> Files:
    return {f"data/{name}": b"TOKEN=swordfish\n" for name in rng.sample(HIDDEN, rng.randint(0, 2))}


def folder(rng: Random) -> Input:
    visible = visible_files(rng)
    hidden = hidden_files(rng)
    match rng.choice(["folder", "folder", "pattern", "hidden by name", "files"]):
        case "folder":
            drawn = whole_files(visible)
        case "pattern":
            matches = [path for path in visible if path.count("/") == 1 and path.endswith(".txt")]
            drawn = whole_files({path: visible[path] for path in matches})
            drawn.options["input"] = ["data/*.txt"]
        case "hidden by name":
            drawn = whole_files(visible | hidden)
            drawn.options["input"] = ["data", *hidden]
        case _:
            size = rng.randint(1, 4)
            parts = [b"".join(group) for group in groups(list(visible.values()), size)]
            drawn = Input({"input": ["data"], "split": f"files={size}"}, parts)
            visible = {path: saved(rng, content) for path, content in visible.items()}
            visible["data/empty.txt"] = b""
    drawn.files = visible | hidden
    return drawn


def archives(rng: Random) -> Input:
    visible = visible_files(rng)
    size = rng.randint(1, 4)
    parts = []
    for paths in groups(list(visible), size):
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w", format=tarfile.USTAR_FORMAT) as archive:
            for path in paths:
                member = tarfile.TarInfo(path)
                member.size = len(visible[path])
                archive.addfile(member, io.BytesIO(visible[path]))
        parts.append(packed.getvalue())
    return Input({"input": ["data"], "split": f"tar={size}"}, parts, visible | hidden_files(rng))


def by_lines(clean: bytes, size: int) -> list[bytes]:
    kept = [line for line in clean.splitlines(keepends=True) if size > 1 or line.strip()]
    return [b"".join(group) for group in groups(kept, size)]


def by_blocks(clean: bytes, size: int) -> list[bytes]:
    parts = []
    while clean:
        end = clean.find(b"\n", size - 1) + 1 or len(clean)
        parts.append(clean[:end])
        clean = clean[end:]
    return parts


def text(rng: Random) -> Input:
    count = rng.choice([1, 2, 10, 30, 500])
    clean = b"".join(lines(rng, count))
    content = saved(rng, clean)
    tasks = rng.randint(1, 12)
    match split := rng.choice(["lines", "lines", "block", "raw-lines", "bytes"]):
        case "lines":
            size = count // tasks + 1
            parts = by_lines(clean, size)
        case "block":
            size = len(clean) // tasks + 1
            parts = by_blocks(clean, size)
        case "raw-lines":
            size = count // tasks + 1
            parts = [b"".join(group) for group in groups(io.BytesIO(content).readlines(), size)]
        case _:
            size = len(content) // tasks + 1
            parts = [bytes(group) for group in groups(content, size)]
    return Input({"input": ["a.txt"], "split": f"{split}={size}"}, parts, {"a.txt": content})


def record(cells: Sequence[str], separator: str) -> bytes:
    line = io.StringIO()
    csv.writer(line, delimiter=separator, lineterminator="\n").writerow(cells)
    return line.getvalue().encode()


@dataclass
class Sheet:
    content: bytes
    seems_titled: bool
    """Whether a reader may take its first row for a title, and so refuse it."""


def is_number(cell: str) -> bool:
    return cell.replace(".", "", 1).isdigit()


def sheet(rng: Random, rows: Sequence[Sequence[str]], separator: str, *, title: bool) -> Sheet:
    """A spreadsheet's file, with the empty rows that it leaves between and below these."""
    columns = len(rows[0])
    empty = record([""] * columns, separator)
    records = []
    if title:
        records.append(record(["Sales 2026", *[""] * rng.choice([0, columns - 1])], separator))
    gaps = []
    for row in rows:
        records.append(record(row, separator))
        gaps.append(rng.random() < 0.15)
        if gaps[-1]:
            records.append(rng.choice([empty, empty, b"\n"]))
    # An empty row, a row of text and then a number look like the table below a title.
    has_numbers = [any(map(is_number, row)) for row in rows[1:3]]
    stands_apart = gaps[:2] == [True, False] and has_numbers == [False, True]
    return Sheet(saved(rng, b"".join(records)), title or stands_apart)


def table(rng: Random) -> Input:
    columns = rng.randint(2, 5)
    names = ["id", "name", "city", "price", "note"][:columns]
    count = rng.choice([1, 2, 10, 30, 300])
    rows = [names, *([str(n), *rng.choices(CELLS, k=columns - 1)] for n in range(count))]
    separator = rng.choice(",,;\t|")
    has_header = rng.random() < 0.8
    has_title = has_header and rng.random() < 0.15
    size = count // rng.randint(1, 12) + 1

    drawn = sheet(rng, rows, separator, title=has_title)
    records = [record(row, separator) for row in rows]
    header = records.pop(0) if has_header else b""
    return Input(
        {"input": ["a.csv"], "split": f"records={size}", "header": has_header},
        [header + b"".join(group) for group in groups(records, size)],
        {"a.csv": drawn.content},
        may_fail="title" if drawn.seems_titled else None,
    )
