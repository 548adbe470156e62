"""The client's exceptions, with one class for each gRPC status code that a node returns."""

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from regatta_client.reasons import Outcome, Reason

if TYPE_CHECKING:
    from regatta_client._calls import Call


class RegattaError(Exception):
    """Base class of all errors that a node returns. str() is a single line."""

    code = "UNKNOWN"  # the name of the gRPC status code
    reason: str = Reason.UNKNOWN  # a Reason, unless a later server has sent it
    outcome = Outcome.UNKNOWN  # of a write
    _is_unsent = False  # the request is known not to have reached a node
    _is_by_proxy = False  # a proxy has lost the node's response, and may have other nodes

    def __init__(
        self,
        text: str,
        address: str = "",
        remedy: str = "",
        *,
        reason: str | None = None,
        outcome: Outcome | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(text)
        self.reason, self.outcome = reason or self.reason, outcome or self.outcome
        self.metadata = dict(metadata or {})  # further facts, which depend on the reason
        self.text = text  # the node's message
        self.address = address  # of the node that received the request
        self.remedy = remedy  # what to do, if known

    def __str__(self) -> str:
        asked = f" ({self.code} from {self.address})" if self.address else ""
        return f"{self.text}{asked}{'. ' if self.remedy else ''}{self.remedy}"


class Cancelled(RegattaError):
    """The call was cancelled before its response arrived."""

    code = "CANCELLED"
    reason = Reason.CANCELLED


class InvalidArgument(RegattaError):
    """The request is invalid, regardless of the stored data."""

    code = "INVALID_ARGUMENT"
    reason = Reason.INVALID_ARGUMENT


class DeadlineExceeded(RegattaError):
    """The call timed out; a write may still take effect."""

    code = "DEADLINE_EXCEEDED"
    reason = Reason.DEADLINE_EXCEEDED


class NotFound(RegattaError):
    """The table does not exist."""

    code = "NOT_FOUND"
    reason = Reason.NOT_FOUND


class KeyNotFound(NotFound, KeyError):
    """The key in `table[key]` does not exist."""

    reason = Reason.KEY_NOT_FOUND
    outcome = Outcome.NOT_APPLIED


class PermissionDenied(RegattaError):
    """The caller is authenticated, but lacks the required permission."""

    code = "PERMISSION_DENIED"
    reason = Reason.PERMISSION_DENIED


class ResourceExhausted(RegattaError):
    """The request or its response is too large, or the node's disk or memory is nearly full."""

    code = "RESOURCE_EXHAUSTED"
    reason = Reason.RESOURCE_EXHAUSTED


class FailedPrecondition(RegattaError):
    """The request cannot be run in the current state, or a key or a value is too long."""

    code = "FAILED_PRECONDITION"
    reason = Reason.FAILED_PRECONDITION


class Aborted(RegattaError):
    """The request conflicted with another change: read the current state before retrying."""

    code = "ABORTED"
    reason = Reason.ABORTED


class OutOfRange(RegattaError):
    """A revision is in the future or is no longer known, or a watch's table was replaced.

    With `state=True` a watch continues with the table's current keys instead.
    """

    code = "OUT_OF_RANGE"
    reason = Reason.OUT_OF_RANGE

    @property
    def oldest(self) -> int | None:
        """The oldest revision that a watch can start from; None if the table was replaced."""
        oldest = self.metadata.get("oldest_revision", "")
        return int(oldest) if oldest.isdecimal() else None


class Compacted(OutOfRange):
    """No node that responded has the requested revision or time in its history any more."""

    reason = Reason.REVISION_COMPACTED

    @property
    def oldest_revision(self) -> int:
        """The oldest revision that one of these nodes can read; 0 if the error does not say."""
        return self.oldest or 0


class Unimplemented(RegattaError):
    """The node has no such method, or only the leader cluster has it."""

    code = "UNIMPLEMENTED"
    reason = Reason.UNIMPLEMENTED


class Internal(RegattaError):
    """An internal error of the node. See its log."""

    code = "INTERNAL"
    reason = Reason.INTERNAL


class Unavailable(RegattaError):
    """The node is busy or stopping, or its response was lost on the way.

    For a write, `outcome` says whether it may still take effect.
    """

    code = "UNAVAILABLE"
    reason = Reason.UNAVAILABLE


class RevisionMissing(Unavailable):
    """The node lacks a revision that the client has written, and did not get it in time."""

    reason = Reason.REVISION_MISSING


class NoConnection(Unavailable):
    """The node is unreachable, so nothing was written."""

    reason = Reason.NO_CONNECTION
    outcome = Outcome.NOT_APPLIED

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy}"


class NotAccepted(NoConnection):
    """The server closed a connection before it accepted the call, as proxies routinely do."""


class NoRoute(Unimplemented, Unavailable):
    """A proxy has no route for the call. This may be transient, as while Traefik starts."""


class DataLoss(RegattaError):
    """Stored data is damaged; the node's log names the table."""

    code = "DATA_LOSS"
    reason = Reason.DATA_LOSS


class Unauthenticated(RegattaError):
    """The call has no token or certificate that the node accepts."""

    code = "UNAUTHENTICATED"
    reason = Reason.UNAUTHENTICATED


class EmptyArgument(ValueError):
    """An argument must not be empty."""


BY_CODE = {
    kind.code: kind
    for kind in (
        *(Cancelled, InvalidArgument, DeadlineExceeded, NotFound, PermissionDenied),
        *(ResourceExhausted, FailedPrecondition, Aborted, OutOfRange, Unimplemented, Internal),
        *(Unavailable, DataLoss, Unauthenticated),
    )
}
BY_REASON: dict[tuple[str, str], type[RegattaError]] = {
    (kind.code, kind.reason): kind for kind in (Compacted, RevisionMissing)
}

# The names of the gRPC status codes, indexed by number.
CODES = (
    *("OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND"),
    *("ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION"),
    *("ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"),
    "UNAUTHENTICATED",
)

UNREADABLE = "cannot decode the response: is the server a Regatta node?"
OUT_OF_TIME = "Deadline Exceeded"  # gRPC's text; a node's text is more detailed
CLOSED = "the client was closed"

# Part of the message with which both transports reject a response.
TOO_LARGE = "Received message larger than max"

# The prefixes of gRPC's messages for calls that were not sent because there was no connection.
NOT_RESOLVED = ("errors resolving", "DNS resolution failed")
NOT_SENT = ("failed to connect to all addresses", *NOT_RESOLVED)

# The prefix of gRPC's message for a call above the last stream of a GOAWAY, which gRPC resends only
# once. If an accepted call fails after a GOAWAY, the message begins with the cause of that failure.
NOT_ACCEPTED = "Stream removed (GOAWAY received; Error code: 0;"

# The prefixes of gRPC's messages for connections that ended before the response arrived.
BROKEN = ("Stream removed", "Socket closed", "recvmsg:", "sendmsg:", "keepalive")

# The prefixes of the messages that both transports generate if no gRPC status arrives. Their codes
# mean nothing: a node that dies is INTERNAL behind nginx, and UNKNOWN or CANCELLED behind HAProxy.
RESET = r"(?:Stream removed.*)?Received RST_STREAM with error code ([0-9]+)"
HTTP_STATUS = r"(?:Stream removed.*)?Received http2 header with status: (-?[0-9]+)"
NO_TRAILERS = (
    "No status received",
    "Stream removed (Data frame with END_STREAM",
    "Received http2 header with status: 200",
)

IN_DOUBT, NOT_WRITTEN = "a write may still take effect", "nothing was written"
# The codes that do not tell a reader the outcome of a write.
DOUBTFUL = ("CANCELLED", "UNKNOWN", "DEADLINE_EXCEEDED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS")

# The HTTP statuses with which a proxy rejects a request: the class, the problem, and the remedy.
REJECTIONS: dict[int, tuple[type[RegattaError], str, str]] = {
    400: (
        Internal,
        "a proxy rejected the request as invalid",
        "Does it require a client certificate, or is the token too long for it? See its log.",
    ),
    401: (Unauthenticated, "a proxy requires other credentials", "Check the `token`."),
    403: (
        PermissionDenied,
        "a proxy denied access",
        "Check its rules, and that it uses HTTP/2 to the nodes (grpc_pass in nginx).",
    ),
    404: (
        NoRoute,
        "the server has no route for the call",
        "Is this a node, or a proxy that passes this host and all paths to nodes over HTTP/2?",
    ),
    413: (
        ResourceExhausted,
        "the request is too large for a proxy",
        "Raise its size limit (client_max_body_size in nginx), or send less at once.",
    ),
    421: (
        RegattaError,
        "a proxy does not serve this host name",
        "Use a name from its configuration in the address.",
    ),
    429: (Unavailable, "a proxy limits the rate of requests", "Retry later, or raise its limit."),
    431: (
        ResourceExhausted,
        "the request's headers are too large for a proxy",
        "Raise its size limit for headers, or use a shorter token.",
    ),
}
REDIRECT = (
    RegattaError,
    "the server redirects the call, and gRPC follows no redirects",
    "Use the final address, which probably begins with https://.",
)
NO_GRPC = (
    RegattaError,
    "the server does not accept gRPC",
    "Is this a node, or a proxy that uses HTTP/2 to the nodes (grpc_pass in nginx)?",
)
TIMED_OUT_STATUSES = (408, 499)  # a proxy may have forwarded the request

SILENT = ("connection timed out", "Check the address, and that no firewall blocks it.")

NOBODY_LISTENS = "connection refused"
NO_ADDRESS = "cannot resolve the host name"
PROXY_REFUSES = "the proxy rejected the connection"
OTHER_NAMES = "its certificate does not match the host name"
NO_HTTP2 = ("it does not support HTTP/2", "Is this the API port? A proxy must enable HTTP/2.")

# A part of gRPC's text, its meaning, and the remedy.
REASONS = (
    ("Connection refused", NOBODY_LISTENS, "Is the node running, and is this its port?"),
    ("No such file", "the socket does not exist", "Is the node running, and is this its socket?"),
    ("timed out", *SILENT),
    ("Endpoint closing", *SILENT),
    ("Permission denied", "permission denied", "Only the socket's user and group may connect."),
    ("lookup", NO_ADDRESS, "Check the host name."),
    ("HTTP proxy returned", PROXY_REFUSES, ""),
    ("is not in peer cert", OTHER_NAMES, "Use a name that the certificate lists."),
    ("Hostname Verification", OTHER_NAMES, "Use a name that the certificate lists."),
    (
        "certificate has expired",
        "its certificate has expired",
        "Renew it: gRPC rejects an expired certificate even in insecure mode.",
    ),
    (
        "certificate is not yet valid",
        "its certificate is not yet valid",
        "Check the clocks of the node and of this machine.",
    ),
    (
        "CERTIFICATE_VERIFY_FAILED",
        "its certificate is not trusted",
        "Set `ca` to the CA certificate that signed it; for a development node, hack/server.crt.",
    ),
    (
        "Failed to create security handshaker",
        "a TLS file is damaged or of the wrong kind",
        "Do `cert` and `key` belong together, and does `ca` hold a certificate?",
    ),
    ("WRONG_VERSION_NUMBER", "the port does not use TLS", "Try http:// in the address."),
    (
        "Expected SETTINGS",
        "the port does not serve plaintext gRPC",
        "Try https:// in the address. A proxy must enable HTTP/2.",
    ),
    ("NO_APPLICATION_PROTOCOL", *NO_HTTP2),
    ("ALPN", *NO_HTTP2),
)
# Failures that a forward proxy may have caused, if one is in use.
BY_PROXY = (NOBODY_LISTENS, NO_ADDRESS, PROXY_REFUSES, SILENT[0])
REFUSED = "Unwrap failed"  # the node ended the TLS session after the client's certificate was sent


@contextmanager
def about(table: str) -> Iterator[None]:
    """Prefix errors with the table name, for operations on several tables."""
    try:
        yield
    except RegattaError as error:
        error.text = f"{table}: {error.text}"
        raise


def error_of(failure: Any, address: str, proxy: str = "") -> RegattaError:
    """Convert a grpc.RpcError.

    *proxy* is the environment variable that configures a forward proxy for the node, if any.
    """
    from regatta_client.error_details import TRAILER  # rarely needed

    details = next(
        (value for key, value in failure.trailing_metadata() or () if key == TRAILER), b""
    )
    return error_for(failure.code().name, failure.details(), address, proxy, details)


def error_of_call(call: "Call", address: str) -> RegattaError:
    """Return the error of a failed call on a link."""
    from regatta_client.error_details import from_trailer  # rarely needed

    if call.is_refused:  # so even a write is safe to retry
        return not_accepted(address)
    reason = call.reason
    if b"%" in reason:
        from urllib.parse import unquote_to_bytes  # rarely needed, and slow to load

        reason = unquote_to_bytes(reason)
    code = CODES[call.code] if call.code < len(CODES) else RegattaError.code
    details = from_trailer(call.details or b"")
    return error_for(code, reason.decode(errors="replace"), address, details=details)


def error_for(
    code: str, text: str | None, address: str, proxy: str = "", details: bytes = b""
) -> RegattaError:
    """Return the error for the name of a status code, its message and its google.rpc.Status."""
    from regatta_client import error_details, released_texts  # rarely needed

    text, found = text or "no reason was given", error_details.decode(details)
    if found is None:
        if error := transport_error(code, text, address) or dial_error(code, text, address, proxy):
            return error
        found = released_texts.details_of(code, text)
    kind = BY_REASON.get((code, found.reason), BY_CODE.get(code, RegattaError))
    error = kind(text, address, reason=found.reason, outcome=found.outcome, metadata=found.metadata)
    if kind is Unimplemented and found.reason == Reason.NOT_LEADER_CLUSTER:
        error.remedy = "Create and delete tables on the leader cluster."
    return error


def not_accepted(address: str) -> NotAccepted:
    """Return the error for a call that the server has refused without processing it."""
    text = f"no connection to {address}: the request was not accepted"
    return NotAccepted(text, address, "Is the node stopping?")


def dial_error(code: str, text: str, address: str, proxy: str) -> RegattaError | None:
    """Return the error for a call that gRPC has not sent, or None if it may have sent it."""
    if code != "UNAVAILABLE" or not text.startswith(NOT_SENT):
        return None
    if REFUSED not in text:
        return no_connection(text, address, proxy)
    return Unauthenticated(
        "the node rejected the client certificate, or requires one",
        address,
        "Set `cert` and `key` to the files that `regatta cert client NAME` created.",
        outcome=Outcome.NOT_APPLIED,
    )


def transport_error(code: str, text: str, address: str) -> RegattaError | None:
    """Return the error for a call that ended without a gRPC status, or None if it had one."""
    if reset := re.match(RESET, text):
        if code == "DEADLINE_EXCEEDED":
            return DeadlineExceeded(OUT_OF_TIME, address)
        # Even REFUSED_STREAM proves nothing: HAProxy sends it for requests that it has forwarded.
        return lost_response(f"the call was reset in transit (HTTP/2 error {reset[1]})", address)
    if text.startswith(NO_TRAILERS):
        return lost_response("the response ended without a gRPC status", address)
    if status := re.match(HTTP_STATUS, text):
        return http_error(int(status[1]), address)
    if text.startswith(NOT_ACCEPTED):
        return not_accepted(address)
    if text.startswith(BROKEN) and (
        code in ("UNAVAILABLE", "UNKNOWN", "INTERNAL") or "GOAWAY" in text
    ):
        problem = "the connection was lost"
        return Unavailable(
            f"{problem} before the response arrived",
            address,
            reason=Reason.CONNECTION_LOST,
            metadata={"problem": problem},
        )
    if code == "RESOURCE_EXHAUSTED" and TOO_LARGE in text:
        return ResourceExhausted(text, address, reason=Reason.RESPONSE_TOO_LARGE)
    return None


def http_error(status: int, address: str) -> RegattaError:
    """Return the error for an HTTP response that is not a gRPC response."""
    if not 300 <= status < 500 or status in TIMED_OUT_STATUSES:
        return lost_response(f"a proxy got no response from a node (HTTP {status})", address)
    kind, problem, remedy = REDIRECT if status < 400 else REJECTIONS.get(status, NO_GRPC)
    return unsent(kind(f"{problem} (HTTP {status})", address, remedy, reason=Reason.PROXY_REJECTED))


def lost_response(text: str, address: str) -> Unavailable:
    """Return the error for a call that a proxy has abandoned."""
    error = Unavailable(text, address, reason=Reason.CONNECTION_LOST)
    error._is_by_proxy = True
    return error


def unsent(error: RegattaError) -> RegattaError:
    """Mark an error to show that its request never reached a node, and return it."""
    error._is_unsent, error.outcome = True, Outcome.NOT_APPLIED
    return error


def with_outcome(error: RegattaError) -> RegattaError:
    """Make the text of a write's error say whether it may still take effect; return the error."""
    from regatta_client.released_texts import states_outcome  # rarely needed

    if isinstance(error, NoConnection | RevisionMissing) or states_outcome(error.text):
        return error
    if error._is_unsent or error.code in DOUBTFUL:
        error.metadata.setdefault("problem", error.text)
        error.text += f": {NOT_WRITTEN if error.outcome is Outcome.NOT_APPLIED else IN_DOUBT}"
    return error


def after_other_writes(error: RegattaError) -> None:
    """Change the outcome of an error to that of a call whose earlier writes may have an effect."""
    if error.outcome is Outcome.NOT_APPLIED:
        error.outcome = Outcome.UNKNOWN


def no_connection(text: str, address: str, proxy: str) -> NoConnection:
    """Return the error for *text*, gRPC's reason for having no connection."""
    for part, reason, remedy in REASONS:
        if part not in text:
            continue
        if proxy and reason in BY_PROXY:
            place = f"{address} through the proxy set in {proxy}"
            remedy = f"Set no_proxy={address.split('/')[2].rpartition(':')[0]} to bypass it."
            return NoConnection(f"no connection to {place}: {reason}", address, remedy)
        return unreachable(address, reason, remedy)
    return unreachable(address, text, "Is the node reachable?")


def unreachable(address: str, cause: str, remedy: str) -> NoConnection:
    """Return the error for an address to which no connection could be opened."""
    return NoConnection(
        f"no connection to {address}: {cause}",
        address,
        remedy,
        reason=Reason.HOST_NAME_MISMATCH if cause is OTHER_NAMES else None,
        metadata={"cause": cause},
    )
