"""The client's exceptions, with one class for each gRPC status code that a node returns."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from regatta_client._calls import Call

OLDEST = re.compile("no longer known, the oldest is ([0-9]+)")  # matches the node's message
AVAILABLE = re.compile("the oldest available revision is ([0-9]+)")


class RegattaError(Exception):
    """Base class of all errors that a node returns. str() is a single line."""

    code = "UNKNOWN"  # the name of the gRPC status code
    _is_unsent = False  # the request is known not to have reached a node
    _is_by_proxy = False  # a proxy has lost the node's response, and may have other nodes

    def __init__(self, text: str, address: str = "", remedy: str = "") -> None:
        super().__init__(text)
        self.text = text  # the node's message
        self.address = address  # of the node that received the request
        self.remedy = remedy  # what to do, if known

    def __str__(self) -> str:
        asked = f" ({self.code} from {self.address})" if self.address else ""
        return f"{self.text}{asked}{'. ' if self.remedy else ''}{self.remedy}"


class Cancelled(RegattaError):
    """The call was cancelled before its response arrived."""

    code = "CANCELLED"


class InvalidArgument(RegattaError):
    """The request is invalid, regardless of the stored data."""

    code = "INVALID_ARGUMENT"


class DeadlineExceeded(RegattaError):
    """The call timed out; a write may still take effect."""

    code = "DEADLINE_EXCEEDED"


class NotFound(RegattaError):
    """The table does not exist."""

    code = "NOT_FOUND"


class KeyNotFound(NotFound, KeyError):
    """The key in `table[key]` does not exist."""


class PermissionDenied(RegattaError):
    """The caller is authenticated, but lacks the required permission."""

    code = "PERMISSION_DENIED"


class ResourceExhausted(RegattaError):
    """The request or its response is too large, or the node's disk or memory is nearly full."""

    code = "RESOURCE_EXHAUSTED"


class FailedPrecondition(RegattaError):
    """The request cannot be run in the current state, or a key or a value is too long."""

    code = "FAILED_PRECONDITION"


class Aborted(RegattaError):
    """The request conflicted with another change: read the current state before retrying."""

    code = "ABORTED"


class OutOfRange(RegattaError):
    """A revision is in the future or is no longer known, or a watch's table was replaced.

    With `state=True` a watch continues with the table's current keys instead.
    """

    code = "OUT_OF_RANGE"

    @property
    def oldest(self) -> int | None:
        """The oldest revision that a watch can start from; None if the table was replaced."""
        found = OLDEST.search(self.text) or AVAILABLE.search(self.text)
        return int(found[1]) if found else None


class Compacted(OutOfRange):
    """No node that responded has the requested revision or time in its history any more."""

    @property
    def oldest_revision(self) -> int:
        """The oldest revision that one of these nodes can read; 0 if the error does not say."""
        return self.oldest or 0


class Unimplemented(RegattaError):
    """The node has no such method, or only the leader cluster has it."""

    code = "UNIMPLEMENTED"


class Internal(RegattaError):
    """An internal error of the node. See its log."""

    code = "INTERNAL"


class Unavailable(RegattaError):
    """The node is busy or stopping, or its response was lost on the way.

    For a write, the text says whether it may still take effect.
    """

    code = "UNAVAILABLE"


class RevisionMissing(Unavailable):
    """The node lacks a revision that the client has written, and did not get it in time."""


class NoConnection(Unavailable):
    """The node is unreachable, so nothing was written."""

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy}"


class NotAccepted(NoConnection):
    """The server closed a connection before it accepted the call, as proxies routinely do."""


class NoRoute(Unimplemented, Unavailable):
    """A proxy has no route for the call. This may be transient, as while Traefik starts."""


class DataLoss(RegattaError):
    """Stored data is damaged; the node's log names the table."""

    code = "DATA_LOSS"


class Unauthenticated(RegattaError):
    """The call has no token or certificate that the node accepts."""

    code = "UNAUTHENTICATED"


BY_CODE = {
    kind.code: kind
    for kind in (
        *(Cancelled, InvalidArgument, DeadlineExceeded, NotFound, PermissionDenied),
        *(ResourceExhausted, FailedPrecondition, Aborted, OutOfRange, Unimplemented, Internal),
        *(Unavailable, DataLoss, Unauthenticated),
    )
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

# The prefix of a node's message if it lacks a revision.
HAS_REVISION = "this node has revision "

# Part of the message with which a follower cluster refuses to create or delete a table.
AT_FOLLOWER = "not implemented for follower"

# The prefixes of gRPC's messages for calls that were not sent because there was no connection.
NOT_RESOLVED = ("errors resolving", "DNS resolution failed")
NOT_SENT = ("failed to connect to all addresses", *NOT_RESOLVED)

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
# The texts of a node that state the outcome of a write.
OUTCOME = f"taken? effect|{NOT_WRITTEN}|^system is too busy try again later$"
# The codes after which a write may take effect, unless the text says otherwise.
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
    return error_for(failure.code().name, failure.details(), address, proxy)


def error_of_call(call: "Call", address: str) -> RegattaError:
    """Return the error of a failed call on a link."""
    if call.is_refused:  # so even a write is safe to retry
        text = f"no connection to {address}: the request was not accepted"
        return NotAccepted(text, address, "Is the node stopping?")
    reason = call.reason
    if b"%" in reason:
        from urllib.parse import unquote_to_bytes  # rarely needed, and slow to load

        reason = unquote_to_bytes(reason)
    code = CODES[call.code] if call.code < len(CODES) else RegattaError.code
    return error_for(code, reason.decode(errors="replace"), address)


def error_for(code: str, text: str | None, address: str, proxy: str = "") -> RegattaError:
    """Return the error for the name of a status code and its message."""
    text = text or "no reason was given"
    if error := transport_error(code, text, address):
        return error
    if code == "OUT_OF_RANGE" and "has been compacted" in text:
        return Compacted(text, address)
    if code == "UNIMPLEMENTED" and text.endswith(AT_FOLLOWER):  # later nodes add the remedy
        return Unimplemented(text, address, "Create and delete tables on the leader cluster.")
    if code != "UNAVAILABLE":
        return BY_CODE.get(code, RegattaError)(text, address)
    if text.startswith(HAS_REVISION):
        return RevisionMissing(text, address)
    if not text.startswith(NOT_SENT):
        return Unavailable(text, address)
    if REFUSED not in text:
        return no_connection(text, address, proxy)
    return Unauthenticated(
        "the node rejected the client certificate, or requires one",
        address,
        "Set `cert` and `key` to the files that `regatta cert client` created.",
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
    if text.startswith(BROKEN) and (
        code in ("UNAVAILABLE", "UNKNOWN", "INTERNAL") or "GOAWAY" in text
    ):
        return Unavailable("the connection was lost before the response arrived", address)
    return None


def http_error(status: int, address: str) -> RegattaError:
    """Return the error for an HTTP response that is not a gRPC response."""
    if not 300 <= status < 500 or status in TIMED_OUT_STATUSES:
        return lost_response(f"a proxy got no response from a node (HTTP {status})", address)
    kind, problem, remedy = REDIRECT if status < 400 else REJECTIONS.get(status, NO_GRPC)
    return unsent(kind(f"{problem} (HTTP {status})", address, remedy))


def lost_response(text: str, address: str) -> Unavailable:
    """Return the error for a call that a proxy has abandoned."""
    error = Unavailable(text, address)
    error._is_by_proxy = True
    return error


def unsent(error: RegattaError) -> RegattaError:
    """Mark an error to show that its request never reached a node, and return it."""
    error._is_unsent = True
    return error


def with_outcome(error: RegattaError) -> RegattaError:
    """Make the text of a write's error say whether it may still take effect; return the error.

    A proxy can return any gRPC status, so a text without an outcome leaves the write in doubt.
    """
    if isinstance(error, NoConnection | RevisionMissing) or re.search(OUTCOME, error.text):
        return error
    if error._is_unsent:
        error.text = f"{error.text}: {NOT_WRITTEN}"
    elif error.code in DOUBTFUL:
        error.text = f"{error.text}: {IN_DOUBT}"
    return error


def no_connection(text: str, address: str, proxy: str) -> NoConnection:
    """Return the error for *text*, gRPC's reason for having no connection."""
    for part, reason, remedy in REASONS:
        if part not in text:
            continue
        if proxy and reason in BY_PROXY:
            place = f"{address} through the proxy set in {proxy}"
            remedy = f"Set no_proxy={address.split('/')[2].rpartition(':')[0]} to bypass it."
            return NoConnection(f"no connection to {place}: {reason}", address, remedy)
        return NoConnection(f"no connection to {address}: {reason}", address, remedy)
    return NoConnection(f"no connection to {address}: {text}", address, "Is the node reachable?")
