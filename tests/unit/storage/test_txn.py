"""The work limits of transactions, and their cancellation."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason
from regatta.pb.mvcc_pb2 import Command, CommandResult, Compare, KeyValue, RequestOp, Txn
from regatta.storage import ReadSnapshot, StateMachine
from tests.unit.storage.storage import Applier, put, running, settle

PAIR_COUNT = 1000
LOOKS = limits.txn_pairs_max // PAIR_COUNT  # full scans of the table that fit into the limit
COMPARE_LOOKS = limits.txn_compare_pairs_max // PAIR_COUNT
WRITE_PAIRS = limits.txn_write_pairs_max
# Each operation counts as a few keys, in addition to those that it visits.
WRITE_LOOKS = (WRITE_PAIRS - limits.txn_operation_pairs) // (
    PAIR_COUNT + limits.txn_operation_pairs
)
TOO_MUCH = (
    Code.RESOURCE_EXHAUSTED,
    False,
    b"the transaction visits more than 100,000 keys (each operation counts as 5), reads more "
    b"than 64 MiB, or deletes or replaces more than 1 GiB; nothing was changed",
)
COMPARES_TOO_MUCH = (
    Code.RESOURCE_EXHAUSTED,
    False,
    b"the transaction's comparisons read more than 10,000 keys or 64 MiB; nothing was changed",
)
READS_TOO_MUCH = (
    Code.RESOURCE_EXHAUSTED,
    False,
    b"the transaction reads more than 1,000,000 keys or 256 MiB; nothing was changed",
)

ALL: dict[str, Any] = {"key": b"\0", "range_end": b"\0"}
COUNT = RequestOp(request_range=RequestOp.Range(**ALL, count_only=True))
KEYS = RequestOp(request_range=RequestOp.Range(**ALL, keys_only=True))
PUT = RequestOp(request_put=RequestOp.Put(key=b"0", value=b"changed"))
DELETE = RequestOp(request_delete_range=RequestOp.DeleteRange(**ALL))
COMPARE = Compare(**ALL, value=b"v")


@pytest.fixture
def applier(tmp_path: Path) -> Iterator[Applier]:
    """A table of 1,000 keys."""
    with running(StateMachine, tmp_path / "data") as machine:
        made = Applier(machine)
        pairs = [KeyValue(key=b"%d" % number, value=b"v") for number in range(PAIR_COUNT)]
        made.apply(Command(type=Command.PUT_BATCH, batch=pairs))
        yield made


def run(applier: Applier, txn: Txn) -> tuple[int, bool, bytes]:
    """Apply a transaction."""
    (response,) = applier.apply(Command(type=Command.TXN, txn=txn))
    return response


def test_limits_match_numbers_in_error_messages() -> None:
    assert (limits.txn_pairs_max, limits.txn_read_bytes_max) == (1_000_000, 256 << 20)
    assert (limits.txn_write_pairs_max, limits.txn_operation_pairs) == (100_000, 5)
    assert (limits.txn_write_read_bytes_max, limits.write_freed_bytes_max) == (64 << 20, 1 << 30)
    assert limits.txn_compare_pairs_max == 10_000


def test_key_limit_of_transaction_is_exact(applier: Applier) -> None:
    used = WRITE_LOOKS * (PAIR_COUNT + limits.txn_operation_pairs)
    puts = (WRITE_PAIRS - used) // limits.txn_operation_pairs
    assert run(applier, Txn(success=[PUT] * puts + [COUNT] * WRITE_LOOKS))[0] == 0
    before = applier.key_values()
    assert run(applier, Txn(success=[PUT] * (puts + 1) + [COUNT] * WRITE_LOOKS)) == TOO_MUCH
    assert applier.key_values() == before


def test_maximum_number_of_operations_fits_limit(applier: Applier) -> None:
    assert run(applier, Txn(success=[PUT] * 10_000))[0] == 0


def test_rejected_transaction_does_not_undo_other_entries(applier: Applier) -> None:
    refused = Command(
        type=Command.TXN, txn=Txn(success=[PUT, *[COUNT] * (WRITE_LOOKS + 1)])
    ).SerializeToString()
    applier.queue(put(b"a", b"1"), refused, put(b"b", b"2"), refused, refused, put(b"a", b"3"))
    settle(applier.machine)
    done = (0, False, b"")
    assert applier.machine.take_results() == [done, TOO_MUCH, done, TOO_MUCH, TOO_MUCH, done]
    pairs = applier.pairs()
    assert (pairs[b"a"], pairs[b"b"], pairs[b"0"]) == (b"3", b"2", b"v")
    assert applier.state().applied_index == 7
    assert applier.state().key_count == len(pairs)


@pytest.mark.parametrize("last", [COUNT, KEYS, DELETE], ids=["count", "keys", "delete"])
def test_transaction_over_limit_changes_nothing(applier: Applier, last: RequestOp) -> None:
    before = applier.key_values(), applier.state()._replace(applied_index=0)
    assert run(applier, Txn(success=[PUT, *[COUNT] * WRITE_LOOKS, last])) == TOO_MUCH
    assert (applier.key_values(), applier.state()._replace(applied_index=0)) == before
    # Its entry still counts as applied, and later entries are not blocked.
    assert run(applier, Txn(success=[PUT])) == (0, False, b"\x0a\x02\x12\x00")


def test_deletes_without_previous_values_count_towards_limit(applier: Applier) -> None:
    refill = [RequestOp(request_put=RequestOp.Put(key=b"%d" % n)) for n in range(PAIR_COUNT)]
    assert run(applier, Txn(success=[DELETE, *refill] * 3))[0] == 0
    applier.apply(put(b"one more"))
    before = applier.key_values()
    assert (
        run(
            applier,
            Txn(success=[*[COUNT] * (WRITE_LOOKS - 12), DELETE, *refill, DELETE, *refill, DELETE]),
        )
        == TOO_MUCH
    )
    assert applier.key_values() == before


def test_comparisons_have_their_own_limit(applier: Applier) -> None:
    assert run(applier, Txn(compare=[COMPARE] * COMPARE_LOOKS))[:2] == (0, False)
    # Comparisons do not reduce the limit of the operations.
    counts = [COUNT] * WRITE_LOOKS
    assert run(applier, Txn(compare=[COMPARE] * COMPARE_LOOKS, success=counts))[:2] == (0, False)
    assert run(applier, Txn(compare=[COMPARE] * (COMPARE_LOOKS + 1))) == COMPARES_TOO_MUCH


def test_keys_only_reads_and_comparisons_have_byte_limit(applier: Applier) -> None:
    applier.apply(put(b"large", bytes(limits.value_bytes_max)))
    one = RequestOp(request_range=RequestOp.Range(key=b"large", keys_only=True))
    fitting = limits.txn_write_read_bytes_max // limits.value_bytes_max - 1
    assert run(applier, Txn(success=[one] * fitting))[0] == 0
    assert run(applier, Txn(success=[one] * (fitting + 1))) == TOO_MUCH
    not_equal = Compare(key=b"large", value=b"", result=Compare.NOT_EQUAL)
    assert run(applier, Txn(compare=[not_equal] * fitting))[:2] == (0, False)
    assert run(applier, Txn(compare=[not_equal] * (fitting + 1)))[0] == Code.RESOURCE_EXHAUSTED
    # Counting reads no values.
    counted = RequestOp(request_range=RequestOp.Range(key=b"large", count_only=True))
    assert run(applier, Txn(success=[counted] * 1000))[0] == 0


def test_read_only_transaction_has_limit(applier: Applier) -> None:
    snapshot = ReadSnapshot(applier.machine.environment)
    table = applier.state().table_id
    code, _, result = snapshot.transact(table, Txn(success=[COUNT] * LOOKS).SerializeToString())
    assert code == 0
    counts = [
        response.response_range.count for response in CommandResult.FromString(result).responses
    ]
    assert counts == [PAIR_COUNT] * LOOKS
    txn = Txn(success=[COUNT] * (LOOKS + 1)).SerializeToString()
    status = rejection(Code.RESOURCE_EXHAUSTED, Reason.TXN_TOO_LARGE)
    assert snapshot.transact(table, txn) == (status, *READS_TOO_MUCH[1:])


def test_cancelled_transaction_stops(applier: Applier) -> None:
    snapshot = ReadSnapshot(applier.machine.environment)
    snapshot.cancel()
    txn = Txn(success=[COUNT] * LOOKS).SerializeToString()
    assert snapshot.transact(applier.state().table_id, txn)[0] == Code.CANCELLED
