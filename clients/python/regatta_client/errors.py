"""What can go wrong, as one class for each gRPC code that a node answers with."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from regatta_client._calls import Call

OLDEST = re.compile("no longer known, the oldest is ([0-9]+)")  # as a node writes it


class RegattaError(Exception):
    """Base of all errors that a node answers with; str() is one line."""

    code = "UNKNOWN"  # as gRPC calls it
    _is_unsent = False  # the request is known not to have reached a node
    _is_by_proxy = False  # a proxy has lost the node's response, and may have other nodes

    def __init__(self, text: str, address: str = "", remedy: str = "") -> None:
        super().__init__(text)
        self.text = text  # as the node says it
        self.address = address  # that was asked
        self.remedy = remedy  # what to do, where that is known

    def __str__(self) -> str:
        asked = f" ({self.code} from {self.address})" if self.address else ""
        return f"{self.text}{asked}{'. ' if self.remedy else ''}{self.remedy}"


class Cancelled(RegattaError):
    """The call was ended before it was answered."""

    code = "CANCELLED"


class InvalidArgument(RegattaError):
    """The request is wrong, whatever the tables hold."""

    code = "INVALID_ARGUMENT"


class DeadlineExceeded(RegattaError):
    """The call took longer than its time limit; a write may still take effect."""

    code = "DEADLINE_EXCEEDED"


class NotFound(RegattaError):
    """There is no such table."""

    code = "NOT_FOUND"


class KeyNotFound(NotFound, KeyError):
    """`table[key]` was asked for a key that the table doesn't have."""


class PermissionDenied(RegattaError):
    """The node knows the caller, who has no right to this."""

    code = "PERMISSION_DENIED"


class ResourceExhausted(RegattaError):
    """The request or its answer is too large, or the node's disk or memory is nearly full."""

    code = "RESOURCE_EXHAUSTED"


class FailedPrecondition(RegattaError):
    """The request can't be done as things are; a key or a value is too long, for one."""

    code = "FAILED_PRECONDITION"


class Aborted(RegattaError):
    """Something else came first: look again before trying anew."""

    code = "ABORTED"


class OutOfRange(RegattaError):
    """The changes that a watch was to begin with are no longer known, or the table is another one.

    With `state=True` a watch goes on with the pairs that the table has now.
    """

    code = "OUT_OF_RANGE"

    @property
    def oldest(self) -> int | None:
        """The oldest revision that a watch can begin with, after a gap; None for another table."""
        found = OLDEST.search(self.text)
        return int(found[1]) if found else None


class Unimplemented(RegattaError):
    """The node has no such method."""

    code = "UNIMPLEMENTED"


class Internal(RegattaError):
    """A fault of the node, which its log explains."""

    code = "INTERNAL"


class Unavailable(RegattaError):
    """The node is busy or stopping, or its response was lost on the way.

    For a write, the text says whether it may still take effect.
    """

    code = "UNAVAILABLE"


class RevisionMissing(Unavailable):
    """The node lacks a revision that the client has written, and did not get it in time."""


class NoConnection(Unavailable):
    """The node can't be reached, so that nothing was written."""

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy}"


class NotAccepted(NoConnection):
    """The server closed a connection before it accepted the call, as proxies routinely do."""


class NoRoute(Unimplemented, Unavailable):
    """A proxy has no route for the call. That may pass: Traefik has none while it starts."""


class DataLoss(RegattaError):
    """Stored data is damaged; the node's log names the table."""

    code = "DATA_LOSS"


class Unauthenticated(RegattaError):
    """The call brings no token or certificate that the node knows."""

    code = "UNAUTHENTICATED"


BY_CODE = {
    kind.code: kind
    for kind in (
        *(Cancelled, InvalidArgument, DeadlineExceeded, NotFound, PermissionDenied),
        *(ResourceExhausted, FailedPrecondition, Aborted, OutOfRange, Unimplemented, Internal),
        *(Unavailable, DataLoss, Unauthenticated),
    )
}

# The names of gRPC's codes, in the order of their numbers.
CODES = (
    *("OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND"),
    *("ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION"),
    *("ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"),
    "UNAUTHENTICATED",
)

UNREADABLE = "the answer can't be decoded: is it a node of Regatta that has sent it?"
OUT_OF_TIME = "Deadline Exceeded"  # as gRPC says it; a node says more
CLOSED = "the client was closed"

# The beginning of a node's text if it lacks a revision.
HAS_REVISION = "this node has revision "

# The beginnings of gRPC's texts for calls that were not sent for lack of a connection.
NOT_RESOLVED = ("errors resolving", "DNS resolution failed")
NOT_SENT = ("failed to connect to all addresses", *NOT_RESOLVED)

# The beginnings of its texts for connections that ended before the answer came.
BROKEN = ("Stream removed", "Socket closed", "recvmsg:", "sendmsg:", "keepalive")

# The beginnings of the texts that both transports make up if no gRPC status arrives. Their codes
# say nothing: a node that dies is INTERNAL behind nginx, and UNKNOWN or CANCELLED behind HAProxy.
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
        "a proxy has rejected the request as invalid",
        "Does it require a client certificate, or is the token too long for it? See its log.",
    ),
    401: (Unauthenticated, "a proxy requires other credentials", "Check the `token`."),
    403: (
        PermissionDenied,
        "a proxy has denied access",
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

SILENT = ("it doesn't answer", "Is the address right, and does a firewall let you pass?")

NOBODY_LISTENS = "nobody listens there"
NO_ADDRESS = "the host has no address"
PROXY_REFUSES = "the proxy refuses the call"
OTHER_NAMES = "its certificate is for other names"
NO_HTTP2 = ("it doesn't offer HTTP/2", "Is this the port for clients? A proxy must enable HTTP/2.")

# A part of gRPC's text, its meaning, and the remedy.
REASONS = (
    ("Connection refused", NOBODY_LISTENS, "Is the node running, and is this its port?"),
    ("No such file", "there is no such socket", "Is the node running, and is this its socket?"),
    ("timed out", *SILENT),
    ("Endpoint closing", *SILENT),
    ("Permission denied", "the socket is not for you", "Its user and group may connect."),
    ("lookup", NO_ADDRESS, "Is its name right?"),
    ("HTTP proxy returned", PROXY_REFUSES, ""),
    ("is not in peer cert", OTHER_NAMES, "Call it by one of them."),
    ("Hostname Verification", OTHER_NAMES, "Call it by one of them."),
    (
        "certificate has expired",
        "its certificate has expired",
        "It needs a new one; gRPC takes no other, also if it is told to trust any.",
    ),
    (
        "certificate is not yet valid",
        "its certificate is not yet valid",
        "Are the clocks right, there and here?",
    ),
    (
        "CERTIFICATE_VERIFY_FAILED",
        "its certificate is not trusted",
        "`ca` names the file of who has signed it; of a node in development, hack/server.crt.",
    ),
    (
        "Failed to create security handshaker",
        "a file for TLS is damaged, or is for something else",
        "Do `cert` and `key` belong together, and does `ca` hold a certificate?",
    ),
    ("WRONG_VERSION_NUMBER", "it speaks no TLS there", "Does its address begin with http://?"),
    (
        "Expected SETTINGS",
        "it speaks no plain gRPC there",
        "Does its address begin with https://? A proxy must enable HTTP/2.",
    ),
    ("NO_APPLICATION_PROTOCOL", *NO_HTTP2),
    ("ALPN", *NO_HTTP2),
)
# What a proxy may be the cause of, if there is one on the way.
BY_PROXY = (NOBODY_LISTENS, NO_ADDRESS, PROXY_REFUSES, SILENT[0])
REFUSED = "Unwrap failed"  # TLS was ended by the node, which had the client's certificate by then


@contextmanager
def about(table: str) -> Iterator[None]:
    """Have errors say which table they are about, where a call is about several."""
    try:
        yield
    except RegattaError as error:
        error.text = f"{table}: {error.text}"
        raise


def error_of(failure: Any, address: str, proxy: str = "") -> RegattaError:
    """Return what a failed call is, which is a grpc.RpcError.

    *proxy* is the variable that names a proxy on the way to the node.
    """
    return error_for(failure.code().name, failure.details(), address, proxy)


def error_of_call(call: "Call", address: str) -> RegattaError:
    """Return the same for a call on a link."""
    if call.is_refused:  # so that a write may be sent again
        text = f"no connection to {address}: it has not taken the call"
        return NotAccepted(text, address, "Is the node stopping?")
    reason = call.reason
    if b"%" in reason:
        from urllib.parse import unquote_to_bytes  # rarely needed, and slow to load

        reason = unquote_to_bytes(reason)
    code = CODES[call.code] if call.code < len(CODES) else RegattaError.code
    return error_for(code, reason.decode(errors="replace"), address)


def error_for(code: str, text: str | None, address: str, proxy: str = "") -> RegattaError:
    """Return the same for the name of a code, and the text that came with it."""
    text = text or "no reason was given"
    if error := transport_error(code, text, address):
        return error
    if code != "UNAVAILABLE":
        return BY_CODE.get(code, RegattaError)(text, address)
    if text.startswith(HAS_REVISION):
        return RevisionMissing(text, address)
    if not text.startswith(NOT_SENT):
        return Unavailable(text, address)
    if REFUSED not in text:
        return no_connection(text, address, proxy)
    return Unauthenticated(
        "the node has refused the client's certificate, or asks for one",
        address,
        "`cert` and `key` name the files that `regatta cert client` has made.",
    )


def transport_error(code: str, text: str, address: str) -> RegattaError | None:
    """Return the error for a call that ended without a gRPC status, or None if it had one."""
    if reset := re.match(RESET, text):
        if code == "DEADLINE_EXCEEDED":
            return DeadlineExceeded(OUT_OF_TIME, address)
        # Even REFUSED_STREAM proves nothing: HAProxy sends it for requests that it has forwarded.
        return lost_response(f"the call was reset on the way (HTTP/2 error {reset[1]})", address)
    if text.startswith(NO_TRAILERS):
        return lost_response("the response ended without a gRPC status", address)
    if status := re.match(HTTP_STATUS, text):
        return http_error(int(status[1]), address)
    if text.startswith(BROKEN) and (
        code in ("UNAVAILABLE", "UNKNOWN", "INTERNAL") or "GOAWAY" in text
    ):
        return Unavailable("the connection broke before the answer came", address)
    return None


def http_error(status: int, address: str) -> RegattaError:
    """Return the error for an HTTP response that is not one of gRPC."""
    if not 300 <= status < 500 or status in TIMED_OUT_STATUSES:
        return lost_response(f"a proxy got no response from a node (HTTP {status})", address)
    kind, problem, remedy = REDIRECT if status < 400 else REJECTIONS.get(status, NO_GRPC)
    return unsent(kind(f"{problem} (HTTP {status})", address, remedy))


def lost_response(text: str, address: str) -> Unavailable:
    """Return the error for a call that a proxy has given up."""
    error = Unavailable(text, address)
    error._is_by_proxy = True
    return error


def unsent(error: RegattaError) -> RegattaError:
    """Mark an error as one of a request that has not reached a node, and return it."""
    error._is_unsent = True
    return error


def with_outcome(error: RegattaError) -> RegattaError:
    """Make the text of a write's error say whether it may still take effect; return the error.

    A proxy can make up any gRPC status, so a text that does not say it leaves the write in doubt.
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
            place = f"{address} through the proxy that {proxy} names"
            remedy = f"no_proxy={address.split('/')[2].rpartition(':')[0]} goes past it."
            return NoConnection(f"no connection to {place}: {reason}", address, remedy)
        return NoConnection(f"no connection to {address}: {reason}", address, remedy)
    return NoConnection(f"no connection to {address}: {text}", address, "Can it be reached?")
