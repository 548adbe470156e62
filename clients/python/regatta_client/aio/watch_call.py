"""The reconnect loop of watches, mirrors and lock waiters."""

import asyncio
import math
from collections.abc import Callable

from regatta_client import clock
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.async_streams import AsyncStream
from regatta_client.delays import Delays
from regatta_client.errors import Cancelled, DeadlineExceeded, RegattaError, Unavailable
from regatta_client.failure_log import FailureLog
from regatta_client.features import WATCH_HISTORY
from regatta_client.messages import decode
from regatta_client.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta_client.reconnects import Reconnects

WATCH = "/regatta.v1.Watch/Watch"
check_s = 0.25  # between two checks for close() while there is no stream
read_s_max = 3600.0  # per read, because system timers have a maximum


class AsyncWatchCall:
    """A Watch call that resumes at the next node when its node fails, is silent or is cut off.

    All of its state is in this object, so a read that is cancelled or times out loses nothing.
    """

    def __init__(
        self, nodes: AsyncNodes, request: WatchRequest, timeout_s: float, log: FailureLog
    ) -> None:
        """The caller keeps *request* at the position from which the call is to resume."""
        self._stream: AsyncStream | None = None
        self.request = request
        self.log: FailureLog | None = log  # None if the caller logs its own failures
        self.is_closed = False
        self.result_count = 0  # responses and failures, so that a caller notices if it misses one
        self.is_persistent = False  # retry after every error, also NOT_FOUND
        self.on_fork: Callable[[], None] | None = None  # called in the child
        self._nodes, self._timeout_s = nodes, timeout_s
        self._silent_s_max = request.progress_interval_ms / 1000 + timeout_s
        self._first_s_max = min(self._silent_s_max, timeout_s + 1.0)  # for a first response
        self._reconnects: Reconnects | None = None
        self._delays = Delays(0.0)
        self._retry_s = -math.inf  # when the next attempt may begin
        self._due_s = math.inf  # when the node counts as silent
        self._failure: RegattaError | None = None  # for the next read
        self._is_forked = False  # that failure is only the fork
        self._is_behind = False  # the last lag that a node has reported was too high
        self._is_reading = False
        self._is_first = True  # the stream has had no response yet
        self._needs_history = request.prev_kv or request.every_key

    def __del__(self) -> None:
        self.suspend()

    @property
    def has_tried_all(self) -> bool:
        """Whether every node has failed at least once."""
        return self._reconnects is not None and self._reconnects.has_tried_all

    async def read(self, until_s: float) -> WatchResponse | RegattaError | None:
        """Return the next response, or the error because of which the call moves to another node.

        Return None at *until_s*, or once the call is closed. Both lags include the time that the
        response spent in buffers. Raises RegattaError, and closes the call, if no retry can help.
        """
        if self._is_reading:
            raise RuntimeError("another thread or task is already waiting for this watch")
        self._is_reading = True
        try:
            return await self._read_until(until_s)
        except RegattaError as error:
            self.result_count += 1
            return None if self.is_closed else self._fail(self._attempts(), error)
        finally:
            self._is_reading = False
            if self.is_closed:
                self.suspend()

    def retry_now(self) -> None:
        """End the current backoff."""
        self._retry_s = -math.inf

    def suspend(self, *, is_lost: bool = False) -> None:
        """End the call at the current node. The next read resumes it."""
        stream, self._stream, self._due_s = self._stream, None, math.inf
        if stream is None:
            return
        try:
            stream.close(is_lost=is_lost)
        except BaseException:  # such as Ctrl-C, at any point
            stream.close(is_lost=is_lost)
            raise

    def close(self) -> None:
        """End the call permanently, from any thread."""
        self.is_closed = True
        if (stream := self._stream) is not None:
            stream.close()

    def after_fork(self) -> None:
        """Leave the stream to the parent process."""
        stream, self._stream, self._is_reading = self._stream, None, False
        if stream is not None:
            stream.abandon()
        self._reconnects, self._due_s = None, math.inf
        self._failure, self._is_forked = Cancelled("the process was forked"), True
        if self.on_fork is not None and not self.is_closed:
            self.on_fork()

    def _attempts(self) -> Reconnects:
        """Return the attempts of this process. A green thread may continue its read in a child."""
        if self._reconnects is None:
            self._nodes.add_watch(self)
            self._reconnects = Reconnects(self._nodes.listeners(), self._timeout_s)
        return self._reconnects

    async def _read_until(self, until_s: float) -> WatchResponse | None:
        while not self.is_closed:
            response = await self._read_once(self._attempts(), until_s)
            if response is not None or clock.monotonic() >= until_s:
                return response
        return None

    async def _read_once(self, reconnects: Reconnects, until_s: float) -> WatchResponse | None:
        """Return a response, or None after a short wait. Raises RegattaError on failure."""
        if self._failure is not None:
            raise self._failure
        now_s = clock.monotonic()
        if now_s < self._retry_s:
            await asyncio.sleep(max(min(self._retry_s - now_s, until_s - now_s, check_s), 0.0))
            return None
        silent_s = self._silent_s_max if reconnects.has_response else self._first_s_max
        self._due_s = min(self._due_s, now_s + silent_s)
        until_s = min(until_s, self._due_s, now_s + read_s_max)
        stream = self._stream or await self._open(reconnects, min(until_s, now_s + check_s))
        message = None if stream is None or self.is_closed else await stream.read(until_s)
        if message is not None:
            self.result_count += 1
            return self._accept(reconnects, decode(message, WatchResponse), now_s)
        if clock.monotonic() >= self._due_s:
            url = reconnects.node.address.url
            raise DeadlineExceeded(f"no response for {silent_s:g} s", url)
        return None

    async def _open(self, reconnects: Reconnects, until_s: float) -> AsyncStream | None:
        """Start the call. Return None if the connection is not ready at *until_s*."""
        self._delays, self._is_first = Delays(clock.monotonic()), True
        request = self.request.SerializeToString()
        try:
            self._stream = await self._nodes.listen(reconnects.node, WATCH, request, until_s)
        except DeadlineExceeded:
            return None
        return self._stream

    def _accept(
        self, reconnects: Reconnects, response: WatchResponse, asked_s: float
    ) -> WatchResponse | None:
        """Return the response for the caller, or None if the call has to be restarted."""
        self._due_s = math.inf
        if self._is_first and self._needs_history and not response.uses_history:
            raise WATCH_HISTORY.missing_at(reconnects.node.address.url)
        self._is_first = False
        reconnects.note_response()
        if self.request.newest_only and not response.resume_token:
            # Nodes before 0.8 skip changes beyond the revision that they report.
            self.request.newest_only = False
            self.suspend()
            return None
        delay_s = self._delays.measure(response, asked_s, clock.monotonic())
        if response.HasField("lag_ms"):
            # Not `origin_lag_ms`, which all nodes of a follower cluster have in common.
            self._is_behind = response.lag_ms > self._silent_s_max * 1000
            if self._is_behind:
                text = f"the node is cut off or behind by {response.lag_ms / 1000:.0f} s"
                self._failure = Unavailable(text, reconnects.node.address.url)
            response.lag_ms += int(delay_s * 1000)
            if response.HasField("origin_lag_ms"):
                response.origin_lag_ms += int(delay_s * 1000)
        if self.log is not None and not self._is_behind:
            self.log.note_success()
        return response

    def _fail(self, reconnects: Reconnects, error: RegattaError) -> RegattaError:
        """Schedule the next attempt and return *error*, or raise it."""
        # A proxy may pass a new connection to another node.
        self.suspend(is_lost=error is self._failure or isinstance(error, DeadlineExceeded))
        is_forked, self._failure, self._is_forked = self._is_forked, None, False
        if not reconnects.note_failure(error) and not self.is_persistent:
            self.is_closed = True
            raise error from None
        self._retry_s = clock.monotonic() + reconnects.wait_s()
        # Any other call raises its error within the timeout, unless another node responds.
        if self.log is not None and (reconnects.has_begun or self.is_persistent) and not is_forked:
            self.log.note_failure(error)
        return error.with_traceback(None)  # its frames would keep the watch alive
