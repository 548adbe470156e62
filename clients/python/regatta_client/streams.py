"""Streaming calls for threads, with a timeout on each read."""

import atexit
import math
import sys
from collections import deque
from collections.abc import Callable
from contextvars import copy_context
from threading import get_ident, main_thread
from typing import Any, Protocol

from regatta_client import clock, forks
from regatta_client.connection import Connection
from regatta_client.errors import Cancelled, RegattaError, Unavailable
from regatta_client.green import (
    GreenWakeup,
    grpc_yields,
    start_grpc_reader,
    system_lock,
    uses_gevent,
)
from regatta_client.interceptors import InterceptedStream
from regatta_client.interrupts import SystemMutex, Wakeup, take_first
from regatta_client.reasons import Reason
from regatta_client.time_limit import time_limit

read_ahead = 4  # messages
exit_s_max = 1.0  # how long to wait for reader threads at exit
stop_s_max = 1.0  # for a closed stream's threads, which the garbage collector may be blocking
_running: set["GrpcStream | GrpcResponses"] = set()
_is_exiting = False


class Stream(Protocol):
    """A call with a stream of responses."""

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""

    def abandon(self) -> None:
        """Leave the connection to the parent process."""


class Responses(Protocol):
    """The responses to a streaming read, such as a scan."""

    def take(self, until_s: float) -> bytes | None:
        """Return the next message, or None at the call's end.

        Raises TimeoutError at *until_s*, or RegattaError.
        """

    def close(self) -> None:
        """End the call."""

    def after_fork(self) -> None:
        """Leave the connection to the parent process."""


class GrpcStream:
    """A stream of the gRPC library. A thread reads it, because gRPC's reads have no timeout.

    The main thread never enters the library, where Ctrl-C could leave a lock held that all streams
    of the channel need.
    """

    def __init__(
        self,
        start: Callable[[], Any],
        connection: Connection,
        explain: Callable[[Any], RegattaError],
    ) -> None:
        """*start* returns the call, at the first read. *explain* converts a gRPC error."""
        self._start, self._connection, self._explain = start, connection, explain
        self._call: Any = None
        self._context = copy_context()  # for a tracer
        # No queue.Queue: gevent replaces it by one that works within one system thread only.
        self._received: deque[bytes | Exception] = deque()
        self._ready = GreenWakeup() if uses_gevent() else Wakeup()
        self._has_space = GreenWakeup() if grpc_yields() else Wakeup()
        self._is_closed = self._is_stopped = self._has_reader = False
        self._reading = system_lock()  # after Ctrl-C, a second reader may be started
        self._in_library = SystemMutex()  # held by the reader, which may also call close()

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""
        if not self._has_reader:
            start_grpc_reader(self._run)
            self._has_reader = True
        while not self._received:
            if not self._ready.wait(until_s - clock.monotonic()):
                return None
        found = self._received[0]
        if isinstance(found, Exception):
            with self._connection.closable():
                if self._call is None or not hasattr(found, "details"):  # not from gRPC
                    raise found
            raise self._explain(found)
        self._has_space.send()
        take_first(self._received)  # last, so that a signal handler cannot lose the message
        return found

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again.

        Waits until its threads have left the library, or a fork could crash and an exit could hang.
        """
        self._connection.is_lost |= is_lost
        self._is_closed = True
        self._has_space.send()
        if uses_gevent():  # the garbage collector may be calling, so do not switch greenlets
            self._cancel()
        elif not self._is_stopped and not sys.is_finalizing():
            outside_main_thread(self._stop)

    def abandon(self) -> None:
        """Leave the connection to the parent process."""
        forks.inherited.append(self)
        _running.discard(self)

    def _cancel(self) -> None:
        if self._call is not None:  # otherwise the reader checks after it has started the call
            self._call.cancel()

    def _stop(self) -> None:
        self._cancel()
        if self._in_library.acquire(timeout=stop_s_max):
            self._in_library.release()
        self._is_stopped = True

    def _run(self) -> None:
        if self._reading.acquire(blocking=False):
            with self._in_library:
                self._receive()

    def _start_call(self) -> Any:
        if self._is_closed:
            raise Cancelled("the call was cancelled")
        return self._context.run(self._start)

    def _receive(self) -> None:
        is_freed = False
        _running.add(self)
        try:
            self._call = self._start_call()
            if self._is_closed or _is_exiting:
                self._call.cancel()
            for message in self._call:
                self._received.append(message)
                self._ready.send()
                while len(self._received) >= read_ahead and not self._is_closed:
                    self._has_space.wait()
            self._received.append(
                Unavailable("the node closed the stream", reason=Reason.CONNECTION_LOST)
            )
        except Exception as error:
            self._received.append(error.with_traceback(None))  # its frames would keep the messages
            is_freed = error is not own_call(self._call)  # a failed call raises itself
        if not _is_exiting:  # otherwise the reader would reconnect
            self._ready.send()
        if not is_freed:
            release(self._call)
            wait_for_helper(self._call)
        _running.discard(self)


class GrpcResponses:
    """The responses to a streaming read through the gRPC library.

    No thread is in the library between two reads, so the caller may fork then.
    """

    def __init__(
        self, call: Any, connection: Connection, explain: Callable[[Any], RegattaError]
    ) -> None:
        """*explain* converts a gRPC error."""
        self._call, self._connection, self._explain = call, connection, explain
        self._is_green = grpc_yields()
        self._is_reading = False  # stays set after Ctrl-C, at which the library frees the call
        self._is_closed = False

    def take(self, until_s: float) -> bytes | None:
        """Return the next message, or None at the call's end.

        Raises TimeoutError at *until_s*, or RegattaError.
        """
        import grpc  # loaded already, since there is a call

        try:
            with self._connection.waiting():
                if until_s == math.inf:
                    return self._next()
                self._connection.note_request()
                with time_limit(self._call, until_s - clock.monotonic()):
                    return self._next()
        except grpc.RpcError as error:
            raise self._explain(error) from None

    def close(self) -> None:
        """End the call."""
        if self._is_closed or sys.is_finalizing():
            return
        self._is_closed = True
        self._call.cancel()
        if self._is_reading:
            return
        if self._is_green:  # the garbage collector may be calling, so do not switch greenlets
            _running.add(self)
            start_grpc_reader(self._release)
        else:
            self._release()

    def after_fork(self) -> None:
        """Leave the connection to the parent process."""
        import grpc

        if (call := own_call(self._call)) is not None:
            call._state.code = grpc.StatusCode.CANCELLED  # or its finalizer would cancel it
        forks.inherited.append(self._call)

    def _next(self) -> bytes | None:
        self._is_reading = True
        # The library leaks the call if a greenlet is killed in it, or gets a gevent.Timeout.
        found = sys.modules["gevent"].spawn(self._read).get() if self._is_green else self._read()
        if isinstance(found, Exception):
            raise found
        return found

    def _read(self) -> bytes | Exception | None:
        import grpc

        found: bytes | Exception | None
        _running.add(self)
        try:
            found = next(self._call, None)
        except grpc.RpcError as error:
            found = error
        finally:
            _running.discard(self)
        self._is_reading = False
        if self._is_closed:
            self._release()
        return found

    def _release(self) -> None:
        _running.add(self)
        try:
            release(self._call)
        finally:
            _running.discard(self)


def outside_main_thread(job: Callable[[], None]) -> None:
    """Run *job* where no signal handler can interrupt it, and wait for at most `stop_s_max`."""

    def run() -> None:
        try:
            job()
        finally:
            done.send()

    if get_ident() != main_thread().ident:
        job()
        return
    done = Wakeup()
    try:
        start_grpc_reader(run)
    except RuntimeError:  # Python 3.12 starts no thread at exit
        job()
    else:
        done.wait(stop_s_max)


def own_call(call: Any) -> Any:
    """Return the library's call below any interceptors, or None if they have not started it."""
    return call.handle.call if isinstance(call, InterceptedStream) else call


def release(call: Any) -> None:
    """Free a streaming call that has ended or was cancelled, and that nobody is reading.

    If a call has no helper thread, the library frees it only once all its events are taken. It has
    no public method that takes them after a cancellation.
    """
    if isinstance(call, InterceptedStream):
        call.end()
    call = own_call(call)
    take_event = getattr(call, "_consume_next_event", None)
    while take_event is not None and call._state.due:
        take_event()


def wait_for_helper(call: Any) -> None:
    """Wait until the library's helper thread has taken the last event of a call that has ended."""
    state = getattr(own_call(call), "_state", None)
    if state is not None and not uses_gevent():
        with state.condition:
            state.condition.wait_for(lambda: not state.due, stop_s_max)


@atexit.register
def _stop_all() -> None:
    """End all calls under gevent, where a thread in the gRPC library crashes Python's shutdown."""
    global _is_exiting
    if not uses_gevent():
        return
    _is_exiting, until_s = True, clock.monotonic() + exit_s_max
    for stream in list(_running):
        stream.close()
    while _running and clock.monotonic() < until_s:
        clock.sleep(0.001)
