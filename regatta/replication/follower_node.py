"""Keeps the tables of a follower cluster's node equal to those of the leader cluster.

Every node has a stream to the leader cluster, and so knows its tables and the lag. A node requests
the entries of the tables whose Raft groups it leads, and opens a new stream when that set changes.

Every node has a Follower, since a switchover can make any cluster follow. A cluster that accepts
writes keeps connecting to its former leader, only to exchange news of promotions.
"""

import asyncio
import logging
import math
import random
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field

from regatta.base import clock, limits
from regatta.base.errors import FailedPrecondition, RegattaError, Unavailable, Unimplemented
from regatta.base.printable import printable, table_name
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.pb.members_pb2 import ADDED_TTLS, KEY_SPACES, SWITCHOVERS, ClusterRole
from regatta.replication.followed_table import GONE, INTERNAL_ERROR, UNSELECTED, FollowedTable
from regatta.replication.go_regatta import PATH
from regatta.replication.go_regatta.polling import Poller
from regatta.replication.initial_copy import HistoryMismatch, TableCopy, predates
from regatta.replication.lag import UNKNOWN, Lag, Shortfall, absolute_s, listed_s
from regatta.replication.leader_connection import NO_ADDRESS, LeaderConnection
from regatta.replication.offers import IS_OUTDATED
from regatta.replication.promotion import followed_names, step_down
from regatta.replication.proposals import Proposals
from regatta.replication.reports import name_characters_max
from regatta.replication.rewinding import rewind_from_history, rewind_position, shared_position
from regatta.replication.roles import identity_of, mark_replaced
from regatta.replication.selection import TablePatterns
from regatta.replication.table_states import Availability
from regatta.replication.throttle import Throttle
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import Engine, Replica, is_table_name
from regatta.tables.history.epochs import are_rivals, epoch_of, log_base, replaces

log = logging.getLogger("regatta.following")

OTHER_CLUSTER = (
    "its tables belong to another cluster, or to one that has lost its data directories. "
    "To follow it anyway, delete the tables here"
)
CANNOT_DELAY = (
    "it cannot apply --replication.delay: it has not reached its own leader, or it or the cluster "
    "that accepts the writes must be upgraded"
)
NOT_TAKEN_OVER = "it has not heard from the cluster to which this one has handed over"
NO_RESPONSE = "the leader has not responded yet"
first_retry_s = 0.05  # after a stream has failed; doubles with each failure
call_gap_s, call_gap_table_s = 0.02, 0.0002  # pause between two streams: fixed, and per table
call_s_max = 600.0  # lag is measured from the start of the stream, by two clocks that drift apart
problem_characters_max = 200


@dataclass(frozen=True, slots=True)
class FollowerOptions:
    """What a cluster replicates, and how it presents itself to other clusters."""

    name: str
    own_addresses: Callable[[], Sequence[str]]  # returns the API addresses of its nodes
    local_tables: frozenset[bytes] = frozenset()  # accept writes here while the cluster follows
    private_tables: frozenset[bytes] = frozenset()  # those of them that a switchover leaves here
    topic_tables: frozenset[bytes] = frozenset()  # those of them that Kafka fills
    selected: TablePatterns = field(default_factory=TablePatterns)
    delay_s: float = 0.0
    undelayed: TablePatterns = field(default_factory=TablePatterns)
    copies_max: int = 1
    copy_bytes_per_s: int = 0


class Follower:
    """Follows a leader cluster. Use it only on the event loop's thread, except where noted."""

    def __init__(self, engine: Engine, link: LeaderConnection, options: FollowerOptions) -> None:
        self._engine, self.link, self.options, self.name = engine, link, options, options.name
        self._wake = asyncio.Event()
        self.tables: dict[bytes, FollowedTable] = {}
        self.lagging: set[FollowedTable] = set()  # the tables that may lag
        self.path: Sequence[bytes] = []  # for `path`, `names` and `version`, see Ancestry
        self.names: Sequence[str] = []
        self.version = 0
        self.problem = NO_RESPONSE  # empty while connected
        self._logged: dict[str, str] = {}  # the last problem of each address, while disconnected
        self.connected = asyncio.Event()
        self.role_changed = asyncio.Event()  # cleared by the task that sends the reports
        self.unverified: set[bytes] = set()  # tables whose stream began without their last write
        self._news = asyncio.Event()  # replaced after each heartbeat and each change of role
        self.heard_s = UNKNOWN  # when the revisions that the leader reported were current
        self.origin_offset_s: float | None = None  # the origin's time minus the monotonic clock
        self._rival = UNKNOWN, b""  # when `note_rival` was called, and this cluster's ID then
        self._following_since_s = clock.monotonic()  # the start of the node, or its hand-over
        self._newest_revision = 0  # among all tables of the leader
        self._is_complete = False  # this node has had all tables at some time since its start
        self.poller = Poller(engine, link)  # used if the leader is Go Regatta
        self._proposals = Proposals(engine)
        self._copies = asyncio.Semaphore(options.copies_max)
        self._throttle = Throttle(options.copy_bytes_per_s)
        self._load_tables()
        link.prefer(engine.tables.role_record.role.addresses)
        self._role = self._current_role()
        if self.accepts_writes:
            self._forget_tables()
        engine.tables.is_local, engine.tables.on_role = self.is_local, self._on_role
        engine.watches.origin_of = self._origin_of
        self._task = asyncio.create_task(self._run(None))

    async def close(self) -> None:
        """Stop following."""
        self._engine.tables.on_role = None
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
        for table in self.tables.values():
            table.stop()
        await self.link.close()

    def _add_table(self, name: bytes) -> FollowedTable:
        table = FollowedTable(self._engine, name, self._wake.set, self.delay_of(name))
        self.tables[name] = table
        self.lagging.add(table)
        return table

    def _load_tables(self) -> None:
        """Add the tables that this cluster follows according to its storage."""
        for name in followed_names(self._engine):
            if name not in self.tables:
                self._add_table(name).measure(self.heard_s)
        cluster = self._followed_cluster()
        self.path, self.names = [cluster] if cluster else [], []

    def _followed_cluster(self) -> bytes:
        """Return the ID of the cluster that the followed tables come from; empty without tables."""
        tables = self.tables.values()
        origins = (one.origin()[0] if one.has_changed else one.upstream for one in tables)
        found = {one.cluster for one in origins if one is not None and one.cluster}
        if (role := self._engine.tables.role) is not None:
            found.add(role.origin)
        return max(found, key=epoch_of, default=b"")

    # The cluster's role.

    @property
    def identity(self) -> bytes:
        """The ID by which other clusters know this one; empty until it is needed. Thread-safe."""
        return identity_of(self._engine)

    @property
    def accepts_writes(self) -> bool:
        """Whether this cluster has no leader cluster, or has replaced it. Thread-safe."""
        role, own = self._engine.tables.role, self.identity
        if any(replaces(one, own) for one in self.path[:1]):
            return False
        if role is not None:
            return role.kind == ClusterRole.LEADER
        return epoch_of(own) > 0 or not self.link.is_configured

    @property
    def is_promoted(self) -> bool:
        """Whether this cluster accepts writes since a promotion or a switchover. Thread-safe."""
        has_changed = self._engine.tables.role is not None or epoch_of(self.identity) > 0
        return has_changed and self.accepts_writes

    @property
    def origin(self) -> bytes:
        """The ID of the cluster that accepts the writes; empty if it is not known."""
        return self.identity if self.accepts_writes else b"".join(self.path[:1])

    def note_rival(self) -> None:
        """Record that another cluster was promoted in place of the same leader as this one."""
        self._rival = clock.monotonic(), self.identity

    @property
    def has_rival(self) -> bool:
        """Whether that was recently reported, and this cluster accepts writes. Thread-safe."""
        noted_s, identity = self._rival
        is_recent = clock.monotonic() < noted_s + limits.successor_claim_s
        return is_recent and identity == self.identity and self.accepts_writes

    def _current_role(self) -> tuple[bool, bytes, tuple[str, ...]]:
        addresses = self._engine.tables.role_record.role.addresses
        return self.accepts_writes, self.identity, tuple(addresses)

    def _on_role(self) -> None:
        """Start or stop following after a switchover, a promotion, or the news of one."""
        before, self._role = self._role, self._current_role()
        role = self._engine.tables.role
        self._measure_changed()
        if self._role == before or (not before[1] and role is None):  # or it has got its first ID
            return
        self.version += 1
        if self.accepts_writes:
            self._forget_tables()
        elif role is not None:
            if before[0]:
                has_all = role.kind == ClusterRole.FOLLOWER
                self.heard_s = self._engine.status.as_of_s if has_all else UNKNOWN
                self.origin_offset_s, self._following_since_s = None, clock.monotonic()
                self._load_tables()
            self.problem = NO_RESPONSE
            self.connected.clear()
            self.link.prefer(role.addresses)
        self._task.cancel()
        self._task = asyncio.create_task(self._run(self._task))
        self.role_changed.set()
        self._announce()

    def _forget_tables(self) -> None:
        self._note_problem("this cluster accepts the writes")
        while self.tables:
            name, table = self.tables.popitem()
            table.stop()
            self._engine.tables.is_followed(name)  # refreshes the state
        self.lagging = set()

    def _announce(self) -> None:
        self._news.set()
        self._news = asyncio.Event()

    async def wait_for_beat(self) -> None:
        """Wait for the leader's next heartbeat or a change of role, but not for long."""
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.follower_beat_s):
                await self._news.wait()

    # Lag.

    @property
    def is_current(self) -> bool:
        """Whether the leader has recently had the updates of the origin. Thread-safe."""
        return clock.monotonic() - self.heard_s < limits.leader_silence_s_max

    @property
    def reaches_origin(self) -> bool:
        """Whether another cluster accepts the writes, and this node receives its updates."""
        return self.is_current and not (self.problem or self.accepts_writes)

    def delay_of(self, name: bytes) -> float:
        """Return for how long this cluster delays the changes to a table."""
        return 0.0 if name in self.options.undelayed else self.options.delay_s

    def origin_time_ms(self) -> int:
        """Return the time by which the origin stamps its writes; 0 if that is not known."""
        offset_s = self.origin_offset_s
        return 0 if offset_s is None else math.floor((clock.monotonic() + offset_s) * 1000)

    def as_of(self, table: FollowedTable) -> float:
        """Return the last time at which a table was known to have all writes. Thread-safe."""
        own_s, offset_s = table.lag.as_of_s, self.origin_offset_s
        as_of_s = min(self.heard_s, table.above.as_of_s, math.inf if own_s is None else own_s)
        # The last change may be a lost write if it came from a cluster that has been replaced.
        is_from_origin = table.upstream is not None and table.upstream.cluster in self.path[:1]
        if as_of_s == UNKNOWN and table.changed_ms and offset_s is not None and is_from_origin:
            return table.changed_ms / 1000 - offset_s  # it has all writes up to its last change
        return as_of_s

    def measured_as_of(self, name: bytes) -> float:
        """Return `as_of` for the present state of a table that is not local; it need not exist."""
        table = self.tables.get(name)
        if table is None:
            return UNKNOWN if name in self._engine.tables else self.heard_s
        if table.measure(self.heard_s):
            self.lagging.add(table)
        return self.as_of(table)

    def _measure_changed(self) -> None:
        """Notice changes of which the leader says nothing, such as a hold."""
        for table in self.tables.values():
            if table.has_changed and table.measure(self.heard_s):
                self.lagging.add(table)

    def _origin_of(self, replica: Replica) -> tuple[float, int] | None:
        name = self._engine.tables.name_of(replica.id)
        if not self._engine.tables.is_followed(name):
            return None
        as_of_s, table = self.measured_as_of(name), self.tables.get(name)
        return as_of_s, table.applied_index if table else 0

    @property
    def as_of_s(self) -> float:
        """The oldest `as_of` time among the tables that should not lag."""
        tables = [one for one in self.lagging if one.availability is Availability.OFFERED]
        plain = (one for one in tables if not one.delay_s and one.above == Shortfall())
        return min(map(self.as_of, plain), default=self.heard_s)

    @property
    def lagging_names(self) -> set[bytes]:
        """The tables whose `shortfall` may have changed with the last heartbeat."""
        return {one.name for one in self.lagging}

    def shortfall(self, name: bytes) -> Shortfall:
        """Return what the followers of this node must know about a table."""
        table = self.tables.get(name)
        if table is None:
            return Shortfall(UNKNOWN)
        as_of_s, problem = self.as_of(table), table.above.problem
        if hindrance := table.hindrance:
            problem = f"it {hindrance} in cluster {self.name}"
        delay_s = max(table.delay_s, table.above.delay_s)
        return Shortfall(as_of_s if as_of_s != self.heard_s else math.inf, problem, delay_s)

    # Tables.

    @property
    def follows_original(self) -> bool:
        """Whether the leader is Go Regatta."""
        return self.path == PATH

    @property
    def missing_names(self) -> set[bytes]:
        """The leader's tables that this cluster has yet to create."""
        tables = self._engine.tables
        names = self.tables.keys() - tables.intact.keys() - tables.damaged.keys()
        return {one for one in names if not self.is_gone(one)}

    def is_gone(self, name: bytes) -> bool:
        """Return whether the leader no longer has a table."""
        return name in self.tables and self.tables[name].gone_s is not None

    def is_local(self, name: bytes) -> bool:
        """Return whether this cluster accepts writes to a table itself."""
        tables = self._engine.tables
        if self.accepts_writes:
            tables.is_followed(name)  # refreshes the state, so the next write is handled natively
            return True
        return not tables.is_followed(name) if name in tables else name in self.options.local_tables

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
        count = sum(one.availability is Availability.AWAITED for one in self.lagging.copy())
        self._is_complete = count == 0
        return f"tables still to be copied from the leader: {count}" if count else ""

    # The stream.

    async def _run(self, previous: asyncio.Task[None] | None) -> None:
        if previous is not None:
            await asyncio.gather(previous, return_exceptions=True)
        if self.accepts_writes:
            self._is_complete = True
        if not self.link.address:
            self._note_problem(NO_ADDRESS)
        retry_s = first_retry_s
        while self.link.address:
            begun_s, is_refused = clock.monotonic(), False
            try:
                await self._engine.cluster_id()
                await self._follow()
                continue
            except RegattaError as error:
                is_refused = isinstance(error, FailedPrecondition)
                self._note_problem(f"{self.link.address}: {error}")
            except Exception:
                log.exception("replication failed and will be restarted")
                self._note_problem(INTERNAL_ERROR)
            has_lasted = clock.monotonic() - begun_s > limits.follower_retry_s
            retry_s = first_retry_s if has_lasted else min(2 * retry_s, limits.follower_retry_s)
            await self.link.move_on(ends_calls=not is_refused)
            await asyncio.sleep(random.uniform(retry_s / 2, retry_s))

    def _note_problem(self, problem: str) -> None:
        if self._logged.get(self.link.address) != problem and not self.accepts_writes:
            self._logged[self.link.address] = problem
            log.warning("not following the leader cluster: %s", problem)
        self.problem = problem
        self.connected.clear()
        self._measure_changed()
        for table in self.tables.values():
            table.on_reconnect()

    def _request(self) -> FollowRequest:
        """Return the request for a stream, without the positions."""
        options, role = self.options, self._engine.tables.role
        request = FollowRequest(cluster=self.identity, successor=role.successor if role else b"")
        request.knows_added_ttls = self._engine.peers.all_have(ADDED_TTLS)
        request.knows_key_spaces = self._engine.peers.all_have(KEY_SPACES)
        if self.accepts_writes:
            request.origin = self.identity
            request.addresses.extend(options.own_addresses()[: limits.successor_addresses_max])
        else:
            request.origin = self._followed_cluster()
            request.tables.extend(options.selected.patterns)
            request.delay_ms = math.ceil(options.delay_s * 1000)
            request.undelayed_tables.extend(options.undelayed.patterns)
        return request

    async def _follow(self) -> None:
        """Run one stream, and return when a new one is needed. Raises RegattaError."""
        asked = [(one, one.position) for one in self.tables.values() if one.position is not None]
        request = self._request()
        request.positions.extend(one.identify(position) for one, position in asked)
        self.unverified = {one.table for one in request.positions if not one.last_write.written_ms}
        begun_s = clock.monotonic()
        call = asyncio.create_task(self._receive(request, begun_s))
        call.add_done_callback(lambda _: self._wake.set())
        try:
            while not call.done():
                await self._wait()
                if self.connected.is_set():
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

    async def _wait(self) -> None:
        """Wait until woken, or for the poll interval: changes of Raft leaders are not signalled."""
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.follower_look_s):
                await self._wake.wait()
        self._wake.clear()

    def _advance(self) -> None:
        """Let each table start or stop its work, and forget deleted tables."""
        self._measure_changed()
        may_delete = self.is_current and any(one.gone_s is None for one in self.tables.values())
        # Without revision offsets, the indexes of a promoted log must be above the revisions.
        has_offsets = self._engine.peers.all_have(SWITCHOVERS)
        base = 0 if has_offsets else log_base(self._newest_revision, len(self.path))
        for table in list(self.tables.values()):
            table.advance(self._copy, may_delete=may_delete, log_base=base)
            if table.gone_s is not None and table.name not in self._engine.tables.followed:
                self.lagging.discard(self.tables.pop(table.name))

    async def _copy(self, replica: Replica, name: bytes) -> None:
        """Replace a table with a full copy. Raises RegattaError."""
        async with self._copies:
            await self.connected.wait()
            received = self.tables[name].copied_write
            if not self.follows_original and await self._check_or_rewind(replica, name):
                log.warning("rewound table %s with its history", table_name(name))
                return
            source = self.poller.copy if self.follows_original else self.link.copy
            copy = TableCopy(self._engine, replica, name, self.path[0], received)
            last = await copy.stage(source, self._throttle)
        await asyncio.sleep(self.delay_of(name) - last.unchanged_ms / 1000)
        await copy.finish(last)
        log.info(
            "copied table %s from %s, which sent %d bytes",
            *(table_name(name), self.link.address, copy.byte_count),
        )

    async def _check_or_rewind(self, replica: Replica, name: bytes) -> bool:
        """Return True if a table that has diverged could be rewound without a copy.

        Raises HistoryMismatch if a copy would overwrite writes that nobody has saved.
        """
        upstream = self.tables[name].origin()[0]
        if upstream is None or not upstream.revision:
            return False
        if upstream.has_diverged:
            shared = await rewind_position(self._engine, self.link, name)
            return bool(shared.revision) and await rewind_from_history(
                self._engine, replica, self.path[0], shared
            )
        shared = await shared_position(self._engine, self.link, name)
        if 0 < shared.revision < upstream.revision:
            raise HistoryMismatch(f"the leader has lost the writes after {shared.revision}")
        return False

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
                    self._check_takeover(response, begun_s)
                    await self._check_origin(response)
                    self._begin(response)
                for batch in response.batches:
                    if table := self.tables.get(batch.table):
                        table.apply(batch, self._source_of(table), self._proposals)
                if response.HasField("as_of_ms"):
                    self._take_beat(response, begun_s)
                for end in response.ends:
                    if table := self.tables.get(end.table):
                        table.end(end, self._proposals)
                        self.lagging.add(table)
                await self._proposals.wait()

    def _source_of(self, table: FollowedTable) -> bytes:
        """Return the ID of the cluster that a table's next batch is known to come from.

        After a promotion, a relay may still send writes that only the replaced leader had.
        """
        if table.upstream is None or min(self.heard_s, table.above.as_of_s) > UNKNOWN:
            return self.path[0]
        return table.upstream.cluster

    def _check_takeover(self, first: FollowResponse, begun_s: float) -> None:
        """Raise Unavailable for a relay whose tables may still come from this cluster.

        The hand-over has given this cluster a new ID, so the path does not reveal that loop.
        """
        role, is_relay = self._engine.tables.role, len(first.path) > 1
        has_handed_over = role and role.successor and role.origin == first.path[0]
        if has_handed_over and is_relay and listed_s(first, begun_s) <= self._following_since_s:
            raise Unavailable(NOT_TAKEN_OVER)

    async def _check_origin(self, first: FollowResponse) -> None:
        """Raise FailedPrecondition for the wrong cluster; step down for a promoted successor."""
        engine, origin, own = self._engine, first.path[0], self.identity
        known = own if self.accepts_writes else self._followed_cluster()
        if self.accepts_writes and are_rivals(origin, own):
            self.note_rival()
            raise FailedPrecondition("it was promoted, too")
        if (self.accepts_writes or known not in (b"", origin)) and not replaces(origin, known):
            raise FailedPrecondition(IS_OUTDATED if replaces(known, origin) else OTHER_CLUSTER)
        if replaces(origin, own):
            local = self.options.local_tables
            if self.accepts_writes and engine.peers.all_have(SWITCHOVERS):
                await mark_replaced(engine, origin, (), local)  # starts a new stream
            # After further promotions, the revisions refer to the last promotion, not to this one.
            is_next = epoch_of(origin) == epoch_of(own) + 1
            parted = {one.name: one.promoted_revision for one in first.tables if is_next}
            role = engine.tables.role
            await step_down(engine, origin, parted, local.union(role.local_tables if role else ()))
            for name in engine.tables.followed - self.tables.keys():
                self._add_table(name)
        if self.options.delay_s and not first.origin_time_ms:
            raise FailedPrecondition(CANNOT_DELAY)

    def _begin(self, first: FollowResponse) -> None:
        """Handle the first response of a stream."""
        names = [printable(one[:name_characters_max]) for one in first.names]
        if self.path and self.path[0] != first.path[0]:  # both may have accepted writes for a while
            self.heard_s = UNKNOWN
            for table in self.tables.values():
                table.lag = Lag()
        if (self.path, self.names) != (list(first.path), names):
            self.path, self.names, self.version = list(first.path), names, self.version + 1
            self._role = self._current_role()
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
            if not told.is_deleted and self.options.selected.selects(told.name):
                self._note_listed(told, table, begun_s, is_first=bool(response.path))
            elif table is not None:
                self._note_gone(table)
        now_s = clock.monotonic()
        self.heard_s = min(listed_s(response, begun_s), now_s)
        if response.origin_time_ms:
            self.origin_offset_s = response.origin_time_ms / 1000 - begun_s
        self.lagging = {one for one in self.lagging if one.measure(self.heard_s)}
        self._announce()
        # A young stream proves nothing about the node: the follower may have read it slowly.
        age_s = now_s - absolute_s(response.as_of_ms, begun_s)
        if age_s > limits.leader_silence_s_max < now_s - begun_s and self.link.has_choice:
            age = f"{age_s:.0f} s old" if age_s < math.inf else "of unknown age"
            raise Unavailable(f"its tables are {age}")

    def _note_listed(
        self,
        told: FollowResponse.Table,
        table: FollowedTable | None,
        begun_s: float,
        *,
        is_first: bool,
    ) -> None:
        # A table that appears with a new stream may be old, but newly permitted.
        before_s = UNKNOWN if is_first and table is None else self.heard_s
        if table is None:
            if told.name in self.options.local_tables or not is_table_name(told.name):
                return
            table = self._add_table(told.name)
        if told.HasField("history_retention_ms"):
            options = told.history_retention_ms, told.quota_bytes, told.quota_keys
            table.set_options(TableOptions(*options))
        if table.gone_s is not None:
            table.gone_s, self.version = None, self.version + 1
        if not table.lag.leader_revision:
            self._wake.set()
        if told.revision != table.lag.leader_revision or not told.revision:
            self._newest_revision = max(self._newest_revision, told.revision)
            table.hear(told.revision, before_s)
        as_of_s = absolute_s(told.as_of_ms, begun_s) if told.HasField("as_of_ms") else math.inf
        problem = printable(told.problem[:problem_characters_max])
        table.above = Shortfall(as_of_s, problem, told.delay_ms / 1000)
        self.lagging.add(table)

    def _note_gone(self, table: FollowedTable) -> None:
        upstream, is_selected = table.origin()[0], self.options.selected.selects(table.name)
        table.is_orphan = is_selected and predates(upstream, self.origin)
        if table.gone_s is None:
            if not (table.is_orphan or table.needs_operator(upstream)):
                reason = GONE if is_selected else UNSELECTED
                name = table_name(table.name)
                log.warning("table %s will be deleted in a day because %s", name, reason)
            table.gone_s, self.version = clock.monotonic(), self.version + 1
            table.hear(0, self.heard_s)
            table.stop()
            self.lagging.add(table)
