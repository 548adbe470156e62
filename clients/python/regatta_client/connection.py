"""A gRPC channel to a node, with detection of dead connections."""

import math
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from google.protobuf.message import Message

from regatta_client import clock
from regatta_client.errors import CLOSED, NOT_RESOLVED, NOT_SENT, OUT_OF_TIME, Cancelled
from regatta_client.interceptors import InterceptedStream, expose_streams, pass_cancellations
from regatta_client.settings import connect_timeout_s, silent_s_max


class Connection:
    """A gRPC channel.

    A proxy or a firewall may silently drop a connection. gRPC takes a minute to notice.
    """

    def __init__(self, channel: Any, loop: Any, *, is_only: bool) -> None:
        """*loop* is the only event loop that may use the channel, or None in the blocking client.

        *is_only* says that the client has no other address.
        """
        self.channel = channel
        self.loop = loop
        self.is_green = False  # it was opened for the threads of gevent or eventlet
        self.is_lost = False  # further calls need a new channel
        self.is_closed = False  # by the client's close()
        self._methods: dict[str, Any] = {}
        self._is_intercepted = loop is None and expose_streams(channel)
        if loop is not None:
            pass_cancellations(channel)
        self._opened_s = clock.monotonic()
        # After a failed lookup, a channel keeps the old addresses of a name for up to two minutes.
        # A new channel makes calls wait while it connects, which is worse if other nodes can serve.
        self._stale_texts = NOT_SENT if is_only else NOT_RESOLVED
        self._asked_s = math.inf  # when the first call since the last response began

    def __del__(self) -> None:
        loop, channel = self.loop, self.channel
        if self.is_lost and loop is not None:  # a blocking channel closes itself
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(lambda: loop.create_task(channel.close()))

    def method(self, kind: str, path: str, response_type: type[Message] | None) -> Any:
        """Return a callable for an RPC; *kind* is gRPC's name for its type, like "unary_unary".

        If the response type *response_type* is None, the callable takes and returns encoded
        messages.
        """
        self.note_request()
        method = self._methods.get(path)
        if method is None:
            codec = (
                (lambda message: message.SerializeToString(), response_type.FromString)
                if response_type
                else ()
            )
            with self.closable():
                method = getattr(self.channel, kind)(path, *codec)
            if self._is_intercepted and kind == "unary_stream":
                method = partial(InterceptedStream, method)
            self._methods[path] = method
        return method

    def note_request(self) -> None:
        """Record that a response is expected."""
        self._asked_s = min(self._asked_s, clock.monotonic())

    def note_response(self) -> None:
        """Record that a response has arrived."""
        self._asked_s = math.inf

    def note_failure(self, failure: BaseException) -> None:
        """Record why a call ended: with a gRPC error, or because its caller gave up."""
        details = getattr(failure, "details", None)  # only gRPC errors have it
        text, now_s = OUT_OF_TIME if details is None else details() or "", clock.monotonic()
        if text == OUT_OF_TIME:
            self.is_lost |= now_s - self._asked_s >= silent_s_max
            return
        self.note_response()
        if text.startswith(self._stale_texts):
            self.is_lost |= now_s - self._opened_s >= connect_timeout_s

    @contextmanager
    def closable(self) -> Iterator[None]:
        """Raise Cancelled if this block fails because the client has closed the channel."""
        try:
            yield
        except BaseException as error:
            self._check_closed(error)
            raise

    @contextmanager
    def waiting(self) -> Iterator[None]:
        """Record the outcome of the call in this block."""
        try:
            yield
            self.note_response()
        except BaseException as error:
            self.note_failure(error)
            self._check_closed(error)
            raise

    def _check_closed(self, error: BaseException) -> None:
        if not self.is_closed:
            return
        # A closed channel raises ValueError or UsageError, on which a tracer may fail in its turn.
        is_refusal = isinstance(error, Exception) and not hasattr(error, "details")
        if is_refusal or (self.loop is not None and is_foreign_cancellation(error)):
            raise Cancelled(CLOSED) from None


def is_foreign_cancellation(error: BaseException) -> bool:
    """Return whether gRPC has raised CancelledError for a call, but its task is not cancelled."""
    import asyncio  # the blocking client does not load it

    task = asyncio.current_task()
    return isinstance(error, asyncio.CancelledError) and task is not None and not task.cancelling()
