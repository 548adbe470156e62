"""Keeps the tables of a follower cluster's node equal to those of the leader cluster.

Every node has a stream to the leader cluster, and so knows its tables and the lag. A node requests
the entries of the tables whose Raft groups it leads, and opens a new stream when that set changes.
A promoted cluster keeps connecting, only to learn whether another cluster was promoted after it.
"""

import asyncio
import logging
import random
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress

from regatta.base import clock, limits
from regatta.base.errors import FailedPrecondition, RegattaError, Unavailable, Unimplemented
from regatta.base.printable import table_name
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.pb.members_pb2 import ADDED_TTLS, KEY_SPACES
from regatta.replication.followed_table import GONE, INTERNAL_ERROR, FollowedTable
from regatta.replication.go_regatta import PATH
from regatta.replication.go_regatta.polling import Poller
from regatta.replication.initial_copy import TableCopy
from regatta.replication.leader_connection import LeaderConnection
from regatta.replication.offers import IS_OUTDATED
from regatta.replication.promotion import followed_names, step_down
from regatta.replication.proposals import Proposals
from regatta.replication.table_states import Availability
from regatta.replication.throttle import Throttle
from regatta.tables.engine import Engine, Replica, is_table_name
from regatta.tables.history.epochs import epoch_of, log_base, replaces

log = logging.getLogger("regatta.following")

OTHER_CLUSTER = (
    "its tables belong to another cluster, or to one that has lost its data directories. "
    "To follow it anyway, delete the tables here"
)
first_retry_s = 0.05  # after a stream has failed; doubles with each failure
call_gap_s, call_gap_table_s = 0.02, 0.0002  # pause between two streams: fixed, and per table
call_s_max = 600.0  # lag is measured from the start of the stream, by two clocks that drift apart


class Follower:
    """Follows a leader cluster. Use it only on the event loop's thread, except where noted."""

    def __init__(
        self,
        engine: Engine,
        link: LeaderConnection,
        *,
        local_tables: frozenset[bytes],
        copies_max: int,
        copy_bytes_per_s: int,
        name: str = "default",
    ) -> None:
        """*name* is this cluster's name, which the leader shows as the forwarder of writes."""
        self.name = name
        self._engine, self.link, self.local_tables = engine, link, local_tables
        engine.tables.is_follower = True
        self._wake = asyncio.Event()
        self.tables = {name: self._new_table(name) for name in followed_names(engine)}
        cluster = self._followed_cluster()
        self.path: Sequence[bytes] = [cluster] if cluster else []  # `path`, `version`: see Ancestry
        self.version = 0
        self.problem = "the leader has not responded yet"  # empty while connected
        self._logged: dict[str, str] = {}  # the last problem of each address, while disconnected
        self.connected = asyncio.Event()
        self.heard_s = clock.monotonic()  # when the revisions that the leader reported were current
        # The tables that may lag.
        self._behind = {one for one in self.tables.values() if one.measure(self.heard_s)}
        self._newest_revision = 0  # among all tables of the leader
        self._is_complete = False  # this node has had all tables at some time since its start
        self.poller = Poller(engine, link)  # used if the leader is Go Regatta
        self._proposals = Proposals(engine)
        self._copies = asyncio.Semaphore(copies_max)
        self._throttle = Throttle(copy_bytes_per_s)
        self._task = asyncio.create_task(self._run())

    async def close(self) -> None:
        """Stop following."""
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
        for table in self.tables.values():
            table.stop()
        await self.link.close()

    def _new_table(self, name: bytes) -> FollowedTable:
        return FollowedTable(self._engine, name, self._wake.set)

    def _followed_cluster(self) -> bytes:
        """Return the ID of the cluster that the followed tables come from; empty without tables."""
        origins = (table.origin()[0] for table in self.tables.values())
        found = {one.cluster for one in origins if one is not None and one.cluster}
        return max(found, key=epoch_of, default=b"")

    # Status.

    @property
    def is_promoted(self) -> bool:
        """Whether this cluster has replaced its leader and accepts writes. Thread-safe."""
        own = self._engine.tables.cluster_id
        return epoch_of(own) > 0 and not any(replaces(one, own) for one in self.path[:1])

    @property
    def reaches_origin(self) -> bool:
        """Whether another cluster accepts the writes, and this node receives its updates."""
        is_current = clock.monotonic() - self.heard_s < limits.leader_silence_s_max
        return is_current and not (self.problem or self.is_promoted)

    def as_of(self, table: FollowedTable) -> float:
        """Return the last time at which a table was known to be up to date. Thread-safe."""
        as_of_s = table.lag.as_of_s
        return self.heard_s if as_of_s is None else min(as_of_s, self.heard_s)

    @property
    def as_of_s(self) -> float:
        """The oldest `as_of` time among the tables that other clusters can follow."""
        followed = [one for one in self._behind.copy() if one.availability is Availability.OFFERED]
        return min(map(self.as_of, followed), default=self.heard_s)

    @property
    def stopped_count(self) -> int:
        """The number of tables that need an operator. Thread-safe."""
        differing = {one for one in self.tables.copy().values() if one.difference}
        return len(differing.union(one for one in self._behind.copy() if one.is_stopped))

    @property
    def follows_original(self) -> bool:
        """Whether the leader is Go Regatta."""
        return self.path == PATH

    def is_gone(self, name: bytes) -> bool:
        """Return whether the leader no longer has a table."""
        return name in self.tables and self.tables[name].gone_s is not None

    def is_local(self, name: bytes) -> bool:
        """Return whether this cluster accepts writes to a table itself."""
        tables = self._engine.tables
        if self.is_promoted:
            tables.is_followed(name)  # refreshes the state, so the next write is handled natively
            return True
        return not tables.is_followed(name) if name in tables else name in self.local_tables

    def may_delete(self, name: bytes) -> bool:
        """Return whether clients may delete a table here: it is local, or not being followed."""
        table = self.tables.get(name)
        if table is None or self.is_local(name):
            return self.is_local(name)
        is_damaged = name in self._engine.tables.damaged
        is_stopped = table.needs_operator(table.origin()[0]) or table.difference
        return bool(self.problem or is_stopped or self.is_gone(name) or is_damaged)

    @property
    def lack(self) -> str:
        """What is missing until the node first has all tables; then empty. Thread-safe."""
        if self._is_complete:
            return ""
        if not self.path:
            return f"no table has been received from the leader: {self.problem}"
        count = sum(one.availability is Availability.AWAITED for one in self._behind.copy())
        self._is_complete = count == 0
        return f"tables still to be copied from the leader: {count}" if count else ""

    @property
    def notice(self) -> str:
        """A short reason why replication is impaired, or an empty string. Thread-safe."""
        if self.problem:
            return f"not following the leader cluster: {self.problem}"
        count = self.stopped_count
        return f"{count} tables are not followed: see `regatta replication status`" if count else ""

    # The stream.

    async def _run(self) -> None:
        retry_s = first_retry_s
        while True:
            begun_s = clock.monotonic()
            try:
                await self._follow(await self._engine.cluster_id())
                continue
            except RegattaError as error:
                self._note_problem(f"{self.link.address}: {error}")
            except Exception:
                log.exception("replication failed and will be restarted")
                self._note_problem(INTERNAL_ERROR)
            has_lasted = clock.monotonic() - begun_s > limits.follower_retry_s
            retry_s = first_retry_s if has_lasted else min(2 * retry_s, limits.follower_retry_s)
            await self.link.move_on()
            await asyncio.sleep(random.uniform(retry_s / 2, retry_s))

    def _note_problem(self, problem: str) -> None:
        if self._logged.get(self.link.address) != problem and not self.is_promoted:
            self._logged[self.link.address] = problem
            log.warning("not following the leader cluster: %s", problem)
        self.problem = problem
        self.connected.clear()
        for table in self.tables.values():
            table.on_reconnect()

    async def _follow(self, own: bytes) -> None:
        """Run one stream, and return when a new one is needed. Raises RegattaError."""
        if self.is_promoted:
            self._forget_tables()
        asked = [(one, one.position) for one in self.tables.values() if one.position is not None]
        request = FollowRequest(cluster=own, positions=[position for _, position in asked])
        request.origin = own if self.is_promoted else self._followed_cluster()
        request.knows_added_ttls = self._engine.peers.all_have(ADDED_TTLS)
        request.knows_key_spaces = self._engine.peers.all_have(KEY_SPACES)
        begun_s = clock.monotonic()
        call = asyncio.create_task(self._receive(request, begun_s))
        call.add_done_callback(lambda _: self._wake.set())
        try:
            while not call.done():
                await self._wait()
                if self.connected.is_set():
                    if self.is_promoted:
                        return
                    self._advance()
                wanted = [(one, one.position) for one in self.tables.values() if one.position]
                is_same = len(wanted) == len(asked) and all(
                    new[1] is old[1] for new, old in zip(wanted, asked, strict=True)
                )
                if not is_same or clock.monotonic() > begun_s + call_s_max:
                    break
            gap_s = call_gap_s + call_gap_table_s * len(self.tables)
            await asyncio.sleep(begun_s + gap_s - clock.monotonic())
            if call.done():
                call.result()
        finally:
            call.cancel()
            await asyncio.gather(call, return_exceptions=True)

    def _forget_tables(self) -> None:
        self._note_problem("this cluster was promoted")
        while self.tables:
            self.tables.popitem()[1].stop()
        self._behind = set()

    async def _wait(self) -> None:
        """Wait until woken, or for the poll interval: changes of Raft leaders are not signalled."""
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.follower_look_s):
                await self._wake.wait()
        self._wake.clear()

    def _advance(self) -> None:
        """Let each table start or stop its work, and forget deleted tables."""
        is_current = clock.monotonic() - self.heard_s < limits.leader_silence_s_max
        may_delete = is_current and any(one.gone_s is None for one in self.tables.values())
        base = log_base(self._newest_revision, len(self.path))
        for table in list(self.tables.values()):
            table.advance(self._copy, may_delete=may_delete, log_base=base)
            if table.gone_s is not None and table.name not in self._engine.tables.followed:
                self._behind.discard(self.tables.pop(table.name))

    async def _copy(self, replica: Replica, name: bytes) -> None:
        async with self._copies:
            await self.connected.wait()
            source = self.poller.copy if self.follows_original else self.link.copy
            copy = TableCopy(self._engine, replica, name, self.path[0])
            await copy.run(source, self._throttle)
        log.info(
            "copied table %s from %s, which sent %d bytes",
            *(table_name(name), self.link.address, copy.byte_count),
        )

    # Responses.

    async def _receive(self, request: FollowRequest, begun_s: float) -> None:
        try:
            await self._take(self.link.follow(request), begun_s)
        except Unimplemented:
            await self._take(self.poller.follow(request, begun_s), begun_s)

    async def _take(self, responses: AsyncGenerator[FollowResponse], begun_s: float) -> None:
        async with aclosing(responses):
            async for response in responses:
                if response.path:
                    await self._check_origin(response)
                    self._begin(response)
                for batch in response.batches:
                    if table := self.tables.get(batch.table):
                        table.apply(batch, self.path[0], self._proposals)
                if response.HasField("as_of_ms"):
                    self._take_beat(response, begun_s)
                for end in response.ends:
                    if table := self.tables.get(end.table):
                        table.end(end, self._proposals)
                        self._behind.add(table)
                await self._proposals.wait()

    async def _check_origin(self, first: FollowResponse) -> None:
        """Raise FailedPrecondition for the wrong cluster; step down for a promoted successor."""
        origin, own = first.path[0], self._engine.tables.cluster_id
        known = own if self.is_promoted else self._followed_cluster()
        if known not in (b"", origin) and not replaces(origin, known):
            raise FailedPrecondition(IS_OUTDATED if replaces(known, origin) else OTHER_CLUSTER)
        if replaces(origin, own):
            # After further promotions, the revisions refer to the last promotion, not to this one.
            is_next = epoch_of(origin) == epoch_of(own) + 1
            parted = {one.name: one.promoted_revision for one in first.tables if is_next}
            await step_down(self._engine, origin, parted, self.local_tables)
            for name in self._engine.tables.followed - self.tables.keys():
                self._behind.add(self.tables.setdefault(name, self._new_table(name)))

    def _begin(self, first: FollowResponse) -> None:
        """Handle the first response of a stream."""
        if self.path != list(first.path):
            self.path, self.version = list(first.path), self.version + 1
        for name in self.tables.keys() - {one.name for one in first.tables}:
            self._note_gone(self.tables[name])
        if not self.connected.is_set():
            log.info("following %s, which has %d tables", self.link.address, len(first.tables))
        self.problem = ""
        self._logged.clear()
        self.connected.set()
        self._wake.set()

    def _take_beat(self, response: FollowResponse, begun_s: float) -> None:
        """Record the leader's revisions. Raises Unavailable if another node may be more recent."""
        for told in response.tables:
            table = self.tables.get(told.name)
            if not told.is_deleted:
                self._note_listed(told, table)
            elif table is not None:
                self._note_gone(table)
        self.heard_s = min(begun_s + response.as_of_ms / 1000, now_s := clock.monotonic())
        self._behind = {one for one in self._behind if one.measure(self.heard_s)}
        # A young stream proves nothing about the node: the follower may have read it slowly.
        is_stale = now_s - self.heard_s > limits.leader_silence_s_max < now_s - begun_s
        if is_stale and self.link.has_choice:
            raise Unavailable(f"its tables are {now_s - self.heard_s:.0f} s old")

    def _note_listed(self, told: FollowResponse.Table, table: FollowedTable | None) -> None:
        if told.name in self.local_tables or not is_table_name(told.name):
            return
        if table is None:
            table = self.tables[told.name] = self._new_table(told.name)
        if told.HasField("history_retention_ms"):
            table.set_retention(told.history_retention_ms)
        if table.gone_s is not None:
            table.gone_s, self.version = None, self.version + 1
        if not table.lag.leader_revision:
            self._wake.set()
        if told.revision != table.lag.leader_revision or not told.revision:
            self._newest_revision = max(self._newest_revision, told.revision)
            table.lag.hear(told.revision, self.heard_s)
            self._behind.add(table)

    def _note_gone(self, table: FollowedTable) -> None:
        if table.gone_s is None:
            if not table.needs_operator(table.origin()[0]):
                name = table_name(table.name)
                log.warning("table %s will be deleted in a day because %s", name, GONE)
            table.gone_s, self.version = clock.monotonic(), self.version + 1
            table.lag.hear(0, self.heard_s)
            table.stop()
            self._behind.add(table)
