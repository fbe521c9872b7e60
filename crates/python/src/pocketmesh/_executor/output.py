"""Stores the files that calls wrote. A stranger may have named them.

specs/protocol/executor.md §6.
"""

import errno
import os
import re
import stat
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from .._errors import BadResult
from .._task.folders import Written
from .display import printable

ENTRIES_MAX = 20_000
"""The files and folders of one task."""
_DEPTH_MAX = 32
_NAME_BYTES_MAX = 255
_PATH_BYTES_MAX = 2048

# Python prefers `results/__init__.py` to a `results.py`, and git runs commands from its settings.
_CODE = re.compile(r"\.(py|pyc|pth|so|git)$", re.IGNORECASE)


def is_portable(name: str) -> bool:
    """Whether this can be the name of a file on every device, and in the sandbox."""
    is_plain = printable(name) == name and not set(name) & set("\\\t\n")
    return is_plain and name not in ("", ".", "..") and len(name.encode()) <= _NAME_BYTES_MAX


def check(entries: list[object]) -> list[Written]:
    """Raises `BadResult` unless these are a tree, with each entry after its folder."""
    if len(entries) > ENTRIES_MAX:
        raise BadResult(f"a result was refused: it has more than {ENTRIES_MAX} files")
    checked: dict[str, Written] = {}
    folders = {""}
    for entry in entries:
        match entry:
            case (str(path), bytes() | None as data, "append" | "replace" | "update" as mode):
                is_new = path not in checked and os.path.dirname(path) in folders
                is_short = len(path) <= _PATH_BYTES_MAX and path.count("/") < _DEPTH_MAX
                if not (is_new and is_short and all(map(is_portable, path.split("/")))):
                    raise BadResult(f"a result was refused: no file may be named {path[:200]!r}")
                checked[path] = path, data, mode
                if data is None:
                    folders.add(path)
            case _:
                raise BadResult("a result was refused: it lists something that is not a file")
    return list(checked.values())


def refuse_code(entries: list[Written]) -> None:
    """Raises `BadResult` if a file could run here without the user asking for it."""
    for path, _, _ in entries:
        if _CODE.search(path):
            raise BadResult(
                f"a result was refused: the file {path[:200]!r} could run a stranger's code here: "
                "give it another ending, or set `fleet_only=True`"
            )


def store(root: str, entry: Written) -> None:
    """Follows no link below `root`. If it fails, an earlier file keeps its contents.

    The contents are durable afterwards, but the name only after `sync_names`.
    """
    path, data, mode = entry
    *above, name = path.split("/")
    make_folder(root)
    with ExitStack() as stack:
        folder = stack.enter_context(_opened(root, os.O_DIRECTORY, None))
        for inner in above:
            folder = stack.enter_context(_opened(inner, os.O_DIRECTORY | os.O_NOFOLLOW, folder))
        if data is None:
            with suppress(FileExistsError):
                os.mkdir(name, dir_fd=folder)
        elif mode == "append":
            _append(folder, name, data)
        else:
            _replace(folder, name, data)


def sync_names(root: str, entries: Iterable[Written]) -> None:
    """Makes the names of stored entries durable, with one sync for each folder."""
    for folder in {os.path.dirname(path) for path, _, _ in entries}:
        _sync_folder(os.path.join(root, folder))


def make_folder(path: str) -> None:
    """Makes a folder and those above it durably, unless it exists. The path is absolute."""
    if os.path.isdir(path):
        return
    above = os.path.dirname(path)
    make_folder(above)
    os.makedirs(path, exist_ok=True)
    _sync_folder(above)


def _sync_folder(path: str) -> None:
    try:
        with _opened(path, os.O_DIRECTORY, None) as folder:
            os.fsync(folder)
    except OSError as error:
        # Some network file systems sync no folder, and a drop box cannot be opened.
        if error.errno not in (errno.EINVAL, errno.ENOTSUP, errno.EACCES):
            raise


def _append(folder: int, name: str, data: bytes) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK
    with _opened(name, flags, folder) as file:
        before = os.fstat(file)
        if not stat.S_ISREG(before.st_mode) or before.st_nlink > 1:
            raise OSError("it is not a regular file, or has a second name")
        try:
            _write(file, data)
        except OSError:
            os.ftruncate(file, before.st_size)
            raise


def _replace(folder: int, name: str, data: bytes) -> None:
    draft = f".pocketmesh-{os.urandom(8).hex()}"
    with _opened(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, folder) as file:
        try:
            _write(file, data)
            os.replace(draft, name, src_dir_fd=folder, dst_dir_fd=folder)
        except OSError:
            os.remove(draft, dir_fd=folder)
            raise


def _write(descriptor: int, data: bytes) -> None:
    with open(descriptor, "wb", closefd=False) as file:
        file.write(data)
    os.fsync(descriptor)


@contextmanager
def _opened(name: str, flags: int, folder: int | None) -> Iterator[int]:
    descriptor = os.open(name, flags, 0o666, dir_fd=folder)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
