"""The service etcdserverpb.Watch: the watchers of each stream, and its progress."""

import asyncio
from collections.abc import AsyncGenerator

from regatta.base import limits
from regatta.base.errors import (
    FailedPrecondition,
    PermissionDenied,
    RegattaError,
    ResourceExhausted,
)
from regatta.etcd import errors
from regatta.etcd._watchers import WatchOutlet
from regatta.etcd.callers import READ, Authenticator, Caller
from regatta.etcd.duplex import Duplex, QueueOutlet
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.rpc_pb2 import WatchCreateRequest, WatchRequest, WatchResponse
from regatta.etcd.validation import NO_END, decoded, make_storable
from regatta.etcd.watch_hub import EventsLost, LaggingWatcher, WatchHub, is_after_jump, may_be_lost
from regatta.tables.engine import newest_revision

NO_ID = -1  # of a refused watch, and of progress for the whole stream
requests_together_max = 64  # of a stream, in one iteration of the event loop

HISTORY_IS_OFF = (
    "the table's history is off, and watches need it: see `regatta tables set-retention`"
)
TOO_MANY_WATCHES = f"this node has {limits.etcd_watches_max:,} watches: use another node"


class EtcdWatch:
    """Handlers of etcdserverpb.Watch."""

    def __init__(self, space: KeySpace, authenticator: Authenticator, progress_s: float) -> None:
        """*progress_s* is the interval of the progress notifications that a watch may ask for."""
        self.space, self.authenticator, self.progress_s = space, authenticator, progress_s
        self.hub = WatchHub(space)
        self.watcher_count = 0
        self._streams: set[WatchStream] = set()

    async def watch(self, duplex: Duplex, caller: Caller) -> None:
        """Serve a stream until the client cancels it."""
        stream = WatchStream(self, duplex, caller)
        self._streams.add(stream)
        try:
            await stream.serve()
        finally:
            self._streams.discard(stream)
            stream.close()

    async def responses(
        self, request: WatchCreateRequest, caller: Caller
    ) -> AsyncGenerator[WatchResponse]:
        """Yield the responses of one watch, for other services. Raises the stream's errors."""
        outlet = QueueOutlet()
        duplex = Duplex(outlet, [WatchRequest(create_request=request).SerializeToString()])
        serving = asyncio.create_task(self.watch(duplex, caller))
        serving.add_done_callback(lambda _: duplex.send(WatchResponse(watch_id=NO_ID)))
        try:
            while (response := WatchResponse.FromString(await outlet.get())).HasField("header"):
                duplex.on_change()
                yield response
            await serving
        finally:
            serving.cancel()

    def check_permissions(self) -> None:
        """Cancel the watches that the new ACL file does not allow."""
        for stream in self._streams:
            stream.check_permissions()


class WatchStream:
    """The watchers of one stream."""

    def __init__(self, service: EtcdWatch, duplex: Duplex, caller: Caller) -> None:
        self._service, self._duplex, self._caller = service, duplex, caller
        self._outlet = WatchOutlet(duplex.outlet)
        self._space, self._hub = service.space, service.hub
        self._watchers: dict[int, LaggingWatcher] = {}
        self._behind: dict[int, LaggingWatcher] = {}  # in the order in which they are served
        self._notified: dict[int, LaggingWatcher] = {}  # those that want progress notifications
        self._lost: set[int] = set()  # those that were compacted
        self._next_id = 0
        self._asked_revision = 0  # a progress request waits for this one; 0 for none
        self._timer: asyncio.TimerHandle | None = None
        self._jump_timer: asyncio.TimerHandle | None = None
        self._is_notification_due = self._must_check = self._is_jump_overdue = False

    async def serve(self) -> None:
        """Handle requests, and serve the watchers that are behind, for as long as it runs."""
        duplex = self._duplex
        await self._space.open()
        while True:
            if self._must_check:
                self._cancel_denied()
            if self._is_jump_overdue:
                await self._cancel_after_jump()
            if not duplex.is_full:
                await self._handle_requests()
            if self._behind and not duplex.is_full:
                await self._catch_up(next(iter(self._behind.values())))
                duplex.wake()
            self._report_progress()
            await duplex.wait()

    def close(self) -> None:
        """Remove all watchers."""
        for watcher in list(self._watchers.values()):
            self._remove(watcher)
        for timer in filter(None, (self._timer, self._jump_timer)):
            timer.cancel()

    # Requests.

    async def _handle_requests(self) -> None:
        for _ in range(requests_together_max):
            if (message := self._duplex.take()) is None:
                return
            request = decoded(WatchRequest, message)
            await self._space.open()
            if request.HasField("create_request"):
                self._create(request.create_request)
            elif request.HasField("progress_request"):
                self._ask_for_progress()
            elif request.HasField("cancel_request"):
                self._cancel(request.cancel_request.watch_id)
        self._duplex.wake()

    def _create(self, request: WatchCreateRequest) -> None:
        table = self._space.state()
        (changed, compacted), newest = table.meta.key_space, newest_revision(table)
        header, request.key = self._space.header(changed), request.key or NO_END
        reason = self._refusal(request)
        if not reason and self._space.engine.history.is_off(table):
            reason = HISTORY_IS_OFF
        if reason:
            refusal = WatchResponse(header=header, watch_id=NO_ID, created=True, canceled=True)
            refusal.cancel_reason = reason
            self._duplex.send(refusal)
            return
        watch_id, start = request.watch_id or self._new_id(), request.start_revision
        self._duplex.send(WatchResponse(header=header, watch_id=watch_id, created=True))
        make_storable(request)
        watcher = LaggingWatcher(watch_id, request, self._outlet, self._fall_behind)
        watcher.start, watcher.compacted, watcher.watch = start, compacted, None
        watcher.group, watcher.index, watcher.is_running = table.group, table.applied_index, False
        watcher.reached = newest
        # Revision 1 is that of an empty key space, so it has no events.
        is_behind = 0 < start <= changed or may_be_lost(table, start - 1)
        watcher.revision = max(start - 1, 1) if is_behind else max(start - 1, newest)
        self._watchers[watch_id] = watcher
        self._service.watcher_count += 1
        if 0 < start < compacted:
            self._cancel_lost(watcher, compacted)
            return
        if start == changed:
            self._hub.note_idle()
        if is_behind or not self._hub.join(watcher, newest):
            self._behind[watch_id] = watcher
        if is_after_jump(table, start - 1):
            self._wait_for_jump()
        if request.progress_notify:
            self._notified[watch_id] = watcher
            self._notify_later()

    def _refusal(self, request: WatchCreateRequest) -> str:
        """Return why a watch is not created, or ""."""
        if request.start_revision < 0:
            return errors.COMPACTED
        if denial := self._denial(request.key, request.range_end):
            return denial
        if request.range_end not in (b"", NO_END) and request.key >= request.range_end:
            return errors.EMPTY_WATCH_RANGE
        if request.watch_id and request.watch_id in self._watchers:
            return errors.DUPLICATE_WATCH_ID
        if self._service.watcher_count >= limits.etcd_watches_max:
            return reason_of(ResourceExhausted(TOO_MANY_WATCHES))
        return ""

    def _denial(self, key: bytes, range_end: bytes) -> str:
        try:
            self._service.authenticator.admit(self._caller.context)
            if not self._caller.allows(READ, key, range_end):
                raise PermissionDenied(errors.PERMISSION_DENIED)
        except RegattaError as error:
            self._service.authenticator.note(error, "a watch", self._caller.context)
            return reason_of(error)
        return ""

    def _new_id(self) -> int:
        while self._next_id in self._watchers:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def _cancel(self, watch_id: int, reason: str = "") -> None:
        if (watcher := self._watchers.get(watch_id)) is not None:
            self._remove(watcher)
            response = WatchResponse(header=self._space.header(), watch_id=watch_id, canceled=True)
            response.cancel_reason = reason
            self._duplex.send(response)

    def _cancel_lost(self, watcher: LaggingWatcher, revision: int) -> None:
        """End a watch. As in etcd, it keeps its id until the client has cancelled it, too."""
        self._stop(watcher)
        self._lost.add(watcher.id)
        response = WatchResponse(header=self._space.header(0), watch_id=watcher.id, canceled=True)
        response.compact_revision = revision
        self._duplex.send(response)

    def _stop(self, watcher: LaggingWatcher) -> None:
        self._hub.leave(watcher)
        self._behind.pop(watcher.id, None)
        self._notified.pop(watcher.id, None)

    def _remove(self, watcher: LaggingWatcher) -> None:
        self._stop(watcher)
        self._lost.discard(watcher.id)
        del self._watchers[watcher.id]
        self._service.watcher_count -= 1

    # Permissions.

    def check_permissions(self) -> None:
        """Check the permissions again before anything else is sent."""
        for watcher in self._watchers.values():
            if watcher.id not in self._behind and watcher.id not in self._lost:
                self._hub.leave(watcher)
                self._behind[watcher.id] = watcher
        self._must_check = True
        self._duplex.wake()

    def _cancel_denied(self) -> None:
        self._must_check = False
        for watcher in list(self._watchers.values()):
            if denial := self._denial(watcher.key, watcher.range_end):
                self._cancel(watcher.id, denial)

    # Watchers that are behind.

    def _fall_behind(self, watcher: LaggingWatcher) -> None:
        self._behind[watcher.id] = watcher
        self._duplex.wake()

    async def _catch_up(self, watcher: LaggingWatcher) -> None:
        try:
            has_joined = await self._hub.catch_up(watcher, self._caller)
        except EventsLost as lost:
            self._cancel_lost(watcher, lost.revision)
            return
        except FailedPrecondition:
            if not self._space.engine.history.is_off(self._space.state()):
                raise
            self._cancel(watcher.id, HISTORY_IS_OFF)
            return
        del self._behind[watcher.id]
        if not has_joined:
            self._behind[watcher.id] = watcher

    # Watchers that start after a restore or a promotion which this node lacks. Its cluster may have
    # lost that, and they would then miss all events.

    def _wait_for_jump(self) -> None:
        if self._jump_timer is not None:
            self._jump_timer.cancel()
        loop, self._is_jump_overdue = asyncio.get_running_loop(), False
        self._jump_timer = loop.call_later(limits.revision_wait_s_max, self._on_jump_timer)

    def _on_jump_timer(self) -> None:
        self._is_jump_overdue = True
        self._duplex.wake()

    async def _cancel_after_jump(self) -> None:
        await self._space.open()
        table, self._is_jump_overdue = self._space.state(), False
        for watcher in self._watchers.values():
            if watcher.id not in self._lost and is_after_jump(table, watcher.start - 1):
                self._cancel_lost(watcher, table.meta.key_space.changed + 1)

    # Progress.

    def _ask_for_progress(self) -> None:
        changed = self._space.state().meta.key_space.changed
        if self._have_all_started(changed):
            self._asked_revision = self._asked_revision or changed
            self._report_progress()

    def _have_all_started(self, revision: int) -> bool:
        """Return whether there are watchers, and all of them get the events up to *revision*."""
        started = (watcher.start <= revision for watcher in self._watchers.values())
        return bool(self._watchers) and not self._lost and all(started)

    def _notify_later(self) -> None:
        if self._timer is None:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(self._service.progress_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer, self._is_notification_due = None, True
        self._duplex.wake()

    def _report_progress(self) -> None:
        """Send the progress that is due, unless events up to its revision are still to be sent."""
        duplex = self._duplex
        is_due = self._asked_revision and not self._behind
        if is_due and (revision := self._hub.progress(self._asked_revision, duplex.wake)):
            self._asked_revision = 0
            if self._have_all_started(revision):
                duplex.send(WatchResponse(header=self._space.header(revision), watch_id=NO_ID))
        if self._is_notification_due and not duplex.is_full:
            changed = self._space.state().meta.key_space.changed
            if revision := self._hub.progress(changed, duplex.wake):
                self._notify(revision)

    def _notify(self, revision: int) -> None:
        header, self._is_notification_due = self._space.header(revision), False
        for watcher in self._notified.values():
            if not watcher.has_news and watcher.has_joined and watcher.start <= revision:
                self._duplex.send(WatchResponse(header=header, watch_id=watcher.id))
            watcher.has_news = False
        if self._notified:
            self._notify_later()


def reason_of(error: RegattaError) -> str:
    """Return an error as a cancel_reason, in the form that clients compare."""
    return f"rpc error: code = {error.code.name.title().replace('_', '')} desc = {error}"
