"""Serves a follower's stream: lists the tables, and sends the entries that the follower requests.

The node keeps only a position for each table, so a slow follower uses no extra memory.
"""

import asyncio
import math
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from functools import partial
from itertools import islice

from regatta.base import clock, limits
from regatta.base.errors import OutOfRange, Reason, RegattaError
from regatta.pb.following_pb2 import FollowRequest, FollowResponse, TablePosition
from regatta.replication.downgrade import CannotAddTtl, CannotHaveKeySpace, without_added_ttls
from regatta.replication.lag import UNKNOWN, Shortfall, relative_ms
from regatta.replication.offers import Offer, Offers
from regatta.replication.selection import TablePatterns
from regatta.replication.swap_copies import pending_swap
from regatta.storage import ReadSnapshot
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import DifferentWrite, Diverged, TableReplaced
from regatta.tables.history.entry_batches import BatchCursor, position_in
from regatta.tables.history.log_reader import ENDLESS
from regatta.tables.history.undo_points import UndoPoint

Listener = Callable[..., None]
NEEDS_COPY = "it was swapped, restored or reset, or the leader's log no longer has its changes"
WAS_COMPACTED = "its history was compacted, and those changes need the admin permission"
busy_revisions = 4  # after a response with this many, pause so that the next batch is larger


class Subscription:
    """A table whose entries a follower has requested."""

    def __init__(self, position: TablePosition) -> None:
        self.position = position  # at the start of the stream
        self.cursor: BatchCursor | None = None  # set once this node has reached the position
        self.confirming: asyncio.Task[bool] | None = None  # checks that this node is up to date
        self.locating: asyncio.Task[bool] | None = None  # asks the origin for the position

    def is_ahead_of(self, offer: Offer) -> bool:
        """Return whether the position cannot be checked yet, since a table has not reached it."""
        is_same = offer.table.incarnation == self.position.incarnation
        return self.cursor is None and offer.revision < self.position.revision + (not is_same)


class ChangeStream:
    """The stream of one follower. Use it only on the event loop's thread."""

    def __init__(
        self,
        engine: Engine,
        offers: Offers,
        request: FollowRequest,
        may_read: Callable[[bytes], bool],
        clearance: Callable[[bytes], Clearance],
    ) -> None:
        """*may_read* and *clearance* return the follower's permissions on a table."""
        self._clearance = clearance
        self._engine, self._offers, self._may_read = engine, offers, may_read
        self._cluster, self._origin = request.cluster, request.origin
        self._knows_added_ttls = request.knows_added_ttls
        self._knows_key_spaces = request.knows_key_spaces
        self._selected, self._delay_ms = TablePatterns(request.tables), request.delay_ms
        self._undelayed = TablePatterns(request.undelayed_tables)
        self._withheld: dict[bytes, int] = {}  # delayed tables, with the time of their next write
        self._shortfalls: dict[bytes, Shortfall] = {}  # as last sent, of the tables that lagged
        self.wanted = {position.table: Subscription(position) for position in request.positions}
        self._begun_s = clock.monotonic()
        self._listed: dict[bytes, tuple[Replica, Listener]] = {}
        self._changed: set[bytes] = set()  # since the last heartbeat
        self._unready: set[bytes] = set()  # listed without a revision: the follower waits for them
        self._missing: set[bytes] = set()  # likewise, but not even created here
        self._due: dict[bytes, None] = {}  # requested tables that may have entries to send
        self._points = engine.history.points  # at the last heartbeat
        self._listed_points: set[UndoPoint] = set()
        self._beat_s = 0.0  # when the next heartbeat is due
        self._table_count = -1  # at the last listing; -1 forces a new listing
        self._wake = asyncio.Event()

    async def responses(self) -> AsyncGenerator[FollowResponse]:
        """Yield responses until the follower must reconnect."""
        response = FollowResponse(path=await self._offers.path(self._cluster, self._origin))
        response.names.extend(self._offers.names)
        response.generation = self._offers.generation_number or 0
        lost = self._offers.lost_revisions
        response.lost_start, response.lost_end = lost.start, lost.stop
        version, catalogue = self._offers.version, self._engine.tables.catalogue
        catalogue.listeners.append(self._note_catalogue)
        try:
            await self._add_beat(response)
            while self._offers.version == version:
                yield response
                if (
                    sum(batch.revision - batch.previous for batch in response.batches)
                    >= busy_revisions
                ):
                    await asyncio.sleep(0 if self._due else limits.follower_pause_s)
                response = await self._next()
        finally:
            catalogue.listeners.remove(self._note_catalogue)
            for name in self._listed.keys() | self.wanted.keys():
                self._forget(name)

    async def _next(self) -> FollowResponse:
        """Wait until there is something to send, and return it."""
        response, throttle = FollowResponse(), self._offers.throttle
        while True:
            self._wake.clear()
            if clock.monotonic() >= throttle.changes_s:
                throttle.count(self._add_entries(response), is_copy=False)
            # An undo point must not arrive later than the change that it protects.
            if clock.monotonic() >= self._beat_s or self._points is not self._engine.history.points:
                await self._add_beat(response)
            if response.batches or response.ends or response.HasField("as_of_ms"):
                return response
            if self._due:
                await asyncio.sleep(min(throttle.changes_s, self._beat_s) - clock.monotonic())
                continue
            wait_s = self._beat_s - clock.monotonic()
            timer = asyncio.get_running_loop().call_later(wait_s, self._wake.set)
            await self._wake.wait()
            timer.cancel()

    # The list of tables.

    def _note_catalogue(self, *_: object) -> None:
        self._table_count, self._beat_s = -1, 0.0
        self._wake.set()

    def _note_change(self, name: bytes, *_: object) -> None:
        self._changed.add(name)
        if name in self._unready:
            self._beat_s = 0.0
        if name in self.wanted and name not in self._withheld:
            self._due[name] = None
        if self._due or not self._beat_s:
            self._wake.set()

    async def _add_beat(self, response: FollowResponse) -> None:
        """Add a heartbeat: the changed tables, and the time at which that list was complete."""
        offers, now_s = self._offers, clock.monotonic()
        (as_of_s, listed_s), self._beat_s = offers.as_of_s, now_s + limits.follower_beat_s
        if time_ms := offers.origin_time_ms():
            response.origin_time_ms = time_ms - math.floor((now_s - self._begun_s) * 1000)
        self._note_shortfalls()
        self._end_delays(time_ms)
        if self._table_count != len(self._engine.tables):
            await self._list(response)
        names, self._changed = iter(self._changed), set()
        while some := list(islice(names, limits.follower_slice_tables)):
            with self._engine.snapshot() as snapshot:
                for name in filter(self._listed.__contains__, some):
                    offer = self._offers.find(snapshot, name)
                    reported = response.tables.add(
                        name=name, revision=offer.revision if offer else 0
                    )
                    if offer:
                        options = offer.table.meta.options
                        reported.history_retention_ms, reported.quota_bytes, reported.quota_keys = (
                            options
                        )
                        reported.oldest_revision = offers.oldest_revision(snapshot, name)
                    if is_doubtful := self._may_have_lost_writes(name, offer):
                        self._due[name] = None  # checks all such tables with each heartbeat
                    self._add_shortfall(reported, is_doubtful=is_doubtful)
                    if response.path and offer:
                        reported.promoted_revision = self._offers.promoted_revision(snapshot, offer)
                        reported.is_empty = not offer.table.key_count
                    (self._unready.discard if offer else self._unready.add)(name)
            await asyncio.sleep(0)
        self._add_points(response)
        response.as_of_ms = relative_ms(as_of_s, self._begun_s)
        response.listed_ms = relative_ms(listed_s, self._begun_s)

    def _add_points(self, response: FollowResponse) -> None:
        """Add the new undo points, which the follower needs if it takes over the writes."""
        self._points = self._engine.history.points
        names = filter(self._is_visible, filter(self._offers.is_listed, self._points))
        points = {point for name in names for point in self._points[name]}
        for point in sorted(points - self._listed_points):
            response.undo_points.add(**point._asdict())
        self._listed_points = points

    def _note_shortfalls(self) -> None:
        """Count the tables whose lag has changed as changed."""
        for name in (self._offers.lagging_names & self._listed.keys()) | self._shortfalls.keys():
            if self._offers.shortfall(name) != self._shortfalls.get(name):
                self._changed.add(name)

    def _may_have_lost_writes(self, name: bytes, offer: Offer | None) -> bool:
        """Return whether the follower is ahead of this relay, which may have been rewound."""
        wanted = self.wanted.get(name)
        is_ahead = offer is not None and wanted is not None and wanted.is_ahead_of(offer)
        return is_ahead and not self._offers.is_origin(name)

    def _add_shortfall(self, reported: FollowResponse.Table, *, is_doubtful: bool) -> None:
        shortfall = self._offers.shortfall(reported.name)
        if is_doubtful:
            shortfall = shortfall._replace(as_of_s=UNKNOWN)
        reported.problem, reported.delay_ms = shortfall.problem, round(shortfall.delay_s * 1000)
        if shortfall.as_of_s < math.inf:
            reported.as_of_ms = relative_ms(shortfall.as_of_s, self._begun_s)
        if shortfall.as_of_s < math.inf or shortfall.problem:
            self._shortfalls[reported.name] = shortfall
        else:
            self._shortfalls.pop(reported.name, None)

    def _end_delays(self, time_ms: int) -> None:
        """Make the delayed tables due whose next write is old enough at the origin's *time_ms*."""
        for name in [
            table for table, ms in self._withheld.items() if ms + self._delay_ms <= time_ms
        ]:
            del self._withheld[name]
            self._due[name] = None

    async def _list(self, response: FollowResponse) -> None:
        """Subscribe to new tables, and add the deleted ones to the response."""
        tables = self._engine.tables.intact | self._engine.tables.damaged
        self._table_count = len(tables)
        # Otherwise the follower would conclude that the origin lacks these tables.
        missing = set(filter(self._is_visible, self._offers.missing_names))
        for name in missing - self._missing:
            response.tables.add(name=name)
        self._missing = missing
        for name in [
            name for name, (old, _) in self._listed.items() if tables.get(name) is not old
        ]:
            if name in self.wanted:
                response.ends.add(table=name, reason="it was deleted")
            if name not in tables and name not in missing:
                response.tables.add(name=name, is_deleted=True)
            self._forget(name)
        for count, name in enumerate(tables.keys() - self._listed.keys(), 1):
            if self._offers.is_listed(name) and self._is_visible(name):
                self._listed[name] = tables[name], partial(self._note_change, name)
                tables[name].listeners.append(self._listed[name][1])
                self._note_change(name)
            if count % limits.follower_slice_tables == 0:
                await asyncio.sleep(0)

    def _is_visible(self, name: bytes) -> bool:
        """Return whether the follower selects a table, and may read it."""
        return self._selected.selects(name) and self._may_read(name)

    def _forget(self, name: bytes) -> None:
        if listed := self._listed.pop(name, None):
            listed[0].listeners.remove(listed[1])
        self._unready.discard(name)
        self._shortfalls.pop(name, None)
        self._end(name)

    def _end(self, name: bytes) -> None:
        self._due.pop(name, None)
        self._withheld.pop(name, None)
        wanted = self.wanted.pop(name, None)
        for task in filter(None, (wanted.confirming, wanted.locating) if wanted else ()):
            task.cancel()

    # Entries.

    def _add_entries(self, response: FollowResponse) -> int:
        """Add entries of the due tables in turn, as many as fit; return their size."""
        if not self._due:
            return 0
        size = 0
        with self._engine.snapshot() as snapshot:
            for name in list(islice(self._due, limits.follower_slice_tables)):
                del self._due[name]
                try:
                    size += self._add_table(response, snapshot, name)
                except OutOfRange as error:
                    has_diverged = isinstance(error, Diverged)
                    is_explained = has_diverged or isinstance(
                        error, CannotAddTtl | CannotHaveKeySpace
                    )
                    reason = str(error) if is_explained else NEEDS_COPY
                    if error.reason == Reason.REVISION_COMPACTED:
                        reason = WAS_COMPACTED
                    response.ends.add(table=name, has_diverged=has_diverged, reason=reason)
                    self._end(name)
                if size >= limits.follower_batch_bytes:
                    break
        return size

    def _add_table(self, response: FollowResponse, snapshot: ReadSnapshot, name: bytes) -> int:
        """Add the next entries of a table; return their size. Raises OutOfRange."""
        wanted, offer = self.wanted[name], self._offers.find(snapshot, name)
        if offer is None or not self._may_read(name):
            return 0
        if pending := pending_swap(snapshot, offer, wanted.position):  # first send what precedes it
            offer = Offer(offer.replica, pending.old, pending.swap.last_revision)
        if wanted.cursor is None and not self._begin(snapshot, offer, wanted):
            return 0
        assert wanted.cursor is not None
        if pending and wanted.cursor.index >= pending.old.applied_index:
            raise TableReplaced
        if offer.table.meta.key_space.changed and not self._knows_key_spaces:
            raise CannotHaveKeySpace
        until_ms = ENDLESS
        if self._delay_ms and name not in self._undelayed:
            until_ms = max(self._offers.origin_time_ms() - self._delay_ms, 0)
        batches = wanted.cursor.read(snapshot, offer.table, offer.replica.done, until_ms=until_ms)
        if not self._knows_added_ttls:
            batches = [
                batch._replace(entries=without_added_ttls(batch.entries)) for batch in batches
            ]
        upstream = offer.table.meta.upstream
        origin = upstream.cluster if upstream and not pending else b""
        for batch in batches:
            response.batches.add(table=name, origin=origin, **batch._asdict())
        if wanted.cursor.withheld_ms:
            self._withheld[name] = wanted.cursor.withheld_ms
        elif wanted.cursor.index < offer.replica.done:
            self._due[name] = None
        return sum(len(batch.entries) for batch in batches)

    def _begin(self, snapshot: ReadSnapshot, offer: Offer, wanted: Subscription) -> bool:
        """Check a follower's position against the table; return False while this node lags."""
        position = wanted.position
        if wanted.is_ahead_of(offer):
            if self._is_confirmed(wanted) or self._is_lost_upstream(wanted):
                raise Diverged(f"the leader has only revision {offer.revision}")
            return False
        if loss := self._offers.loss_at(snapshot, offer, position):
            raise loss
        start, clearance = position_in(position), self._clearance(position.table)
        # A table lacks its last write if an older version has logged it. That must not cost a copy.
        if start.last_write.written_ms and offer.table.last_write.revision > start.revision:
            start = start._replace(needs_proof=True)
        try:
            wanted.cursor = BatchCursor(snapshot, offer.replica, offer.table, start, clearance)
        except DifferentWrite:
            problem = f"the leader has a different write at revision {position.revision}, or before"
            raise Diverged(problem) from None
        return True

    def _is_confirmed(self, wanted: Subscription) -> bool:
        """Return whether this node is known to be up to date; if not, start a check."""
        name = wanted.position.table
        if wanted.confirming is None and self._offers.is_origin(name):
            wanted.confirming = asyncio.create_task(self._confirm(name))
            wanted.confirming.add_done_callback(partial(self._note_change, name))
        return bool(wanted.confirming and wanted.confirming.done() and wanted.confirming.result())

    def _is_lost_upstream(self, wanted: Subscription) -> bool:
        """Return whether the origin is known to lack the position; if not, start a check."""
        name = wanted.position.table
        if self._offers.is_origin(name):
            return False
        if wanted.locating is None:
            wanted.locating = asyncio.create_task(self._locate(wanted))
            wanted.locating.add_done_callback(partial(self._note_change, name))
        # The origin cannot locate a position in another incarnation. But this node would have
        # reached any of its positions by now.
        is_overdue = self._offers.table_as_of_s(name) > self._begun_s + limits.leader_wait_s
        return is_overdue or (wanted.locating.done() and wanted.locating.result())

    async def _locate(self, wanted: Subscription) -> bool:
        while wanted.cursor is None:
            with suppress(RegattaError):
                return await self._offers.is_lost_upstream(wanted.position)
            await asyncio.sleep(limits.follower_retry_s)
        return False

    async def _confirm(self, name: bytes) -> bool:
        with suppress(RegattaError):
            await self._engine.tables.refresh()  # it may have been deleted and created again
            await self._engine.catch_up(name)
            return True
        return False
