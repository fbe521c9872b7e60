"""A large argument and a large result are each in the client's memory once."""

import random

import pytest
from conftest import python

from pocketmesh import BadResult, Client, Executor
from pocketmesh._executor.forms import Classes
from pocketmesh._executor.job import Output
from pocketmesh._executor.plain import decode
from pocketmesh._task import main
from pocketmesh._task.plain import encode

SIZE = 32 << 20
SCRIPT = """
import os, re, pocketmesh

def status(name):
    return 1024 * int(re.search(name + r":\\s*(\\d+)", open("/proc/self/status").read())[1])

def echo(value):
    return value

with pocketmesh.Executor({daemon!r}, native={native}, limits=dict(output=1 << 30)) as ex:
    ex.submit(echo, 0).result()
    value = [os.urandom({size})]
    before = status("VmRSS")
    for _ in range(2):
        assert ex.submit(echo, value).result() == value
    print(status("VmHWM") - before, status("VmRSS") - before)
"""


def test_a_call_needs_room_for_one_copy_and_keeps_none(road):
    script = SCRIPT.format(daemon=str(road["daemon"]), native=road["native"], size=SIZE)
    peak, kept = map(int, python("-c", script).stdout.split())
    assert peak < 1.5 * SIZE and kept < 0.5 * SIZE


def test_an_argument_of_calls_in_a_row_is_uploaded_once(alone):
    sizes = []

    class Counting(Client):
        def upload(self, data):
            sizes.append(len(data))
            return super().upload(data)

    table = random.randbytes(1 << 20)
    with Executor(Counting(alone)) as ex:
        found = [ex.submit(bytes.__getitem__, table, at).result() for at in range(3)]
    assert bytes(found) == table[:3]
    assert sum(size > len(table) for size in sizes) == 1


@pytest.mark.parametrize("answers", [[], [b"one"], [b""], [b"one", b"two"], [(b"", "error", "")]])
@pytest.mark.parametrize("part_bytes", [1, 7, 1000])
def test_an_output_means_the_same_in_any_parts(answers, part_bytes):
    whole = answers, 0.5, "printed", "", {"drawn": []}
    data = b"".join(main._output(*whole))
    assert data == encode(whole)
    output = Output.receive(data[at : at + part_bytes] for at in range(0, len(data), part_bytes))
    found, *rest = decode(output.data, Classes())
    assert (found if output.answer is None else [output.answer.readall()], *rest) == whole
    assert (output.size, output.digest) == (len(data), Output.of(data).digest)


def test_an_output_that_is_cut_short_is_refused():
    data = encode(([b"answer"], 0.5, "", "", {}))
    for end in range(len(data)):
        with pytest.raises(BadResult):
            decode(Output.receive([data[:end]] if end else []).data, Classes())
