"""What a node knows about its leader cluster and the tables that it follows, including their lag.

Every node has a Follower, since a switchover can make any cluster follow. `receiving` updates it.
"""

import asyncio
import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from regatta.base import clock, limits
from regatta.base.errors import NotFound, Outcome, PermissionDenied, Reason, Unavailable
from regatta.pb.following_pb2 import TablePosition
from regatta.replication.followed_table import FollowedTable
from regatta.replication.go_regatta import PATH
from regatta.replication.go_regatta.polling import Poller
from regatta.replication.lag import UNKNOWN, Shortfall
from regatta.replication.leader_connection import LeaderConnection
from regatta.replication.roles.keeper import RoleKeeper, newest_origin
from regatta.replication.roles.role import Generation
from regatta.replication.selection import TablePatterns
from regatta.replication.table_states import Availability
from regatta.tables.engine import Engine, Replica

NO_RESPONSE = "the leader has not responded yet"


@dataclass(frozen=True, slots=True)
class FollowerOptions:
    """What a cluster replicates, and how it presents itself to other clusters."""

    name: str
    own_addresses: Callable[[], Sequence[str]]  # returns the API addresses of its nodes
    selected: TablePatterns = field(default_factory=TablePatterns)
    delay_s: float = 0.0
    undelayed: TablePatterns = field(default_factory=TablePatterns)
    copies_max: int = 1
    copy_bytes_per_s: int = 0


class Follower:
    """A node's view of replication. Use it only on the event loop's thread, except where noted."""

    def __init__(
        self, engine: Engine, roles: RoleKeeper, link: LeaderConnection, options: FollowerOptions
    ) -> None:
        self._engine, self.roles, self.link = engine, roles, link
        self.options, self.name = options, options.name
        self.poller = Poller(engine, link)  # used if the leader is Go Regatta
        self.tables: dict[bytes, FollowedTable] = {}
        self.lagging: set[FollowedTable] = set()  # the tables that may lag
        self.hidden: set[bytes] = set()  # the leader's tables whose names are reserved here
        self.unverified: set[bytes] = set()  # tables whose stream began without their last write
        self._unlisted_s: dict[bytes, float] = {}  # when a table was found that is not in `tables`
        self.has_work = asyncio.Event()  # a table may have to start or stop its work

        self.path: Sequence[bytes] = []  # for `path`, `names` and `version`, see Ancestry
        self.names: Sequence[str] = []
        self.version = 0
        self.heard_generation = Generation()
        self.lost_revisions = range(0)
        self.heard_s = UNKNOWN  # when the revisions that the leader reported were current
        self.origin_offset_s: float | None = None  # the origin's time minus the monotonic clock
        self._taken_over_s = self._as_of_takeover_s = UNKNOWN  # see `note_takeover`

        self.problem = NO_RESPONSE  # empty while connected
        self.has_lost_leader = False  # a connection has failed, and not because of a hand-over
        self.has_unrelated_leader = False  # one has responded since the last connection
        self.connected = asyncio.Event()
        self._news = asyncio.Event()  # replaced after each heartbeat and each change of role
        self._is_complete = False  # this node has had all tables at some time since its start
        self.load_tables()
        engine.watches.origin_of = self._origin_of

    def add_table(self, name: bytes) -> FollowedTable:
        """Begin to follow a table."""
        table = self.tables[name] = FollowedTable(
            self._engine, name, self.has_work.set, self.delay_of(name), lambda: self.lost_revisions
        )
        self.lagging.add(table)
        return table

    def load_tables(self) -> None:
        """Forget the leader, and start from the tables that this cluster has stored as followed."""
        while self.tables:
            self.tables.popitem()[1].stop()
        self.lagging, self.hidden, self.heard_generation = set(), set(), Generation()
        self.lost_revisions = range(0)
        names = followed_names(self._engine)
        if self.accepts_writes:
            self._is_complete, names = True, []
        for name in names:
            self.add_table(name).measure(self.heard_s)
        origin = self.known_origin()
        self.path, self.names = [origin] if origin else [], []

    def followed_origin(self) -> bytes:
        """Return the ID of the cluster that the followed tables come from; empty without tables."""
        tables = self.tables.values()
        return newest_origin(
            table.origin()[0] if table.has_changed else table.upstream for table in tables
        )

    def known_origin(self) -> bytes:
        """Return the ID of the cluster to follow, by the role and the tables; empty if unknown."""
        return self.roles.role.origin_given(self.followed_origin())

    # The cluster's role.

    @property
    def accepts_writes(self) -> bool:
        """Whether this cluster is the leader. Thread-safe."""
        return self.roles.role.leads

    @property
    def origin(self) -> bytes:
        """The ID of the cluster that accepts the writes; empty if it is not known. Thread-safe."""
        return self.roles.role.identity if self.accepts_writes else b"".join(self.path[:1])

    @property
    def generation(self) -> Generation:
        """The newest generation of the origin that is known to have begun. Thread-safe."""
        return self.roles.role.generation_of(self.origin, self.heard_generation)

    def notify_waiters(self) -> None:
        """End all calls of `wait_for_beat`."""
        self._news.set()
        self._news = asyncio.Event()

    async def wait_until_connected(self, timeout_s: float) -> None:
        """Wait for a stream from the leader. Raises Unavailable."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self.connected.wait()
        if self.problem:
            raise Unavailable(
                f"{self.name} is not following its leader: {self.problem}",
                reason=Reason.LEADER_CLUSTER_UNREACHABLE,
                outcome=Outcome.NOT_APPLIED,
            )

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

    def leader_as_of(self, table: FollowedTable) -> float:
        """Return when the leader's revision of a table was last known to be current."""
        return min(self.heard_s, table.above.as_of_s)

    def as_of(self, table: FollowedTable) -> float:
        """Return the last time at which a table was known to have all writes. Thread-safe."""
        own_s, offset_s = table.lag.as_of_s, self.origin_offset_s
        as_of_s = min(self.leader_as_of(table), math.inf if own_s is None else own_s)
        # The last change may be a lost write if it came from a cluster that has been replaced.
        is_from_origin = table.upstream is not None and table.upstream.cluster in self.path[:1]
        if as_of_s == UNKNOWN and table.changed_ms and offset_s is not None and is_from_origin:
            return table.changed_ms / 1000 - offset_s  # it has all writes up to its last change
        return as_of_s

    def note_takeover(self) -> None:
        """Record that the cluster has just begun to lead, and how current this node was then."""
        self._taken_over_s, self._as_of_takeover_s = clock.monotonic(), self.as_of_s

    def own_as_of(self) -> float:
        """Return a time up to which this node has all writes, while its cluster accepts them."""
        as_of_s = self._engine.status.as_of_s
        # Before a takeover, the cluster's own logs may have lagged too.
        return as_of_s if as_of_s >= self._taken_over_s else min(as_of_s, self._as_of_takeover_s)

    def measured_as_of(self, name: bytes) -> float:
        """Return `as_of` for the present state of a table that is not local; it need not exist."""
        table = self.tables.get(name)
        if table is None:
            return UNKNOWN if name in self._engine.tables else self.heard_s
        if table.measure(self.heard_s):
            self.lagging.add(table)
        return self.as_of(table)

    def measure_changed(self) -> None:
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
        tables = [table for table in self.lagging if table.availability is Availability.OFFERED]
        plain = (other for other in tables if not other.delay_s and other.above == Shortfall())
        return min(map(self.as_of, plain), default=self.heard_s)

    @property
    def lagging_names(self) -> set[bytes]:
        """The tables whose `shortfall` may have changed with the last heartbeat."""
        return {table.name for table in self.lagging}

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
    def follows_go_regatta(self) -> bool:
        """Whether the leader is Go Regatta."""
        return self.path == PATH

    @property
    def missing_names(self) -> set[bytes]:
        """The leader's tables that this cluster has yet to create."""
        tables = self._engine.tables
        names = self.tables.keys() - tables.intact.keys() - tables.damaged.keys()
        return {name for name in names if not self.is_gone(name)}

    def find_unlisted(self) -> list[bytes]:
        """Return the followed tables that this node has not heard of, and that the leader lacks.

        Another node may have created one just before the leader stopped listing it. But a new table
        is also unknown until the next heartbeat, so only a later list counts.
        """
        tables, now_s = self._engine.tables, clock.monotonic()
        unknown = tables.followed - self.tables.keys() - self.hidden
        self._unlisted_s = {name: self._unlisted_s.get(name, now_s) for name in unknown}
        due = (name for name, found_s in self._unlisted_s.items() if found_s < self.heard_s)
        return sorted(filter(tables.is_followed, filter(self.options.selected.selects, due)))

    def is_gone(self, name: bytes) -> bool:
        """Return whether the leader no longer has a table."""
        return name in self.tables and self.tables[name].gone_s is not None

    async def will_follow(
        self, name: bytes, timeout_s: float = limits.leader_silence_s_max
    ) -> bool:
        """Ask whether a table will arrive that the leader has not listed. Raises RegattaError.

        A new or undeleted table takes writes before the leader's next heartbeat lists it.
        """
        if not self.options.selected.selects(name):
            return False
        try:
            await self.link.locate(TablePosition(table=name), timeout_s)
        except (NotFound, PermissionDenied):
            return False
        return True

    def is_local(self, name: bytes) -> bool:
        """Return whether this cluster accepts writes to a table itself."""
        return self.roles.accepts_writes(name)

    def oldest_leader_revision(self, name: bytes) -> int:
        """Return where the origin's history of a followed table begins; 0 if that is not known."""
        table = self.tables.get(name)
        return table.oldest_leader_revision if table else 0

    def may_delete(self, name: bytes) -> bool:
        """Return whether clients may delete a table here: it is local, or not being followed."""
        if name in self._engine.tables.hidden:
            return True
        table = self.tables.get(name)
        if table is None or self.is_local(name):
            return self.is_local(name)
        is_damaged = name in self._engine.tables.damaged
        is_stopped = table.needs_operator(table.origin()[0]) or table.difference
        return bool(self.has_lost_leader or is_stopped or self.is_gone(name) or is_damaged)

    @property
    def lack(self) -> str:
        """What is missing until the node first has all tables; then empty. Thread-safe."""
        if self._is_complete:
            return ""
        if not self.path:
            return f"no table has been received from the leader: {self.problem}"
        count = sum(table.availability is Availability.AWAITED for table in self.lagging.copy())
        self._is_complete = count == 0
        return f"tables still to be copied from the leader: {count}" if count else ""


def followed_names(engine: Engine) -> list[bytes]:
    """Return the names of the followed tables."""
    return sorted(filter(engine.tables.is_followed, engine.tables.followed.copy()))
