"""Linearizable reads in a reader process, confirmed by the node: one request for each table.

That request is one of the reads. The node responds once it has applied all writes that any node
had acknowledged when the read arrived. This process reads the same data.
"""

import asyncio
import functools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

from regatta.base import limits
from regatta.base.error_encoding import DETAILS_TRAILER, received_error
from regatta.base.errors import Code, Outcome, Reason, RegattaError, Unavailable
from regatta.base.http2._client import ClientRequest
from regatta.server.api.responses import text_of
from regatta.server.net.client_identity import Peer
from regatta.server.workers.relay import Relay
from regatta.tables.kv._read import SessionRead
from regatta_client.error_details import from_trailer

deadline_check_interval_s = 0.1  # between checks of the deadlines of waiting reads
HEADERS = [
    (b":method", b"POST"),
    (b":scheme", b"http"),
    (b":authority", b"localhost"),
    (b"te", b"trailers"),
    (b"content-type", b"application/grpc"),
]

# Appended to a RangeRequest, these fields clear range_end and keys_only and set linearizable and
# count_only. So the node reads one key, whatever the range was, and returns no value.
COUNT_ONLY = b"\x1a\0\x28\1\x30\0\x38\1"


class Question(NamedTuple):
    """The linearizable read with which the node is asked."""

    path: bytes
    message_for: Callable[[SessionRead], bytes]  # takes one of the reads that wait
    timeout_s: float


SAME_READ = Question(
    b"/regatta.v1.KV/Range", lambda read: read.message + COUNT_ONLY, limits.read_timeout_s
)


class ReadConfirmer:
    """Delays linearizable reads until the node confirms that this process has the newest data."""

    def __init__(self, socket_path: Path, token: str = "", question: Question = SAME_READ) -> None:
        """*socket_path* is the node's socket; *token* authenticates this process there."""
        self._socket_path, self._question = socket_path, question
        self._headers = [
            (b":path", question.path),
            *HEADERS,
            (b"grpc-timeout", b"%dm" % (1000 * question.timeout_s)),
            *([(b"authorization", b"Bearer " + token.encode())] * bool(token)),
        ]
        self._relay: Relay | None = None
        self._new: dict[int, list[SessionRead]] = {}  # of this loop iteration, by group
        self._requests: dict[ClientRequest, list[SessionRead]] = {}
        self._deadline_timer: asyncio.TimerHandle | None = None  # set while reads wait

    def add(self, group: int, read: SessionRead) -> None:
        """Begin *read* once the table of *group* is up to date."""
        if not self._new:
            asyncio.get_running_loop().call_soon(self._ask)
        self._new.setdefault(group, []).append(read)

    def close(self) -> None:
        """Close the connection to the node, which fails the waiting reads."""
        if self._relay is not None:
            self._relay.close()

    def _ask(self) -> None:
        new, self._new = self._new, {}
        if self._relay is None or not self._relay.usable:
            self._relay = Relay(self._socket_path, Peer())
        for reads in new.values():
            request = self._relay.client.ask(self._headers, None)
            request.listener = functools.partial(self._take_response, request)
            self._requests[request] = reads
            message = self._question.message_for(reads[0])
            request.send(b"\0" + len(message).to_bytes(4, "big") + message)
            request.end()
        if self._deadline_timer is None:
            self._check_deadlines_later()

    def _take_response(self, request: ClientRequest) -> None:
        """Begin or fail the reads if the response is complete; called when a part has arrived."""
        request.take()  # drop the count: the reads run here, on data that is at least as new
        if not (request.ended or request.failed):
            return
        error = error_in(request)
        for read in self._requests.pop(request):
            if error is None:
                read.begin()
            else:
                read.fail(error)
        request.drop()

    def _check_deadlines_later(self) -> None:
        loop = asyncio.get_running_loop()
        self._deadline_timer = (
            loop.call_later(deadline_check_interval_s, self._check_deadlines)
            if self._requests
            else None
        )

    def _check_deadlines(self) -> None:
        """Fail reads whose deadlines have passed."""
        for read in self._waiting():
            read.is_wanted  # noqa: B018 - the property fails expired reads
        self._check_deadlines_later()

    def _waiting(self) -> Iterator[SessionRead]:
        for reads in self._requests.values():
            yield from reads


def error_in(request: ClientRequest) -> RegattaError | None:
    """Return the error of a response, or None if the node has confirmed."""
    if request.failed:
        return Unavailable(
            "the node is not responding", reason=Reason.CONNECTION_LOST, outcome=Outcome.NOT_APPLIED
        )
    trailers = dict(request.trailers or request.headers or [])
    code = trailers.get(b"grpc-status", b"")
    if code == b"0" or code == str(Code.NOT_FOUND.value).encode():
        return None  # the table was deleted, and the read will not find it here either
    text = unquote(text_of(trailers.get(b"grpc-message", b"")), errors="replace")
    details = from_trailer(trailers.get(DETAILS_TRAILER, b""))
    return received_error(int(code) if code.isdigit() else Code.INTERNAL, text, details)
