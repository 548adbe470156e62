"""Transactions that stay bytes, held to the protobuf package and to the rules in Python."""

from random import Random

import pytest

from regatta.base.errors import InvalidArgument
from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import TxnRequest
from regatta.tables.kv._txn_request import TxnBytes
from tests.fuzz import txns
from tests.unit.tables.kv.large_txns import (
    MOST_FIELDS,
    UNKNOWN_FIELDS,
    most_operations,
    too_many_operations,
    with_fields,
)

COMPARE = Compare(key=b"k")
PUT = RequestOp(request_put=RequestOp.Put(key=b"k"))


@pytest.mark.parametrize("first", range(0, 2000, 500))
def test_bytes_are_read_as_protobuf_reads_them(first: int) -> None:
    for number in range(first, first + 500):
        txns.check(Random(number))


@pytest.mark.parametrize(
    ("request_", "field"),
    [
        (TxnRequest(compare=[COMPARE] * 3), "compare"),
        (TxnRequest(compare=[COMPARE], success=[PUT] * 2), "success"),
        (TxnRequest(compare=[COMPARE], success=[PUT], failure=[PUT]), "failure"),
    ],
)
def test_too_many_operations_are_refused_by_field_and_flag(
    request_: TxnRequest, field: str
) -> None:
    encoded = request_.SerializeToString()
    assert TxnBytes(encoded, 3).command(0)
    with pytest.raises(InvalidArgument) as refusal:
        TxnBytes(encoded, 2)
    assert str(refusal.value) == (
        f"{field}: the transaction has more comparisons and operations than --txn.max-operations "
        "allows, which is 2"
    )


def test_what_is_malformed_is_counted_first() -> None:
    with pytest.raises(InvalidArgument):
        TxnBytes(b"\x1a\x01\xff" * 3, 2)
    with pytest.raises(ValueError, match="malformed"):
        TxnBytes(b"\x1a\x01\xff" * 3, 3)


def test_what_is_in_an_unknown_group_is_no_operation() -> None:
    one = TxnRequest(table=b"t", success=[RequestOp()]).SerializeToString()
    inside = b"\x1a\x00" * 3  # looks like three of them
    TxnBytes(b"\x7b" + inside + b"\x7c" + one, 1)
    with pytest.raises(InvalidArgument, match="success: "):
        TxnBytes(one + inside, 1)


def test_many_are_refused_at_once_and_as_many_as_may_be_are_quick() -> None:
    """bench/latency/test_cpu_requests.py bounds the time."""
    body = most_operations()
    request = TxnBytes(body)
    request.check()
    assert len(request.command(0)) > len(body)
    assert request.answer_bytes_max == 0
    with pytest.raises(InvalidArgument):
        TxnBytes(too_many_operations())


@pytest.mark.parametrize("unknown", UNKNOWN_FIELDS)
def test_fields_that_mean_nothing_are_counted(unknown: bytes) -> None:
    """Each takes a few nanoseconds, whenever the request is looked through."""
    for body in with_fields(unknown * 100):
        assert TxnBytes(body).command(0)
    for body in with_fields(unknown * MOST_FIELDS):
        with pytest.raises(InvalidArgument, match="too many fields"):
            TxnBytes(body)
