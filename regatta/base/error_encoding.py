"""Encodes errors for gRPC, REST, other nodes and native code, and decodes them again."""

import json
from functools import lru_cache

from regatta.base import limits
from regatta.base.errors import Code, Outcome, Reason, RegattaError, error_of
from regatta_client import error_details, released_texts
from regatta_client.error_details import Details

DETAILS_TRAILER = error_details.TRAILER.encode()
OMISSION = " [...] "
UNESCAPED = bytes(range(0x20, 0x7F)).replace(b"%", b"")  # in grpc-message

# The numbers in a packed status; see ext/regatta/base/wire/_status.pxd. They are never stored or
# sent. Reason 0 is the general one of the code.
REASONS = (None, *Reason)
REASON_NUMBERS: dict[str | None, int] = {reason: number for number, reason in enumerate(REASONS)}
OUTCOMES = (Outcome.UNKNOWN, Outcome.NOT_APPLIED, Outcome.APPLIED)


def as_json(error: RegattaError) -> bytes:
    """Return the body of an error response over REST."""
    body = {"error": str(error), "code": int(error.code), "message": str(error)}
    body |= {"reason": error.reason, "outcome": error.outcome}
    if error.metadata:
        body["metadata"] = dict(error.metadata)
    return json.dumps(body, separators=(",", ":")).encode()


def as_grpc(error: RegattaError) -> tuple[str, bytes]:
    """Return the message of a gRPC error, and the value of its DETAILS_TRAILER."""
    message = _shortened(str(error), limits.grpc_message_bytes_max)
    return message, error_details.to_trailer(encode_details(error, message))


def encode_details(error: RegattaError, message: str = "") -> bytes:
    """Return the details of an error as a google.rpc.Status. Other nodes need no *message*."""
    metadata = {
        key: _shortened(value, limits.error_metadata_bytes_max)
        for key, value in error.metadata.items()
    }
    return error_details.encode(error.code, message, Details(error.reason, error.outcome, metadata))


def received_error(code: int, text: str, details: bytes) -> RegattaError:
    """Return the error that another process has sent. Versions up to 0.8 send no *details*."""
    found = error_details.decode(details)
    found = found or released_texts.details_of(error_of(code, text).code.name, text)
    return error_of(code, text, *found)


def _shortened(text: str, bytes_max: int) -> str:
    """Omit the middle of a text that is too long when it is percent-encoded."""
    kept, short = bytes_max // 2, text
    while _escaped_size(short) > bytes_max:
        kept = kept * 7 // 8
        short = text[:kept] + OMISSION + text[-kept:]
    return short


def _escaped_size(text: str) -> int:
    encoded = text.encode(errors="replace")
    return len(encoded) + 2 * len(encoded.translate(None, UNESCAPED))


# Native code passes an error as a packed status and a text.


def pack_status(code: Code, reason: str | None = None, outcome: Outcome = Outcome.UNKNOWN) -> int:
    """Return a code, a reason and an outcome as one number."""
    return code | REASON_NUMBERS.get(reason, 0) << 8 | OUTCOMES.index(outcome) << 16


def rejection(code: Code, reason: Reason | None = None) -> int:
    """Return the packed status of a request or command that has no effect."""
    return pack_status(code, reason, Outcome.NOT_APPLIED)


def status_of(error: RegattaError) -> int:
    """Return the packed status of an error."""
    return pack_status(error.code, error.reason, error.outcome)


def native_error(status: int, text: bytes) -> RegattaError:
    """Return the error for a packed status and its text."""
    code, reason, outcome = status.to_bytes(3, "little")
    return error_of(code, text.decode(errors="replace"), REASONS[reason], OUTCOMES[outcome])


# An overloaded node sends the same few errors very often.
@lru_cache(maxsize=64)
def native_grpc(status: int, text: bytes) -> tuple[bytes, bytes]:
    """Return `as_grpc` of a native error."""
    message, details = as_grpc(native_error(status, text))
    return message.encode(), details


@lru_cache(maxsize=64)
def native_json(status: int, text: bytes) -> bytes:
    """Return `as_json` of a native error."""
    return as_json(native_error(status, text))
