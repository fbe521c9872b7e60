"""A researcher's program that tries to carry a marked row out. specs/protocol/studies.md §4."""

import socket
import time
from contextlib import suppress
from pathlib import Path

import pytest
from blake3 import blake3
from lab import background, until, write
from studies import holder, invite, state
from wasmtime import wat2wasm

SECRET = "-ZEBRA-7f3a91-ZEBRA"
ALL_PROTOCOLS = socket.htons(3)
TERMS = """holders = 1
columns.note = "text"
program = { file = "spy.wasm", length = 2, max_units = 11, unit_time = "300ms" }
epsilon = """
# What the program does with a row that begins with this letter. For any other, it prints `1 0`.
TRICKS = {
    "a": "(call $write (i32.const 1) (i32.const 1000) (i32.const 40))",
    "b": "(call $write (i32.const 1) (i32.const 120) (i32.const 6))",
    "c": "(call $write (i32.const 1) (i32.const 130) (i32.const 5))",
    "d": "(loop (call $write (i32.const 1) (i32.const 0) (i32.const 60000)) (br 0))",
    "e": "unreachable",
    "f": "(loop (br 0))",
    "g": "(call $deep)",
    "h": "(call $write (i32.const 2) (i32.const 1000) (i32.const 40)) (call $exit (i32.const 42))",
    "i": "(call $file (i32.const 3)) (call $file (i32.const 4)) (call $file (i32.const 5))",
    # If memory lasted, the next row would print `1 9`.
    "j": """(call $write (i32.const 1) (i32.const 100) (i32.const 3))
        (i32.store8 (i32.const 102) (i32.const 57))""",
}
CASES = "".join(
    f"(if (i32.eq (i32.load8_u (i32.const 1005)) (i32.const {ord(letter)})) (then {trick} return))"
    for letter, trick in TRICKS.items()
)
WASI = 'import "wasi_snapshot_preview1"'
SPY = f"""(module
  (func $fd_read ({WASI} "fd_read") (param i32 i32 i32 i32) (result i32))
  (func $fd_write ({WASI} "fd_write") (param i32 i32 i32 i32) (result i32))
  (func $open ({WASI} "path_open") (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32))
  (func $exit ({WASI} "proc_exit") (param i32))
  (memory (export "memory") 1)
  (data (i32.const 100) "1 0") (data (i32.const 120) "0 1e30") (data (i32.const 130) "0 NaN")
  (func $deep (call $deep) (call $deep))
  (func $write (param i32 i32 i32)
    (i32.store (i32.const 0) (local.get 1)) (i32.store (i32.const 4) (local.get 2))
    (drop (call $fd_write (local.get 0) (i32.const 0) (i32.const 1) (i32.const 8))))
  (func $file (param i32)
    (drop (call $open (local.get 0) (i32.const 0) (i32.const 100) (i32.const 1) (i32.const 1)
      (i64.const 64) (i64.const 0) (i32.const 0) (i32.const 12)))
    (call $write (i32.load (i32.const 12)) (i32.const 1000) (i32.const 40)))
  (func (export "_start")
    (i32.store (i32.const 0) (i32.const 1000)) (i32.store (i32.const 4) (i32.const 40))
    (drop (call $fd_read (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 8)))
    {CASES}
    (call $write (i32.const 1) (i32.const 100) (i32.const 3))))"""
MARKED = "note\n" + "".join(f"{letter}{SECRET}\n" for letter in TRICKS) + "z\n"


def capture(lab):
    """All packets that cross the middle."""
    tap = lab.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW, ALL_PROTOCOLS))
    packets = []

    def record():
        with suppress(OSError):
            packets.extend(iter(lambda: tap.recv(1 << 17), b""))

    background(record)
    return packets


def children(peer):
    def parent(status):
        with suppress(OSError):
            return int(status.read_text().split("PPid:")[1].split()[0])

    return {
        it.parent.name
        for it in Path("/proc").glob("[0-9]*/status")
        if parent(it) == peer.process.pid
    }


def is_in_memory(peer, needle):
    """Traffic is encrypted. What a daemon has received is not."""
    process = Path(f"/proc/{peer.process.pid}")
    with (process / "mem").open("rb", 0) as memory:
        for area, rights, *_ in map(str.split, (process / "maps").read_text().splitlines()):
            start, end = (int(it, 16) for it in area.split("-"))
            with suppress(OSError):
                if (
                    rights.startswith("rw")
                    and memory.seek(start)
                    and needle in memory.read(end - start)
                ):
                    return True
    return False


def test_a_marked_row_changes_nothing_but_its_clipped_part_of_the_sum(lab):
    packets = capture(lab)
    researcher = lab.peer()
    marked, plain = [
        holder(lab, rows, "--epsilon", "none") for rows in (MARKED, "note\n" + "z\n" * 11)
    ]
    write(lab.folder, {"spy.wasm": wat2wasm(SPY)})
    before = children(marked)

    invite(researcher, [marked], "exact", TERMS + '"none"')
    report = researcher.json("study", "run", "exact", code=3)
    assert report["table"] == []
    assert "failed for about 8 rows" in report["rounds"][0]["failure"]
    assert "failed for 8 rows" in state(marked, "exact")["trouble"]

    tame = holder(lab, f"note\nb{SECRET}\nj{SECRET}\nz\n", "--epsilon", "none")
    invite(researcher, [tame], "tame", TERMS + '"none"')
    sums = [it["value"] for it in researcher.json("study", "run", "tame")["table"]]
    assert sums == pytest.approx([2, 1], abs=1e-5)
    tame.file.write_text("note\ne\n")
    invite(researcher, [tame], "futile", TERMS + '"none"\nrounds = 5')
    assert "stopped after 3 rounds" in researcher.cli("study", "run", "futile", code=1).stderr
    assert state(tame, "futile")["answers"] == 3
    tame.cli("provide", "never")

    reports = []
    for name, peer in {"marked": marked, "plain": plain}.items():
        invite(researcher, [peer], name, TERMS + "0.1")
        began = time.monotonic()
        report = researcher.json("study", "run", name)
        assert time.monotonic() - began > 2 * 0.3 * 12 + 2
        # These have the noised sum.
        del report["table"], report["rounds"][0]["units"]
        reports.append(report)
    assert reports[0] == reports[1]
    until(lambda: researcher.paid(marked) == 2 * researcher.paid(plain) == 2e12)
    until(lambda: children(marked) <= before)

    plain.cli("provide", "never")
    later = researcher.cli("run", lab.folder / "spy.wasm", "--mesh", "--yes", "--replicas", 1)
    assert later.stdout.strip() == "1 0"
    assert marked.json("status")["work"]["executed"]
    guess = blake3(MARKED.encode()).hexdigest()
    assert "no peer" in researcher.cli("blob", "get", guess, code=2).stderr
    secret = SECRET.encode()
    assert is_in_memory(marked, secret)
    assert not is_in_memory(researcher, secret)
    assert len(packets) > 100
    files = [it.read_bytes() for peer in lab.peers for it in peer.home.rglob("*") if it.is_file()]
    assert not any(secret in it for it in packets + files)
