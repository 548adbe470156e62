"""The CPU time that large and malformed requests can cost the event loop."""

import time
import timeit

import pytest

from regatta.base.errors import InvalidArgument
from regatta.pb.regatta_pb2 import PutRequest
from regatta.server.api import broken_field
from regatta.tables.kv._txn_request import TxnBytes
from tests.unit.tables.kv.large_txns import (
    MOST_FIELDS,
    UNKNOWN_FIELDS,
    most_operations,
    too_many_operations,
    with_fields,
)


def test_txn_with_maximum_operations_is_validated_quickly() -> None:
    """The bound is a tenth of what protobuf objects would take."""
    allowed, refused = most_operations(), too_many_operations()
    begun_s = time.thread_time()
    request = TxnBytes(allowed)
    request.check()
    assert len(request.command(0)) > len(allowed)
    assert request.response_bytes_max == 0
    with pytest.raises(InvalidArgument):
        TxnBytes(refused)
    assert time.thread_time() - begun_s < 0.02


@pytest.mark.parametrize("unknown", UNKNOWN_FIELDS)
def test_too_many_unknown_fields_are_rejected_quickly(unknown: bytes) -> None:
    """The limit applies at every level of nesting."""
    for body in with_fields(unknown * MOST_FIELDS):
        begun_s = time.thread_time()
        with pytest.raises(InvalidArgument, match="too many unknown or duplicate fields"):
            TxnBytes(body)
        assert time.thread_time() - begun_s < 0.02


def test_search_for_invalid_field_ends_quickly() -> None:
    """Only the beginning of a long message is searched."""
    data = b"\x12\x01k" * 1_300_000 + b"\x07"
    timer = timeit.Timer(lambda: broken_field.describe(PutRequest, data), timer=time.process_time)
    assert min(timer.repeat(repeat=5, number=1)) < 0.1
