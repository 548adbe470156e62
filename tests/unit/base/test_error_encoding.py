"""Errors keep their reason and outcome in every encoding."""

import random
from urllib.parse import quote

import pytest
from google.protobuf.message import DecodeError
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status

from regatta.base.error_encoding import (
    as_grpc,
    encode_details,
    native_error,
    received_error,
    status_of,
)
from regatta.base.errors import HANDED_OVER, TOO_BUSY, Code, Outcome, Reason, Unavailable
from regatta_client import error_details
from regatta_client.errors import error_for

FORWARDED = "leader error: rpc error: code = Unavailable desc = "


def test_every_reason_and_outcome_survives_native_code_and_the_wire() -> None:
    for reason in Reason:
        for outcome in Outcome:
            packed = status_of(Unavailable("text", reason=reason, outcome=outcome))
            details = encode_details(native_error(packed, b"text"))
            error = received_error(Code.UNAVAILABLE, "text", details)
            assert (type(error), error.reason, error.outcome) == (Unavailable, reason, outcome)


def test_plain_native_code_has_unknown_outcome() -> None:
    error = native_error(Code.FAILED_PRECONDITION, b"nothing was written")
    assert (error.reason, error.outcome) == ("FAILED_PRECONDITION", "UNKNOWN")


def test_details_of_later_version_are_understood_among_foreign_ones() -> None:
    status = Status(code=14)
    status.details.add().Pack(RetryInfo())
    status.details.add().Pack(ErrorInfo(reason="FOREIGN", domain="proxy"))
    assert error_details.decode(status.SerializeToString()) is None
    status.details.add().Pack(
        ErrorInfo(reason="NEW", domain="regatta", metadata={"outcome": "NEW", "a": ""})
    )
    error = error_for("UNAVAILABLE", TOO_BUSY, "", details=status.SerializeToString())
    assert (error.reason, error.outcome, error.metadata) == ("NEW", "UNKNOWN", {"a": ""})


@pytest.mark.parametrize("character", ["a", "%", "é", "\U0001f600", "\udc80"])
@pytest.mark.parametrize("count", [100, 1190, 100_000])
def test_long_message_and_its_details_fit_into_4_kib(character: str, count: int) -> None:
    text = f"begin{character * count}end"
    message, trailer = as_grpc(Unavailable(text, metadata={"problem": text}))
    assert (message[:5], message[-3:]) == ("begin", "end")
    assert len(quote(message, safe="?", errors="replace")) + len(trailer) < 3700
    status = Status.FromString(error_details.from_trailer(trailer))
    assert status.message.encode() == message.encode(errors="replace")


def test_damaged_details_are_ignored_or_read_as_protobuf_does() -> None:
    chance, compared = random.Random(1), 0
    valid = encode_details(Unavailable(metadata={"key": "value" * 30}), "message")
    for _ in range(5000):
        data = bytearray(valid)
        for _ in range(chance.randint(1, 3)):
            at = chance.randrange(len(data))
            data[at : at + 1] = chance.randbytes(chance.choice([0, 1, 1, 1, 12]))
        assert isinstance(error_details.from_trailer(bytes(data)), bytes)
        if (found := error_details.decode(bytes(data))) is None:
            continue
        try:
            expected = ErrorInfo.FromString(Status.FromString(bytes(data)).details[0].value)
        except DecodeError:  # in a field that is skipped
            continue
        assert found.reason == expected.reason
        compared += 1
    assert compared > 100


@pytest.mark.parametrize(
    ("code", "text", "reason", "outcome"),
    [
        (14, TOO_BUSY, "TOO_MANY_WRITES", "NOT_APPLIED"),
        (14, 2 * FORWARDED + HANDED_OVER, "HANDED_OVER", "NOT_APPLIED"),
        (14, f"{HANDED_OVER}: part of the range was already deleted", "HANDED_OVER", "UNKNOWN"),
        (8, "the disk is full: a part of the range is deleted", "DISK_FULL", "UNKNOWN"),
        (14, "the server is stopping", "NODE_STOPPING", "UNKNOWN"),
        (14, "no node leads the table: nothing was written", "NO_LEADER", "NOT_APPLIED"),
        (14, "no node leads the table: the write may still take effect", "NO_LEADER", "UNKNOWN"),
        (
            4,
            "the write has taken effect at the leader as revision 5",
            "REPLICATION_TIMEOUT",
            "APPLIED",
        ),
        (13, "no memory for the answer: the write has taken effect", "INTERNAL", "APPLIED"),
        (15, "a stored pair is damaged; nothing was changed", "DATA_LOSS", "UNKNOWN"),
        (8, f"{FORWARDED}Received message larger than max", "RESOURCE_EXHAUSTED", "UNKNOWN"),
        (
            14,
            "nothing was written: the switchover is unfinished",
            "SWITCHOVER_UNFINISHED",
            "UNKNOWN",
        ),
        (10, "another switchover or a promotion has come first", "ROLE_CHANGED", "UNKNOWN"),
        (
            9,
            "nothing was changed: table t is not ready: it lags",
            "SUCCESSOR_NOT_READY",
            "NOT_APPLIED",
        ),
        (99, "anything", "INTERNAL", "UNKNOWN"),
    ],
)
def test_text_decides_without_details(code: int, text: str, reason: str, outcome: str) -> None:
    error = received_error(code, text, b"")
    assert (error.reason, error.outcome) == (reason, outcome)
