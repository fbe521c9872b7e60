"""How a `map` becomes jobs: specs/protocol/executor.md §2."""

import pytest

from pocketmesh._executor.calls import Batch, Call, Setup, Slots

AMONG_STRANGERS = Slots(total=24, unchecked=4)


def batch_of(calls):
    return Batch("f", Setup({}, {}), [Call((b"f",), (), {}) for _ in range(calls)], now=0)


def test_strangers_get_slow_calls_in_one_job():
    batch = batch_of(1000)
    jobs = [len(batch.take(AMONG_STRANGERS, 10, now)) for now in (0, 5, 31, 60)]
    assert jobs == [4, 0, 996, 0]


@pytest.mark.parametrize(("slots", "size"), [(AMONG_STRANGERS, 5), (Slots(4, 4), 20)])
def test_chunks_are_smaller_where_results_are_checked(slots, size):
    batch = batch_of(10_000)
    batch.learn(calls=1, seconds=0.5, answer_bytes=10)
    assert len(batch.take(slots, 10, now=1)[0]) == size
