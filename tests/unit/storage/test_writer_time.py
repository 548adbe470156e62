"""Applies the largest command of each kind; bench/latency/test_cpu_writer.py limits their time."""

import pytest

from regatta.base import limits
from tests.unit.storage import largest
from tests.unit.storage.largest import OPERATIONS, PAIR_COUNT, Timed, key
from tests.unit.storage.storage import delete

pytestmark = pytest.mark.long

applier = largest.applier


def remove(applier: Timed, first: bytes, end: bytes = b"") -> int:
    """Delete a key or a range, and return how many keys that were."""
    before = applier.state().key_count
    applier.cpu_s(delete(first, end))
    return before - applier.state().key_count


def test_largest_put_is_applied(applier: Timed) -> None:
    remove(applier, b"large")
    largest.largest_put(applier)
    assert not applier.result.responses[0].response_put.HasField("prev_kv")
    largest.largest_put(applier)
    previous = applier.result.responses[0].response_put.prev_kv
    assert (previous.key, previous.value) == (b"large", bytes(limits.value_bytes_max))


def test_transaction_with_most_operations_is_applied(applier: Timed) -> None:
    largest.most_operations(applier)
    replaced = [response.response_put.prev_kv.key for response in applier.result.responses]
    assert replaced == [key(number * 7919 % PAIR_COUNT) for number in range(OPERATIONS)]


def test_transaction_with_largest_comparison_is_applied(applier: Timed) -> None:
    remove(applier, b"one")
    largest.most_compared(applier)
    assert not applier.failure_branch
    assert remove(applier, b"one") == 1


def test_transaction_with_largest_count_is_applied(applier: Timed) -> None:
    largest.most_counted(applier)
    assert applier.result.responses[1].response_range.count == limits.txn_write_pairs_max - 10


def test_transaction_with_largest_delete_is_applied(applier: Timed) -> None:
    largest.most_deleted(applier)
    deleted = applier.result.responses[1].response_delete_range.deleted
    assert deleted == limits.txn_write_pairs_max - 10


def test_large_delete_with_previous_values_is_applied(applier: Timed) -> None:
    largest.delete_with_previous_pairs(applier)
    previous = applier.result.responses[0].response_delete_range.prev_kvs
    assert [(pair.key, pair.value) for pair in previous] == [
        (key(number), bytes(100)) for number in range(30_000)
    ]


@pytest.mark.parametrize("prev_kvs", [False, True])
def test_full_step_of_range_delete_is_applied(applier: Timed, *, prev_kvs: bool) -> None:
    largest.delete_step(applier, prev_kvs=prev_kvs)
    returned = len(applier.result.responses[0].response_delete_range.prev_kvs)
    assert returned == (limits.delete_step_pairs_max if prev_kvs else 0)
    assert not applier.result.more
    assert remove(applier, b"s", b"t") == 0


def test_oversized_transactions_are_rejected(applier: Timed) -> None:
    remove(applier, b"one")
    largest.refused_comparison(applier)
    largest.refused_ranges(applier)
    assert remove(applier, b"one") == 0
