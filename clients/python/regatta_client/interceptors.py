"""Keeps calls cancellable if a tracer, such as OpenTelemetry, intercepts gRPC's channels.

A tracer replaces the functions that open channels. Its interceptors stay in place here, but they
hide the library's call. gRPC has no public way to get below them, so this uses private members.
"""

import atexit
from collections.abc import Callable, Iterator
from contextlib import suppress
from contextvars import ContextVar, copy_context
from functools import partial
from typing import Any, Self


class Handle:
    """The library's call, which an interceptor may start as late as the first read."""

    call: Any = None
    is_cancelled = False


_handle: ContextVar[Handle] = ContextVar("handle")
# The garbage collector would end their generators in the wrong context.
_open: set["InterceptedStream"] = set()


class InterceptedStream:
    """A blocking call with a stream of responses, for which an interceptor may return a generator.

    A generator cannot be interrupted. It also keeps its span current between two reads, and must
    end in the context in which it began, so it gets a context of its own.
    """

    def __init__(self, method: Callable[..., Iterator[bytes]], request: bytes, **options: Any):
        """Call *method*, which belongs to a channel for which `expose_streams` returned True."""
        self.handle, self._context = Handle(), copy_context()
        self._context.run(_handle.set, self.handle)
        self._responses = self._context.run(method, request, **options)
        self._read: Callable[[], bytes] = partial(self._context.run, self._responses.__next__)
        _open.add(self)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        try:
            return self._read()
        except BaseException:
            _open.discard(self)
            raise

    def cancel(self) -> None:
        """Cancel the call, from any thread."""
        self.handle.is_cancelled = True
        if self.handle.call is not None:
            self.handle.call.cancel()

    def end(self) -> None:
        """Let the interceptors end their spans. Further reads bypass them."""
        _open.discard(self)
        if self.handle.call is not None:
            self._read = partial(next, self.handle.call)
        if close := getattr(self._responses, "close", None):
            with suppress(RuntimeError, ValueError):  # at exit, a thread may still be reading
                self._context.run(close)


@atexit.register
def _end_all() -> None:
    for stream in list(_open):
        if stream.handle.call is not None:
            stream.end()


class InnerChannel:
    """Stands between the last interceptor and the library's blocking channel."""

    def __init__(self, channel: Any) -> None:
        self._own = channel

    def __getattr__(self, name: str) -> Any:
        return getattr(self._own, name)

    def unary_stream(self, *arguments: Any, **options: Any) -> Callable[..., Any]:
        """Return a method that passes each call to its InterceptedStream."""
        return partial(start_stream, self._own.unary_stream(*arguments, **options))


def start_stream(method: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
    """Start a call of the library, and store it in the current handle."""
    handle = _handle.get(Handle())
    handle.call = call = method(*arguments, **options)
    if handle.is_cancelled:
        call.cancel()
    return call


def expose_streams(channel: Any) -> bool:
    """Return whether a blocking channel is intercepted; if so, prepare it for InterceptedStream."""
    import grpc  # loaded already, since there is a channel

    last = None
    while isinstance(getattr(channel, "_channel", None), grpc.Channel):
        last, channel = channel, channel._channel
    if last is not None:
        last._channel = InnerChannel(channel)
    return last is not None


class Canceller:
    """Cancels an asyncio call if its caller is cancelled while an interceptor awaits the status."""

    async def intercept_unary_unary(self, proceed: Any, details: Any, request: Any) -> Any:
        """Start a call and wait for its end, in the task that runs the interceptors."""
        import asyncio  # the blocking client does not load it

        call = await proceed(details, request)
        try:
            await call.code()
        except asyncio.CancelledError:
            # A tracer ends its span only if it sees a status. The caller gets CancelledError from
            # the cancelled call.
            call.cancel()
            if not call.cancelled():
                raise
        return call

    intercept_stream_unary = intercept_unary_unary


def pass_cancellations(channel: Any) -> None:
    """Put a Canceller after the interceptors of an asyncio channel, if it has any."""
    for name in ("_unary_unary_interceptors", "_stream_unary_interceptors"):
        if interceptors := getattr(channel, name, None):
            interceptors.append(Canceller())
