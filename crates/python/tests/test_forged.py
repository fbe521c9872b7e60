"""Results that a hostile worker has made up."""

import dataclasses
import os
import pickle
import random
import subprocess
import traceback

import numpy as np
import pytest

from pocketmesh import BadResult, Executor
from pocketmesh._executor.forms import Classes
from pocketmesh._executor.plain import decode
from pocketmesh._task.plain import HEAD, encode


@dataclasses.dataclass
class Mine:
    x: int

    def method(self):
        return "mine"


class Process(subprocess.CompletedProcess):
    pass


class Finalised:
    def __del__(self):
        pass


def sparse(inner, starts):
    return form("scipy", "csr_array", (2, 2), np.ones(1), [inner, np.array(starts)])


CLASSES = Classes({"Mine": Mine}, {__name__}, {"os", "subprocess"})


def tagged(tag, *items):
    return tag + encode(items)[1:]


def form(*items):
    return tagged(b"o", *items)


FORGED = {
    "pickle": (pickle.dumps(os.system), "not plain data"),
    "deep nesting": (HEAD.pack(b"l", 1) * 1_000_000, "nested"),
    "huge list": (HEAD.pack(b"l", 2**32 - 1), "ends early"),
    "huge text": (HEAD.pack(b"u", 2**32 - 1), "ends early"),
    "huge integer": (encode(1 << 3_000_000), "two million bits"),
    "huge shape": (form("array", "<f8", (10**9, 10**9), bytes(8)), "does not fit"),
    "huge empty shape": (form("array", "<f8", (10**9, 0), b""), "huge shape"),
    "negative shape": (form("array", "<f8", (-1, -1), bytes(8)), "huge shape"),
    "items without bytes": (form("array", "<U0", (10**9,), b""), "not plain"),
    "pointers": (form("array", "|O", (1,), bytes(8)), "not plain"),
    "pointers in a field": (form("array", (("a",), [("O", ())], [0], 8), (), bytes(8)), "plain"),
    "no characters": (form("array", "<U1", (1,), b"\xff" * 4), "invalid characters"),
    "huge bytearray": (form("builtins.bytearray", 10**12), "not plain data"),
    "slow fraction": (form("fractions.Fraction", 3**100_000, 2**100_000), "too long"),
    "colliding keys": (tagged(b"s", *range(0, (2**61 - 1) * 200_000, 2**61 - 1)), "collide"),
    "function": (form("exception", "os:system", ("true",), {}), "not one of your code"),
    "foreign class": (form("instance", "subprocess:Popen", None, {}), "not one of your code"),
    "imported class": (form("instance", f"{__name__}:Classes", None, {}), "not one of your code"),
    "import": (form("enum", "antigravity:X", "a"), "not one of your code"),
    "exit": (form("exception", "builtins:SystemExit", (), {}), "not one of your code"),
    "foreign base": (form("instance", f"{__name__}:Process", None, {}), "not one of your code"),
    "finaliser": (form("shared", f"{__name__}:Finalised", {}), "not one of your code"),
    "hidden method": (form("instance", "Mine", None, {"x": 1, "method": 2}), "would hide"),
    "reserved name": (form("instance", "Mine", None, {"x": 1, "__dict__": {}}), "reserved"),
    "missing field": (form("instance", "Mine", None, {}), "lacks the field"),
    "shared value": (form("shared", "Mine", {"x": 1}), "not plain"),
    "unchecked model": (form("shared", "sklearn.svm._classes:SVC", {}), "not plain"),
    "bare tree": (form("instance", "sklearn.tree._tree:Tree", None, {}), "not one of your code"),
    "wild reference": (HEAD.pack(b"r", 0), "out of range"),
    "unlisted function": (form("function", "numpy:load", {}), "not plain"),
    "huge range": (encode(range(10**15)), "huge range"),
    "missing objects": (form("numpy", "objects", (10**9,), []), "does not fit"),
    "short mask": (form("numpy", "masked", np.ones(2), np.ones(1, bool), None, False), "shape"),
    "wild generator": (form("numpy", "RandomState", np.ones(624, "u4"), 10**8, 0, 0.0), "plain"),
    "wild column": (sparse(np.array([2]), [0, 1, 1]), "out of range"),
    "masked column": (sparse(np.ma.masked_equal([2], 2), [0, 1, 1]), "not plain"),
    "wild row": (sparse(np.array([0]), [0, 10**8, 0]), "out of range"),
    "backward row": (sparse(np.array([0]), [0, 1, 0]), "overlap"),
    "function as distribution": (form("scipy", "distribution", "test", (), {}), "no distribution"),
    "trailing bytes": (encode(1) + b"x", "follow its end"),
}


@pytest.mark.parametrize("name", FORGED)
def test_a_forged_result_is_refused(name):
    data, message = FORGED[name]
    with pytest.raises(BadResult, match=message):
        decode(data, CLASSES)


def test_a_forger_names_no_file_to_print():
    args = ("\x1b[2J", ("/dev/zero", 1, 1, None))
    error = decode(form("exception", "builtins:SyntaxError", args, {"filename": "x"}), CLASSES)
    assert traceback.format_exception_only(error) == ["SyntaxError: \\x1b[2J\n"]


def test_damaged_results_raise_nothing_else():
    good = encode([{"a": {1.5}}, np.ones(2, [("a", "U2", 2)]), Mine(1), KeyError(2), [0.5]])
    assert decode(good, CLASSES)[2] == Mine(1)
    rng = random.Random(0)
    refused = 0
    for _ in range(20_000):
        data = bytearray(good)
        data[rng.randrange(len(data))] = rng.randrange(256)
        try:
            repr(decode(bytes(data), CLASSES))
        except BadResult:
            refused += 1
    assert refused > 10_000


def test_a_task_that_forges_its_output_fails_only_its_own_call(data_dir, tmp_path):
    def forge(output):
        os.write(1, output)
        os._exit(0)

    harmful = f"cos\nmkdir\n(V{tmp_path}/unpickled\ntR.".encode()
    answers = [harmful, FORGED["deep nesting"][0], FORGED["huge shape"][0], 5]
    outputs = [harmful, encode(([encode(1)] * 2, 0.0, "", "", {}))]
    outputs += [encode(([answer], 0.0, "", "", {})) for answer in answers]
    with Executor(data_dir) as ex:
        forged = [ex.submit(forge, output) for output in outputs]
        assert ex.submit(abs, -1).result() == 1
    assert [type(future.exception()) for future in forged] == [BadResult] * len(outputs)
    assert not (tmp_path / "unpickled").exists()
    pickle.loads(harmful)
    assert (tmp_path / "unpickled").exists()
