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
    """The node is busy or stopping. Of a write, the text says whether it may still take effect."""

    code = "UNAVAILABLE"


class RevisionMissing(Unavailable):
    """The node lacks a revision that the client has written, and did not get it in time."""


class NoConnection(Unavailable):
    """The node can't be reached, so that nothing was written."""

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy}"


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
NOT_SENT = ("failed to connect to all addresses", "errors resolving", "DNS resolution failed")

# The beginnings of its texts for connections that ended before the answer came.
BROKEN = ("Stream removed", "Socket closed", "recvmsg:", "sendmsg:", "keepalive")

SILENT = ("it doesn't answer", "Is the address right, and does a firewall let you pass?")

NOBODY_LISTENS = "nobody listens there"
NO_ADDRESS = "the host has no address"
PROXY_REFUSES = "the proxy refuses the call"
OTHER_NAMES = "its certificate is for other names"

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
    ("Expected SETTINGS", "it speaks no plain gRPC there", "Does its address begin with https://?"),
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
    if call.is_refused:  # so that a write may go to another node
        text = f"no connection to {address}: it has not taken the call"
        return NoConnection(text, address, "Is the node stopping?")
    reason = call.reason
    if b"%" in reason:
        from urllib.parse import unquote_to_bytes  # rarely needed, and slow to load

        reason = unquote_to_bytes(reason)
    code = CODES[call.code] if call.code < len(CODES) else RegattaError.code
    return error_for(code, reason.decode(errors="replace"), address)


def error_for(code: str, text: str | None, address: str, proxy: str = "") -> RegattaError:
    """Return the same for the name of a code, and the text that came with it."""
    text = text or "no reason was given"
    if code != "UNAVAILABLE":
        return BY_CODE.get(code, RegattaError)(text, address)
    if text.startswith(BROKEN):
        text = "the connection broke before the answer came: a write may still take effect"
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
