"""Turns an export of a pocketmesh storage into files, without pocketmesh.

    pip install blake3 cbor2 cryptography mnemonic
    python read_export.py EXPORT TARGET        # asks for the twelve words

TARGET must be new or empty. If a file cannot be restored, this names it, restores the others, and
exits with 1. It holds the index and one pack in memory. specs/storage.md §1-2 has the formats.
"""

import getpass
import os
import re
import stat
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

try:
    import cbor2
    from blake3 import blake3
    from cryptography.exceptions import InvalidSignature
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms
    from mnemonic import Mnemonic
except ImportError:
    sys.exit("first run: pip install blake3 cbor2 cryptography mnemonic")

GROUP_BYTES = 16 * 1024
HASH_BYTES = 32
# Python's file functions turn these surrogates into the bytes 0x80 to 0xFF.
RAW_BYTES = {0xF700 + byte: 0xDC00 + byte for byte in range(0x80, 0x100)}


def decrypt(data: bytes, key: bytes, salt: bytes, index: int = 0) -> bytes:
    counter_and_nonce = bytes(4) + bytes([index]) + bytes(11)
    chacha = algorithms.ChaCha20(blake3(salt, key=key).digest(), counter_and_nonce)
    return Cipher(chacha, None).decryptor().update(data)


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
            commit = cbor2.loads(self.block(digest))
            if commit["v"] != 1:
                raise ValueError("the format is newer: use the script inside the export")
            for pack in reversed(commit["packs"]):
                self.packs.setdefault(pack["id"], pack)
            changes = cbor2.loads(decrypt(commit["sealed"], self.key("content"), commit["salt"]))
            for change in reversed(changes):
                if change["at"] > latest.setdefault(change["path"], change)["at"]:
                    latest[change["path"]] = change
            digest = commit["previous"]
        self.entries = {
            path: change["entry"]
            for path, change in latest.items()
            if change["entry"] and not path.startswith("\0")
        }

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

    def pack(self, pack_id: Any) -> bytes:
        pack = self.packs[pack_id]
        runs = b"".join(
            decrypt(self.block(digest), self.key("mask"), pack["salt"], index)
            for index, digest in enumerate(pack["shards"][: len(pack["shards"]) // 3])
        )
        return decrypt(runs[: pack["len"]], self.key("content"), pack["salt"])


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
        file.chmod(mode & 0o777)
    if modified := entry.get("modified"):
        time = modified[0] * 10**9 + modified[1]
        os.utime(file, ns=(time, time), follow_symlinks=False)


def restore(export: Export, target: Path) -> set[str]:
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
    for path in sorted(export.entries, reverse=True):
        with restoring(path):
            files[path] = create(target, path)
            position = 0
            for pack_id, offset, length in export.entries[path]["extents"]:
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
                finish(file, export.entries[path])
    return failed


def read_words() -> str:
    """Only letters count, so numbers, marks and the zeros of UTF-16 do no harm."""
    if sys.stdin.isatty():
        text = getpass.getpass("The twelve words: ")
    else:
        text = sys.stdin.buffer.read().replace(b"\0", b"").decode("ascii", "replace")
    return " ".join(re.findall("[a-z]+", text.lower()))


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    target = Path(sys.argv[2])
    words = read_words()
    try:
        export = Export(Path(sys.argv[1]), words)
        target.mkdir(parents=True, exist_ok=True)
        if any(target.iterdir()):
            raise ValueError(f"{target} is not empty")
    except (OSError, ValueError, cbor2.CBORDecodeError) as error:
        sys.exit(f"failed to restore: {error}")
    sys.exit(1 if restore(export, target) else 0)


if __name__ == "__main__":
    main()
