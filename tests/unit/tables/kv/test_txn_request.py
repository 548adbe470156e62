"""TxnBytes, compared with the protobuf library and with the validation rules in Python."""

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
@pytest.mark.quick_cases(1)
def test_bytes_are_decoded_as_protobuf_decodes_them(first: int) -> None:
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
def test_too_many_operations_error_names_field_and_flag(request_: TxnRequest, field: str) -> None:
    encoded = request_.SerializeToString()
    assert TxnBytes(encoded, 3).command(0)
    with pytest.raises(InvalidArgument) as refusal:
        TxnBytes(encoded, 2)
    assert str(refusal.value) == (
        f"{field}: the transaction has more comparisons and operations than --txn.max-operations "
        "allows (2)"
    )


def test_operations_are_counted_before_decoding() -> None:
    with pytest.raises(InvalidArgument):
        TxnBytes(b"\x1a\x01\xff" * 3, 2)
    with pytest.raises(ValueError, match="malformed"):
        TxnBytes(b"\x1a\x01\xff" * 3, 3)


def test_fields_in_unknown_group_are_not_operations() -> None:
    one = TxnRequest(table=b"t", success=[RequestOp()]).SerializeToString()
    inside = b"\x1a\x00" * 3  # looks like three operations
    TxnBytes(b"\x7b" + inside + b"\x7c" + one, 1)
    with pytest.raises(InvalidArgument, match="success: "):
        TxnBytes(one + inside, 1)


def test_maximum_operations_are_accepted_and_more_are_rejected() -> None:
    """bench/latency/test_cpu_requests.py limits the time that this takes."""
    body = most_operations()
    request = TxnBytes(body)
    request.check()
    assert len(request.command(0)) > len(body)
    assert request.response_bytes_max == 0
    with pytest.raises(InvalidArgument):
        TxnBytes(too_many_operations())


@pytest.mark.parametrize("unknown", UNKNOWN_FIELDS)
def test_unknown_fields_count_towards_field_limit(unknown: bytes) -> None:
    """Each field costs a few nanoseconds every time the request is scanned."""
    for body in with_fields(unknown * 100):
        assert TxnBytes(body).command(0)
    for body in with_fields(unknown * MOST_FIELDS):
        with pytest.raises(InvalidArgument, match="too many unknown or duplicate fields"):
            TxnBytes(body)
