"""Mirrors: in-memory copies of tables that a watch keeps up to date."""

import asyncio
import math
from collections.abc import Callable, Iterable
from functools import partial
from types import TracebackType
from typing import Self

from regatta_client import clock, forks
from regatta_client.aio.nodes import AsyncNodes
from regatta_client.aio.watch_call import AsyncWatchCall
from regatta_client.arguments import check_seconds
from regatta_client.async_background import AsyncBackground
from regatta_client.draft import steps_at_once
from regatta_client.errors import Cancelled, DeadlineExceeded, NotFound, RegattaError
from regatta_client.failure_log import FailureLog, describe, logger
from regatta_client.mirrored import Listener, Mirrored
from regatta_client.pb.regatta_pb2 import WatchRequest
from regatta_client.settings import Settings
from regatta_client.tries import PASSING
from regatta_client.values import Range, overlap

progress_s = 1.0  # between progress reports, which give the mirror's age
fork_delay_s = 0.05  # a child may be about to close all its files, or to run another program
ABSENT = (NotFound, *PASSING)  # errors that start() tolerates if the mirror is not required
FORKED = "a mirror of the asyncio client stops at a fork: use the blocking client's mirror"


class AsyncMirror(Mirrored):
    """A read-only mapping with the contents of a table or of a range, which follows their changes.

    Reads are served from local memory and never contact a node. Any thread may read.
    """

    def __init__(
        self,
        nodes: AsyncNodes,
        request: WatchRequest,
        on_change: Listener | None,
        settings: Settings,
    ) -> None:
        super().__init__(has_listener=on_change is not None)
        AsyncBackground.check_callback("on_change", on_change)
        request.progress_interval_ms = int(progress_s * 1000)
        self.table = request.table
        self.error: RegattaError | None = None  # why the mirror is currently not being updated
        self._nodes, self._settings, self._on_change = nodes, settings, on_change
        self._reported_revision = 0  # on_change has returned for all changes up to this revision
        self._has_stopped = False  # updates have stopped; set after `error`
        self._background = AsyncBackground()
        # Before uWSGI forks, no thread may run: then the mirror only advances in waits.
        self._is_paused = forks.is_preloading and self._background.restarts_after_fork
        self._close_count = nodes.closes.count
        self._log = FailureLog(describe("mirror", request.table, request.key, request.range_end))
        self._call = self._new_call(request)

    async def start(self, timeout_s: float, *, required: bool = True) -> None:
        """Start following the table, and return once it is loaded. Raises RegattaError.

        Unless the mirror is *required*, also return if the table is missing or no node responds.
        """
        call = self._call
        call.is_persistent = self._reports_load = not required

        def has_failed() -> bool:
            return self._has_stopped or (not required and call.has_tried_all and bool(self.error))

        try:
            if self._is_paused:
                forks.after_preloading(self._resume)
            else:
                self._background.start(partial(self._run, call))
            has_ended = await self._wait(lambda: self._has(1) or has_failed(), timeout_s)
            if not self.is_loaded:
                self._nodes.closes.check(self._close_count)
            error = self.error if has_ended else None
            if not self.is_loaded and (required or (error and not isinstance(error, ABSENT))):
                raise error or DeadlineExceeded(f"the mirror was not loaded within {timeout_s:g} s")
        except BaseException:
            self.close()
            raise

    async def wait_until_loaded(self, timeout_s: float = math.inf) -> bool:
        """Wait until the mirror is loaded, at most for *timeout_s*; return whether it is."""
        check_seconds("timeout_s", timeout_s)
        await self._wait(lambda: self._has(1) or self.is_closed, timeout_s)
        return self.is_loaded

    async def wait_for(self, revision: int, timeout_s: float = 5.0) -> None:
        """Wait until the mirror has reached *revision*. Raises DeadlineExceeded."""
        if not await self._wait(partial(self._has, revision), timeout_s):
            raise DeadlineExceeded(
                f"the mirror has revision {self._reported_revision} after {timeout_s:g} s, "
                f"not {revision}"
            )

    async def wait_for_write(self, ranges: Iterable[Range], revision: int) -> None:
        """Wait until the mirror includes its client's write to *ranges*, or until the timeout."""
        own = self._call.request.key, self._call.request.range_end
        if not self._background.is_current() and any(
            overlap(own, key_range) for key_range in ranges
        ):
            await self._wait(
                lambda: self._has(revision) or self.is_closed, self._settings.timeout_s
            )

    @property
    def is_closed(self) -> bool:
        """Whether updates have stopped because the mirror or its client was closed."""
        return self._call.is_closed

    def close(self) -> None:
        """Stop following the table. The contents stay as they are."""
        self._call.close()

    def _has(self, revision: int) -> bool:
        """Return whether a revision is applied and, unless on_change is the caller, reported."""
        is_listener = self._background.is_current()
        return (self.revision if is_listener else self._reported_revision) >= revision

    async def _wait(self, holds: Callable[[], object], timeout_s: float) -> bool:
        """Return true once *holds* returns a true value, or false after *timeout_s*."""
        if holds():
            return True
        call = self._call
        if isinstance(self.error, NotFound):  # the caller has probably just created the table
            call.retry_now()
        if not self._is_paused:
            return await self._background.wait_for(holds, timeout_s)
        until_s = clock.monotonic() + timeout_s
        with self._background.as_current():
            while not (holds() or call.is_closed) and clock.monotonic() < until_s:
                await self._step(call, until_s)
        call.suspend()
        self._rewind(call.request)
        return bool(holds())

    # Following the table. A green thread may survive a fork, and then stops at its next check of
    # `call.is_closed`, because the child uses a new call.

    def _new_call(self, request: WatchRequest) -> AsyncWatchCall:
        call = AsyncWatchCall(self._nodes, request, self._settings.timeout_s, self._log)
        call.on_fork = self._after_fork
        self._nodes.add_watch(call)
        return call

    async def _run(self, call: AsyncWatchCall, delay_s: float = 0.0) -> None:
        """Apply all changes until the mirror or its client is closed."""
        try:
            await asyncio.sleep(delay_s)
            await self._report(call)
            while not call.is_closed:
                await self._step(call, math.inf)
        except BaseException as error:
            if not call.is_closed:
                self.error = Cancelled(f"the mirror was stopped by {type(error).__name__}")
                self._log.note_stopped(error)
            raise
        finally:
            call.close()
            self._has_stopped = call is self._call
            self._background.notify()

    async def _step(self, call: AsyncWatchCall, until_s: float) -> None:
        """Apply one response, or record one error."""
        try:
            found = await call.read(until_s)
        except RegattaError as error:
            self.error, self._has_stopped = error, True
            return
        if isinstance(found, RegattaError):
            self.error = found
            self._rewind(call.request)
        elif found is not None:
            self.error = None
            for _ in self._apply(found):
                await asyncio.sleep(0)
                if call.is_closed:
                    return
            call.is_persistent |= self.is_loaded
            await self._report(call)
        self._background.notify()

    async def _report(self, call: AsyncWatchCall) -> None:
        """Call on_change for the changes that are applied."""
        changes, count = self._unreported, 0
        while changes and self._on_change is not None and not call.is_closed:
            key, value = changes[0]  # removed only afterwards, in case the process forks meanwhile
            try:
                await self._background.call(self._on_change, key, value)
            except Exception:
                logger().exception("a mirror's on_change failed for %r", key)
            changes.popleft()
            if (count := count + 1) % steps_at_once == 0:
                await asyncio.sleep(0)
        if call is self._call:
            self._reported_revision = self.revision

    # Forks.

    def _after_fork(self) -> None:
        """Follow the table in the child, from the state that it has inherited."""
        self._call.close()
        if not self._background.restarts_after_fork:
            self.error = Cancelled(FORKED)
            return
        if self._background.is_current():  # each change would fork the child again
            self._on_change, self._has_listener = None, False
        self._background, self._unreported = AsyncBackground(), self._unreported.copy()
        is_persistent = self._call.is_persistent
        self._call = self._new_call(self._call.request)
        self._call.is_persistent = is_persistent
        self._rewind(self._call.request)
        if not self._is_paused:
            self._background.start(partial(self._run, self._call, fork_delay_s))

    async def _resume(self) -> None:
        """Catch up, since a uWSGI worker may start long after the master, and then follow."""

        def is_over() -> bool:
            # Not `age_s`: waiting does not reduce the lag of a follower cluster.
            has_caught_up = clock.monotonic() - self._caught_up_s < 3 * progress_s
            return has_caught_up or (self.error is not None and self._call.has_tried_all)

        self.error = None
        await self._wait(is_over, self._settings.timeout_s)
        self._is_paused = False
        self._background.start(partial(self._run, self._call))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()
