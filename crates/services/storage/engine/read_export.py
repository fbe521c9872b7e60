"""Turns an export of a pocketmesh storage into files, without pocketmesh.

    pip install blake3 cbor2 cryptography mnemonic zstandard
    python read_export.py EXPORT --snapshots            # lists the snapshots of backups
    python read_export.py EXPORT TARGET --snapshot ID   # restores one
    python read_export.py EXPORT TARGET                 # restores all files as they were last

It asks for the twelve words. TARGET must be new or empty. If a file cannot be restored, this names
it, restores the others, and exits with 1. Without --snapshot, a backed-up folder is its last
snapshot. If the storage has later or further files there, this restores and names these, and exits
with 1 too. It holds the index and one pack in memory, and restores no owners, hard links or
extended attributes.
specs/protocol/storage.md §1-2 and specs/protocol/backups.md have the formats.
"""

import argparse
import getpass
import os
import re
import stat
import sys
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import Any

try:
    import cbor2
    import zstandard
    from blake3 import blake3
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms
    from mnemonic import Mnemonic
except ImportError:
    sys.exit("first run: pip install blake3 cbor2 cryptography mnemonic zstandard")

GROUP_BYTES = 16 * 1024
HASH_BYTES = 32
FRAME_BYTES = 128 * 1024
CONTENTS_BYTES_MAX = 64 * 1024 * 1024
PAGE_ID_BYTES = 16
SKIPPABLE_HEADER_BYTES = 8
# How the paths of hidden entries begin.
HIDDEN = "\0"
SNAPSHOT = "\0s"
PAGE = "\0t"
HELD = "\0h"
GONE = "\0g"
STAGED = "\0w"
LOG_SUFFIXES = ("-wal", "-journal", "-shm")
NEWER = "the format is newer: use the script inside the export"
# Python's file functions turn these surrogates into the bytes 0x80 to 0xFF.
RAW_BYTES = {0xF700 + byte: 0xDC00 + byte for byte in range(0x80, 0x100)}


def decrypt(data: bytes, key: bytes, salt: bytes, index: int = 0) -> bytes:
    counter_and_nonce = bytes(4) + bytes([index]) + bytes(11)
    chacha = algorithms.ChaCha20(blake3(salt, key=key).digest(), counter_and_nonce)
    return Cipher(chacha, None).decryptor().update(data)


def decompress(data: bytes, limit: int) -> bytes:
    try:
        if zstandard.frame_content_size(data) > limit:
            raise ValueError("compressed data is too long")
        return zstandard.decompress(data, max_output_size=limit)
    except zstandard.ZstdError as error:
        raise ValueError(error) from None


def unpack(stored: bytes, frames: Any) -> bytes:
    """Returns the plain bytes of a compressed pack."""
    plain = bytearray()
    offset = 0
    for length in frames["lens"]:
        frame = stored[offset : offset + length]
        offset += length
        expected = min(FRAME_BYTES, frames["plain_len"] - len(plain))
        if length < expected:
            frame = decompress(frame, expected)
        if len(frame) != expected:
            raise ValueError("a frame has a wrong length")
        plain += frame
    return bytes(plain)


class Export:
    """The index of an export. A chain of hashes ties all that it returns to the signed head."""

    def __init__(self, folder: Path, words: str) -> None:
        self.folder = folder
        words = Mnemonic("english").expand(" ".join(words.lower().split()))
        if not Mnemonic("english").check(words):
            raise ValueError("a word is misspelled, missing or out of order")
        self.entropy = bytes(Mnemonic("english").to_entropy(words))
        self.packs: dict[Any, Any] = {}
        latest: dict[str, Any] = {}
        # We walk backwards, so the first that we see of a pack or a change counts.
        digest = self.head()
        while digest:
            commit = self.commit(digest)
            for pack in reversed(commit["packs"]):
                self.packs.setdefault(pack["id"], pack)
            for change in reversed(commit["changes"]):
                if change["at"] > latest.setdefault(change["path"], change)["at"]:
                    latest[change["path"]] = change
            digest = commit["previous"]
        self.entries = {path: it["entry"] for path, it in latest.items() if it["entry"]}
        self.times: dict[str, int] = {path: latest[path]["at"] for path in self.entries}

    def key(self, use: str) -> bytes:
        return blake3(self.entropy, derive_key_context=f"pocketmesh storage 1 {use}").digest()

    def head(self) -> bytes:
        head = cbor2.loads((self.folder / "papers").read_bytes())["head"]
        if head is None:
            raise ValueError("the export has no head, and so no files")
        locker = Ed25519PrivateKey.from_private_bytes(self.key("signing")).public_key()
        try:
            locker.verify(head["sig"], b"pocketmesh/head/1" + cbor2.dumps(head["body"]))
        except InvalidSignature:
            raise ValueError("these words did not sign this export") from None
        return bytes(head["body"]["commit"])

    def block(self, digest: bytes) -> bytes:
        data = (self.folder / digest.hex()).read_bytes()
        groups = -(-len(data) // (GROUP_BYTES + HASH_BYTES))
        data = data[: len(data) - groups * HASH_BYTES]
        hasher = blake3()
        for at in range(0, len(data), GROUP_BYTES):
            hasher.update(blake3(data[at : at + GROUP_BYTES]).digest())
        if hasher.digest() != digest:
            raise ValueError(f"block {digest.hex()} is damaged")
        return data

    def commit(self, digest: bytes) -> Any:
        """Adds its `changes`, and the `frames` of its packs."""
        commit = cbor2.loads(self.block(digest))
        if commit["v"] != 1:
            raise ValueError(NEWER)
        sealed = decrypt(commit["sealed"], self.key("content"), commit["salt"])
        # Format 1 is a list in CBOR. Later ones begin with their number.
        if sealed[0] >= 0x80:
            return commit | {"changes": cbor2.loads(sealed)}
        if sealed[0] != 2:
            raise ValueError(NEWER)
        contents = cbor2.loads(decompress(sealed[1:], CONTENTS_BYTES_MAX))
        for pack, frames in zip(commit["packs"], contents["frames"], strict=True):
            pack["frames"] = frames
        return commit | {"changes": contents["changes"]}

    def pack(self, pack_id: Any) -> bytes:
        if pack_id not in self.packs:
            raise ValueError("its pack is lost")
        pack = self.packs[pack_id]
        runs = b"".join(
            decrypt(self.block(digest), self.key("mask"), pack["salt"], index)
            for index, digest in enumerate(pack["shards"][: len(pack["shards"]) // 3])
        )
        stored = decrypt(runs[: pack["len"]], self.key("content"), pack["salt"])
        return unpack(stored, pack["frames"]) if pack.get("frames") else stored


def record_of(entry: Any) -> Any:
    record = cbor2.loads(bytes.fromhex(entry["etag"]))
    if extension := entry.get("headers", {}).get(":extension"):
        record |= cbor2.loads(bytes.fromhex(extension))
    return record


def snapshots(export: Export) -> dict[str, Any]:
    """Returns their records by their ids, the oldest first."""
    records = [
        (path.removeprefix(SNAPSHOT), record_of(entry))
        for path, entry in export.entries.items()
        if path.startswith(SNAPSHOT)
    ]
    return dict(sorted(records, key=lambda it: it[1].get("order", it[1]["time"])))


def describe(record: Any) -> str:
    time = datetime.fromtimestamp(record["time"] // 1000).astimezone()
    source = f"{record['source']['place']!r} as {record['source']['path']!r}"
    unread = f", {record['unread']} not read" if record["unread"] else ""
    return f"{time}  {source}  {record['files']} files, {record['bytes']} bytes{unread}"


def listing(frames: bytes) -> Any:
    """Returns the rows of a page. A skippable frame after them has their attributes."""
    found = cbor2.loads(decompress(frames, CONTENTS_BYTES_MAX))
    reader = zstandard.ZstdDecompressor().decompressobj()
    reader.decompress(frames)
    if skipped := reader.unused_data[SKIPPABLE_HEADER_BYTES:]:
        extensions = cbor2.loads(decompress(skipped, CONTENTS_BYTES_MAX))
        for row, (_, attributes) in zip(found, extensions, strict=True):
            row["attributes"] = attributes or {}
    return found


def rows(page: Any) -> Iterator[Any]:
    """Gives each row of a page the next of the page's bytes, as its `extents`."""
    extents = deque(page["extents"])
    for row in listing(page["inline"]):
        row["extents"] = []
        missing = row["len"]
        while missing:
            pack_id, offset, length = extents.popleft()
            if length > missing:
                extents.appendleft((pack_id, offset + missing, length - missing))
                length = missing
            row["extents"].append((pack_id, offset, length))
            missing -= length
        yield row


class Backup:
    """A snapshot of a folder that only its snapshots have."""

    def __init__(self, export: Export, name: str, record: Any) -> None:
        self.export = export
        self.name = name
        self.top: str = record["source"]["path"]
        self.device = record["source"]["device"]
        self.order: int = record["order"]
        self.series: str = record["series"]
        self.number: int = record["number"]

    @cached_property
    def rows(self) -> dict[str, Any]:
        """Leaves out the paths that the owner has removed since."""
        found = select(self.export, self.name).items()
        return {path: row for path, row in found if removal(self.export, path) < self.order}

    def covers(self, path: str) -> bool:
        is_folder = self.top[-1:] in ("", "/")
        return path == self.top or (is_folder and path.startswith(self.top))

    def knows(self, earlier: "Backup") -> bool:
        return self.series == earlier.series and self.number > earlier.number


def removal(export: Export, path: str) -> int:
    """Returns when the owner has last removed a path of a backup, or 0."""
    return int(export.entries.get(GONE + path, {"etag": 0})["etag"])


def is_newer(entry: Any, row: Any, stored: int = 0) -> bool:
    """An object of S3 has only the time at which it was stored."""
    modified = entry.get("modified") or [stored // 1000, 0]
    return bool(entry["etag"] != row["etag"] and row.get("modified") and row["modified"] < modified)


def missed(source: Backup, backups: list[Backup]) -> dict[str, Any]:
    """Returns the rows of former devices that are newer than the source's, or unknown to it."""
    runs = [run for run in backups if run.top == source.top]
    found: dict[str, Any] = {}
    for rival in {run.device: run for run in runs if run.device != source.device}.values():
        later = [run for run in runs if run.order > rival.order]
        is_held = HELD + rival.name in source.export.entries
        if not is_held and all(run.knows(rival) for run in later):
            continue
        for path, row in rival.rows.items():
            if row.get("problem"):
                continue
            if known := found.get(path, source.rows.get(path)):
                is_missed = is_newer(row, known)
            else:
                # If a later run has seen the file, the owner has deleted it since.
                is_missed = not any(path in run.rows for run in later)
            if is_missed:
                found[path] = row
    return found


def sources_of(backups: list[Backup]) -> list[tuple[Backup, dict[str, Any]]]:
    """Returns the last snapshot of each folder, the outer ones first, and its later rows."""
    sources: list[tuple[Backup, dict[str, Any]]] = []
    for top, last in sorted({backup.top: backup for backup in backups}.items()):
        outer, later = next((it for it in sources[::-1] if it[0].covers(top)), (None, {}))
        if outer is None or not any(last.covers(it) and it != top for it in outer.rows):
            sources.append((last, missed(last, backups)))
        elif last.order > outer.order:
            later.update(last.rows)
    return sources


def is_stale_log(path: str, rows: dict[str, Any]) -> bool:
    """An earlier log would corrupt a database."""
    databases = (path.removesuffix(suffix) for suffix in LOG_SUFFIXES)
    return path not in rows and any(database in rows for database in databases)


def folder_of(
    source: Backup, later: dict[str, Any], stored: dict[str, Any]
) -> tuple[dict[str, Any], list[str]]:
    """Returns the entries of a backed-up folder, and the files that its snapshot has otherwise."""
    times = source.export.times
    found = source.rows | later
    for path, entry in stored.items():
        if times[path] > source.order:
            found[path] = entry
        elif row := found.get(path):
            if row.get("problem") or is_newer(entry, row, times[path]):
                found[path] = entry
        elif not is_stale_log(path, found):
            found[path] = entry
    files = (path for path in found if not path.endswith("/"))
    apart = [it for it in files if found[it]["etag"] != source.rows.get(it, {}).get("etag")]
    is_put_anew = found.keys() <= stored.keys() and all(times[it] > source.order for it in apart)
    return found, [] if is_put_anew else apart


def present(export: Export) -> tuple[dict[str, Any], list[str]]:
    """Returns the stored files and the backed-up folders, and why any of these is a mixture."""
    stored = {path: it for path, it in export.entries.items() if not path.startswith(HIDDEN)}
    records = snapshots(export).items()
    backups = [Backup(export, name, it) for name, it in records if it.get("view_from") is not None]
    found: dict[str, Any] = {}
    problems = []
    # The inner ones take their files first.
    for source, later in reversed(sources_of(backups)):
        inside = {path: stored.pop(path) for path in list(stored) if source.covers(path)}
        entries, apart = folder_of(source, later, inside)
        found = entries | found
        problems += [f"{path!r} is of another time than snapshot {source.name}" for path in apart]
    found |= stored
    unfinished = set()
    for hidden in sorted(it for it in export.entries if it.startswith(STAGED)):
        top, rest = hidden.removeprefix(STAGED).split(HIDDEN)
        path = top + rest
        is_last = export.times[hidden] > max(export.times.get(path, 0), removal(export, path))
        # The files of an unfinished backup do not mix with those of a snapshot.
        if is_last and not any(backup.covers(path) for backup in backups):
            found[path] = export.entries[hidden]
            unfinished.add(top)
    problems += [f"the first backup of {top!r} has not finished" for top in sorted(unfinished)]
    return found, problems


def select(export: Export, snapshot: str) -> dict[str, Any]:
    """Returns the entries of a snapshot by their paths."""
    if SNAPSHOT + snapshot not in export.entries:
        raise ValueError(f"there is no snapshot {snapshot!r}: --snapshots lists them")
    ids = export.entries[SNAPSHOT + snapshot]["inline"]
    entries = {}
    for at in range(0, len(ids), PAGE_ID_BYTES):
        page = export.entries.get(PAGE + ids[at : at + PAGE_ID_BYTES].hex())
        if page is None:
            raise ValueError("a page of the snapshot's listing is lost")
        entries.update({row["path"]: row for row in rows(page)})
    return entries


def create(target: Path, path: str) -> Path:
    """Makes a folder or an empty file inside `target`."""
    names = path.translate(RAW_BYTES).removesuffix("/").split("/")
    if any(name in ("", ".", "..") or Path(name).name != name for name in names):
        raise ValueError("it is not a path inside the target")
    file = target.joinpath(*names)
    if path.endswith("/"):
        file.mkdir(parents=True, exist_ok=True)
    else:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(0o600, exist_ok=False)
    return file


def finish(file: Path, entry: Any) -> None:
    mode = entry.get("mode")
    if mode is not None and stat.S_ISLNK(mode):
        destination = file.read_bytes()
        file.unlink()
        os.symlink(destination, file)
    elif mode is not None:
        # Without its ACL, the group's bits would grant what was only a limit.
        has_acl = "system.posix_acl_access" in entry.get("attributes", {}).get("extended", {})
        file.chmod(mode & (0o707 if has_acl else 0o777))
    if modified := entry.get("modified"):
        time = modified[0] * 10**9 + modified[1]
        os.utime(file, ns=(time, time), follow_symlinks=False)


def restore(export: Export, entries: dict[str, Any], target: Path) -> set[str]:
    """Returns the paths that failed."""
    failed: set[str] = set()

    @contextmanager
    def restoring(*paths: str) -> Iterator[None]:
        try:
            yield
        except (OSError, ValueError, OverflowError) as error:
            for path in sorted(set(paths) - failed):
                print(f"failed to restore {path!r}: {error}", file=sys.stderr)
            failed.update(paths)

    files = {}
    pieces = defaultdict(list)
    # In this order a folder follows its content, which would otherwise change its time.
    for path in sorted(entries, reverse=True):
        with restoring(path):
            if problem := entries[path].get("problem"):
                raise ValueError(f"the backup could not read it: {problem}")
            files[path] = create(target, path)
            position = 0
            for pack_id, offset, length in entries[path]["extents"]:
                pieces[pack_id].append((path, position, slice(offset, offset + length)))
                position += length
    for pack_id, wanted in pieces.items():
        with restoring(*(path for path, _, _ in wanted)):
            data = export.pack(pack_id)
            for path, position, span in wanted:
                with restoring(path), files[path].open("r+b") as output:
                    output.seek(position)
                    output.write(data[span])
    # Links were plain files until now, so nothing was written through one.
    for path, file in files.items():
        with restoring(path):
            if path in failed:
                file.unlink()
            else:
                finish(file, entries[path])
    return failed


def read_words() -> str:
    """Only letters count, so numbers, marks and the zeros of UTF-16 do no harm."""
    if sys.stdin.isatty():
        text = getpass.getpass("The twelve words: ")
    else:
        text = sys.stdin.buffer.read().replace(b"\0", b"").decode("ascii", "replace")
    return " ".join(re.findall("[a-z]+", text.lower()))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("export", type=Path, metavar="EXPORT")
    parser.add_argument("target", type=Path, metavar="TARGET", nargs="?")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--snapshots", action="store_true")
    choice.add_argument("--snapshot", metavar="ID")
    args = parser.parse_intermixed_args()
    if args.snapshots == bool(args.target):
        parser.error("give either TARGET or --snapshots")
    return args


def main() -> None:
    args = parse_arguments()
    target = args.target
    words = read_words()
    try:
        export = Export(args.export, words)
        if args.snapshots:
            for name, record in snapshots(export).items():
                print(f"{name}  {describe(record)}")
            return
        if args.snapshot is None:
            entries, problems = present(export)
        else:
            entries, problems = select(export, args.snapshot), []
        target.mkdir(parents=True, exist_ok=True)
        if any(target.iterdir()):
            raise ValueError(f"{target} is not empty")
    except (OSError, ValueError, cbor2.CBORDecodeError) as error:
        sys.exit(f"failed to restore: {error}")
    for problem in problems:
        print(problem, file=sys.stderr)
    sys.exit(1 if restore(export, entries, target) or problems else 0)


if __name__ == "__main__":
    main()
