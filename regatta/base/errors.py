"""Every error that clients can receive, with its gRPC code, HTTP status, reason and outcome.

Modules raise a RegattaError; `regatta.server.api` turns it into a response.
"""

from collections.abc import Mapping
from enum import IntEnum
from typing import Self

from regatta.base import limits
from regatta.base.start_error import StartError as StartError
from regatta_client.reasons import Outcome as Outcome, Reason as Reason

# Error texts used by more than one module. Released clients compare some of them.
TABLE_NOT_FOUND = "table not found"
NO_TTLS = (
    "some members run an older version without TTLs, increments and revision conditions, or have "
    "never run: start or upgrade them first"
)
NO_FOLLOWING = "some members run a version without follower clusters, or have never run"
NO_TABLE_META = (
    "some members run a version that lacks this command, or have never run: start or upgrade all "
    "nodes, then retry"
)
NO_HISTORY = (
    "some members run a version without history, or have never run: start or upgrade all nodes, "
    "then retry"
)
NO_FEATURE = (
    "some members run a version without this feature, or have never run: start or upgrade all "
    "nodes, then retry"
)
KEY_IS_RESERVED = "key has the prefix that is reserved for leases: use another key"
HANDED_OVER = "a switchover has moved the writes to another cluster: nothing was written, so retry"
NO_SWITCHOVERS = "some members run a version without this feature, or have never run: upgrade them"
NO_KEY_SPACES = (
    "some members run a version without etcd's API, or have never run: start or upgrade all nodes, "
    "then retry"
)
ETCD_RESPONSE_TOO_LARGE = (
    "the response to the transaction exceeds 16 MiB, and nothing was changed: read large ranges "
    "outside of it, and delete them without prev_kv"
)
TABLE_READ_ONLY = "table is read-only"
TOO_BUSY = "system is too busy try again later"
DEADLINE_PASSED = "context deadline exceeded"
DEADLINE_PASSED_IN_WRITE = f"{DEADLINE_PASSED}: the write may still take effect"


class Code(IntEnum):
    """gRPC status codes."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


HTTP_STATUS = {
    Code.OK: 200,
    Code.CANCELLED: 408,
    Code.UNKNOWN: 500,
    Code.INVALID_ARGUMENT: 400,
    Code.DEADLINE_EXCEEDED: 504,
    Code.NOT_FOUND: 404,
    Code.ALREADY_EXISTS: 409,
    Code.PERMISSION_DENIED: 403,
    Code.RESOURCE_EXHAUSTED: 429,
    Code.FAILED_PRECONDITION: 400,
    Code.ABORTED: 409,
    Code.OUT_OF_RANGE: 400,
    Code.UNIMPLEMENTED: 501,
    Code.INTERNAL: 500,
    Code.UNAVAILABLE: 503,
    Code.DATA_LOSS: 500,
    Code.UNAUTHENTICATED: 401,
}


class RegattaError(Exception):
    """Base class of all errors that are sent to clients; str() is the response's message.

    The outcome is that of the step that has failed. The response also accounts for the earlier
    steps of its request; see `regatta.base.effects`.
    """

    code = Code.UNKNOWN
    reason: str = Reason.UNKNOWN  # a Reason, unless a later version has sent it
    outcome = Outcome.UNKNOWN

    def __init__(
        self,
        text: str = "",
        *,
        reason: str | None = None,
        outcome: Outcome | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Override the class's *reason* and *outcome*. *metadata* has facts for programs."""
        super().__init__(text)
        self.reason, self.outcome = reason or self.reason, outcome or self.outcome
        self.metadata = metadata or {}

    def replace(
        self, text: str | None = None, *, reason: str | None = None, outcome: Outcome | None = None
    ) -> Self:
        """Return a copy with the given changes. Several requests may share the original."""
        copy = type(self).__new__(type(self), str(self) if text is None else text)
        vars(copy).update(vars(self), reason=reason or self.reason, outcome=outcome or self.outcome)
        return copy

    @property
    def http_status(self) -> int:
        """Return the HTTP status that corresponds to the gRPC code."""
        return HTTP_STATUS[self.code]


class InvalidArgument(RegattaError):
    """The request is invalid, regardless of the state of the database."""

    code = Code.INVALID_ARGUMENT
    reason = Reason.INVALID_ARGUMENT
    outcome = Outcome.NOT_APPLIED


class DeadlineExceeded(RegattaError):
    """The request timed out; a write may still take effect."""

    code = Code.DEADLINE_EXCEEDED
    reason = Reason.DEADLINE_EXCEEDED


class NotFound(RegattaError):
    """The table or key that the request names does not exist."""

    code = Code.NOT_FOUND
    reason = Reason.NOT_FOUND
    outcome = Outcome.NOT_APPLIED


class ResourceExhausted(RegattaError):
    """A limit was exceeded, or there is not enough memory or disk space."""

    code = Code.RESOURCE_EXHAUSTED
    reason = Reason.RESOURCE_EXHAUSTED
    outcome = Outcome.NOT_APPLIED


class Unauthenticated(RegattaError):
    """The request has missing or invalid credentials."""

    code = Code.UNAUTHENTICATED
    reason = Reason.UNAUTHENTICATED
    outcome = Outcome.NOT_APPLIED


class PermissionDenied(RegattaError):
    """The caller is authenticated, but not authorized to make this request."""

    code = Code.PERMISSION_DENIED
    reason = Reason.PERMISSION_DENIED
    outcome = Outcome.NOT_APPLIED


class FailedPrecondition(RegattaError):
    """The request cannot be executed in the database's current state."""

    code = Code.FAILED_PRECONDITION
    reason = Reason.FAILED_PRECONDITION
    outcome = Outcome.NOT_APPLIED


class Aborted(RegattaError):
    """A concurrent write came first: read the data again before retrying."""

    code = Code.ABORTED
    reason = Reason.ABORTED
    outcome = Outcome.NOT_APPLIED


class OutOfRange(RegattaError):
    """The requested changes are no longer available."""

    code = Code.OUT_OF_RANGE
    reason = Reason.OUT_OF_RANGE
    outcome = Outcome.NOT_APPLIED


class Unimplemented(RegattaError):
    """No such service, method or encoding."""

    code = Code.UNIMPLEMENTED
    reason = Reason.UNIMPLEMENTED
    outcome = Outcome.NOT_APPLIED


class Internal(RegattaError):
    """A bug or fault in the node, not in the request."""

    code = Code.INTERNAL
    reason = Reason.INTERNAL


class Unavailable(RegattaError):
    """Temporary failure; the outcome says whether a write may still take effect."""

    code = Code.UNAVAILABLE
    reason = Reason.UNAVAILABLE


class DataLoss(RegattaError):
    """Stored bytes are damaged."""

    code = Code.DATA_LOSS
    reason = Reason.DATA_LOSS


KINDS = {int(kind.code): kind for kind in RegattaError.__subclasses__()}

# Errors for plain HTTP requests that are rejected before routing, by HTTP status.
HTTP_FAULTS = {
    400: InvalidArgument("invalid HTTP request"),
    408: DeadlineExceeded(
        "timed out reading the request", reason=Reason.CLIENT_TOO_SLOW, outcome=Outcome.NOT_APPLIED
    ),
    413: ResourceExhausted(
        f"the request body exceeds {limits.rest_body_bytes_max // limits.MIB} MiB",
        reason=Reason.REQUEST_TOO_LARGE,
    ),
    417: InvalidArgument("invalid Expect header: only 100-continue is supported"),
    431: ResourceExhausted(
        f"the request headers exceed {limits.header_list_bytes_max // limits.KIB} KiB",
        reason=Reason.REQUEST_TOO_LARGE,
    ),
}


def too_long(field: str, size: int) -> FailedPrecondition:
    """Return the error for a key, range_end or value whose *size* in bytes exceeds the limit."""
    kind = "value" if field == "value" else "key"
    bytes_max = limits.value_bytes_max if kind == "value" else limits.key_bytes_max
    return FailedPrecondition(
        f"{kind} length exceeded max allowed value: {field} has {size} bytes, at most {bytes_max}",
        reason=Reason.VALUE_TOO_LONG if kind == "value" else Reason.KEY_TOO_LONG,
    )


def table_not_found(name: str = "") -> NotFound:
    """Return the error for a missing table. Only a request for several tables gives its *name*."""
    text, metadata = (
        (f"{TABLE_NOT_FOUND}: {name}", {"table": name}) if name else (TABLE_NOT_FOUND, {})
    )
    return NotFound(text, reason=Reason.TABLE_NOT_FOUND, metadata=metadata)


def table_read_only() -> InvalidArgument:
    """Return the error for a write to a table that Kafka fills."""
    return InvalidArgument(TABLE_READ_ONLY, reason=Reason.TABLE_READ_ONLY)


def not_a_follower() -> FailedPrecondition:
    """Return the error for a request that only a follower cluster serves."""
    text = "this cluster follows no other: connect to a follower"
    return FailedPrecondition(text, reason=Reason.NOT_A_FOLLOWER)


def no_followed_table() -> FailedPrecondition:
    """Return the error for a request about all followed tables, if there is none."""
    text = "this cluster has no followed table: connect to a follower"
    return FailedPrecondition(text, reason=Reason.NOT_A_FOLLOWER)


def handed_over() -> Unavailable:
    """Return the error for a write that must be routed again after a switchover."""
    return Unavailable(HANDED_OVER, reason=Reason.HANDED_OVER, outcome=Outcome.NOT_APPLIED)


def error_of(
    code: int,
    text: str,
    reason: str | None = None,
    outcome: Outcome = Outcome.UNKNOWN,
    metadata: Mapping[str, str] | None = None,
) -> RegattaError:
    """Return an error with the gRPC code *code*, or an Internal if no class has that code."""
    return KINDS.get(code, Internal)(text, reason=reason, outcome=outcome, metadata=metadata)
