"""The error for an undecodable message names the invalid field."""

import pytest
from google.protobuf.message import DecodeError
from grpc_health.v1.health_pb2 import HealthCheckRequest
from hypothesis import given, settings, strategies as st

from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, TxnRequest
from regatta.server.api import broken_field
from testing.selection import examples

OVERLONG = b"\x80" * 10 + b"\x01"

FAULTS = [
    (PutRequest, b"\x0a\x05t", "table: expected 5 bytes, found 1"),
    (PutRequest, b"\x0a\x01t\x12", "key: truncated"),
    (PutRequest, b"\x1a\xff\xff\xff\xff\x07v", "value: expected 2147483647 bytes, found 1"),
    (PutRequest, b"\x12" + OVERLONG, "key: a varint has more than 10 bytes"),
    (PutRequest, b"\x20\xff", "prev_kv: truncated"),
    (PutRequest, b"\x20" + OVERLONG, "prev_kv: a varint has more than 10 bytes"),
    (RangeRequest, b"\x20" + b"\xff" * 10, "limit: a varint has more than 10 bytes"),
    (RangeRequest, b"\x0a\x01t\x80", "the tag at byte 3: truncated"),
    (PutRequest, OVERLONG, "the tag at byte 0: a varint has more than 10 bytes"),
    (PutRequest, b"\x07", "invalid field number 0"),
    (PutRequest, b"\x02\x00", "invalid field number 0"),
    (PutRequest, b"\x16", "key: invalid wire type 6"),
    (PutRequest, b"\x1f", "value: invalid wire type 7"),
    (PutRequest, b"\x0d\x00", "table: expected 4 bytes, found 1"),
    (PutRequest, b"\xc9\x3e\x00", "field 1001: expected 8 bytes, found 1"),
    (PutRequest, b"\x14", "key: end-group tag without a start-group tag"),
    (PutRequest, b"\x13\x08\x01", "key: unterminated group"),
    (PutRequest, b"\x13\x1c", "key: mismatched end-group tag"),
    (PutRequest, b"\x13\x0b\x0a\x05\x0c\x14", "key.field 1: expected 5 bytes, found 2"),
    (PutRequest, b"\x13" * 200, "key: nested too deeply"),
    (HealthCheckRequest, b"\x0a\x03a\xffb", "service: not UTF-8 at byte 1"),
]  # fmt: skip


@pytest.mark.parametrize(("kind", "data", "fault"), FAULTS, ids=[fault for *_, fault in FAULTS])
def test_error_names_field_and_reason(kind, data, fault):
    with pytest.raises(DecodeError):
        kind.FromString(data)
    assert broken_field.describe(kind, data) == fault


def wrapped(tag: int, inner: bytes) -> bytes:
    return bytes([tag, len(inner)]) + inner


def test_error_has_path_into_nested_and_repeated_messages():
    good = TxnRequest(
        table=b"t",
        compare=[Compare(key=b"k")],
        success=[RequestOp(request_put=RequestOp.Put(key=b"k")), RequestOp()],
    ).SerializeToString()
    bad = good + wrapped(0x1A, wrapped(0x12, b"\x0a\x01k\x12\x09v"))
    assert broken_field.describe(TxnRequest, bad) == (
        "success[2].request_put.value: expected 9 bytes, found 1"
    )
    bad = good + wrapped(0x12, b"\x1a\x01k\x80")
    assert broken_field.describe(TxnRequest, bad) == (
        f"compare[1]: the tag at byte {len(bad) - 1}: truncated"
    )


def test_long_message_is_not_parsed_to_its_end():
    data = b"\x12\x01k" * 1_300_000 + b"\x07"
    assert broken_field.describe(PutRequest, data) == broken_field.UNKNOWN


messages = st.one_of(
    st.binary(max_size=60),
    st.builds(
        lambda message, cut, more: message.SerializeToString()[:cut] + more,
        st.builds(
            TxnRequest,
            table=st.binary(max_size=5),
            compare=st.lists(st.builds(Compare, key=st.binary(max_size=5)), max_size=3),
            success=st.lists(
                st.builds(RequestOp.Put, key=st.binary(max_size=5)).map(
                    lambda put: RequestOp(request_put=put)
                ),
                max_size=3,
            ),
        ),
        st.integers(0, 60),
        st.binary(max_size=4),
    ),
)


@pytest.mark.long
@settings(max_examples=examples(1000))
@given(messages)
def test_reason_is_found_exactly_when_protobuf_rejects_message(data):
    described = broken_field.describe(TxnRequest, data)
    try:
        TxnRequest.FromString(data)
    except DecodeError:
        # This parser accepts tags longer than five bytes, which no encoder writes.
        assert described != broken_field.UNKNOWN or b"\x80\x80" in data
    else:
        assert described == broken_field.UNKNOWN
