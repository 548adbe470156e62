"""Encodes and decodes gRPC's standard error details: a google.rpc.Status with an ErrorInfo.

Generated messages would register the same names as the package googleapis-common-protos, which
the application may import, too.
"""

import binascii
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from regatta_client.reasons import Outcome, Reason

TRAILER = "grpc-status-details-bin"
DOMAIN = b"regatta"
ERROR_INFO = b"type.googleapis.com/google.rpc.ErrorInfo"
OUTCOME_KEY = "outcome"

# Protobuf's wire types, and the sizes of the two that are fixed.
VARINT, SIZED = 0, 2
FIXED_BYTES = {1: 8, 5: 4}
varint_bytes_max = 10


class Details(NamedTuple):
    """The part of an error that programs act on."""

    reason: str  # a Reason, unless a later version has sent it
    outcome: Outcome
    metadata: Mapping[str, str]


def encode(code: int, message: str, details: Details) -> bytes:
    """Return a google.rpc.Status. Clients require the code and the message of their call in it."""
    info = _field(1, details.reason.encode()) + _field(2, DOMAIN)
    for key, value in {OUTCOME_KEY: details.outcome, **details.metadata}.items():
        info += _field(3, _field(1, key.encode()) + _field(2, value.encode(errors="replace")))
    head = _varint(1 << 3 | VARINT) + _varint(code) + _field(2, message.encode(errors="replace"))
    return head + _field(3, _field(1, ERROR_INFO) + _field(2, info))


def decode(status: bytes) -> Details | None:
    """Return Regatta's details in a google.rpc.Status; None if it has none, or is malformed."""
    try:
        for detail in _values(status, 3):
            info = _value(detail, 2)
            if _value(detail, 1) == ERROR_INFO and _value(info, 2) == DOMAIN and _value(info, 1):
                return _details_of(info)
    except ValueError:
        pass
    return None


def to_trailer(status: bytes) -> bytes:
    """Return a status as the value of an HTTP/2 header."""
    return binascii.b2a_base64(status, newline=False).rstrip(b"=")


def from_trailer(value: bytes) -> bytes:
    """Return the status in the value of an HTTP/2 header, or nothing if it is malformed."""
    try:
        return binascii.a2b_base64(value + b"==")  # the padding is optional
    except ValueError:
        return b""


def _details_of(info: bytes) -> Details:
    reason = _value(info, 1).decode()
    metadata = {_value(entry, 1).decode(): _value(entry, 2).decode() for entry in _values(info, 3)}
    outcome = Outcome.__members__.get(metadata.pop(OUTCOME_KEY, ""), Outcome.UNKNOWN)
    return Details(Reason.__members__.get(reason, reason), outcome, metadata)


def _field(number: int, value: bytes) -> bytes:
    return _varint(number << 3 | SIZED) + _varint(len(value)) + value


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _value(message: bytes, number: int) -> bytes:
    """Return a singular field, whose last occurrence counts."""
    return [b"", *_values(message, number)][-1]


def _values(message: bytes, number: int) -> Iterator[bytes]:
    """Yield the occurrences of a string or message field. Raises ValueError."""
    offset = 0
    while offset < len(message):
        tag, offset = _read_varint(message, offset)
        kind, size = tag & 7, 0
        if kind == SIZED:
            size, offset = _read_varint(message, offset)
        elif kind == VARINT:
            _, offset = _read_varint(message, offset)
        elif not (size := FIXED_BYTES.get(kind, 0)):
            raise ValueError("unknown wire type")
        offset += size
        if offset > len(message):
            raise ValueError("truncated field")
        if tag == number << 3 | SIZED:
            yield message[offset - size : offset]


def _read_varint(message: bytes, offset: int) -> tuple[int, int]:
    """Return the number at *offset*, and the offset after it."""
    number = 0
    for index, byte in enumerate(message[offset : offset + varint_bytes_max]):
        number |= (byte & 127) << 7 * index
        if byte < 128:
            return number, offset + index + 1
    raise ValueError("malformed number")
