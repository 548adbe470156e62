"""Decides which tables a node offers to follower clusters: its own, or those that it follows."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import NamedTuple, Protocol

from regatta.base import limits
from regatta.base.errors import DataLoss, FailedPrecondition, Reason, ResourceExhausted, Unavailable
from regatta.pb.following_pb2 import TablePosition
from regatta.pb.members_pb2 import HISTORY
from regatta.replication.go_regatta import PATH
from regatta.replication.lag import Shortfall
from regatta.replication.leader_connection import LeaderConnection
from regatta.replication.roles.keeper import RoleKeeper
from regatta.replication.roles.role import Generation, RoleCause, RoleState
from regatta.replication.throttle import Throttle
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Engine, Replica, Timeline
from regatta.tables.history.continuation import Diverged, lost_in_recovery
from regatta.tables.history.epochs import replaces
from regatta.tables.history.revisions import last_promotion, newest_revision

IS_OUTDATED = "its tables come from a cluster that was replaced by a promotion"
MAY_BE_LOST = "a node was recovered, and may have lost revision {}"


class Ancestry(Protocol):
    """What a follower's node knows about its upstream clusters."""

    path: Sequence[bytes]  # their IDs, starting with the one that accepts writes; empty if unknown
    names: Sequence[str]  # their names, as far as they are known
    name: str  # that of this cluster
    version: int  # increases when the path or the set of tables changes
    link: LeaderConnection
    roles: RoleKeeper
    lost_revisions: range  # of the tables that a recovery of the first cluster may have lost
    heard_s: float  # when the tables without a shortfall were last up to date

    @property
    def accepts_writes(self) -> bool:
        """Whether there are none, or this cluster has replaced them."""

    @property
    def generation(self) -> Generation:
        """The newest generation of the first cluster."""

    @property
    def as_of_s(self) -> float:
        """The last time at which all tables that should not lag were up to date."""

    @property
    def lagging_names(self) -> set[bytes]:
        """The tables that may have a shortfall, other than their delay."""

    def own_as_of(self) -> float:
        """Return a time up to which this node has all writes, if `accepts_writes` holds."""

    def origin_time_ms(self) -> int:
        """Return the time of the first cluster; 0 if that is not known."""

    def shortfall(self, name: bytes) -> Shortfall:
        """Return how a table differs from one that is up to date."""

    @property
    def lack(self) -> str:
        """What is missing until this node first has all of their tables; then empty."""

    @property
    def missing_names(self) -> set[bytes]:
        """Their tables that this cluster has yet to create."""

    def oldest_leader_revision(self, name: bytes) -> int:
        """Return where the first cluster's history of a table begins; 0 if that is not known."""

    def is_gone(self, name: bytes) -> bool:
        """Return whether they no longer have a table."""


class Offer(NamedTuple):
    """A table that can be followed now."""

    replica: Replica
    table: TableState
    revision: int


def write_time_ms(engine: Engine) -> int:
    """Return the time by which this cluster stamps its writes; 0 if it does not, or unknown."""
    with suppress(FailedPrecondition, Unavailable):
        return engine.time_ms() if engine.peers.all_have(HISTORY) else 0
    return 0


def is_from(cluster: bytes, path: Sequence[bytes]) -> bool:
    """Return whether a cluster is the first one of a path, or was replaced by it."""
    return any(cluster == origin or replaces(origin, cluster) for origin in path[:1])


class Offers:
    """The tables that followers may receive. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Ancestry | None, bytes_per_s: int) -> None:
        """*bytes_per_s* limits the total sent to all followers; 0 means no limit."""
        self._engine, self._follower = engine, follower
        self.throttle = Throttle(bytes_per_s)
        self._renewed_count = 0
        self._copies: Counter[str] = Counter()  # in progress, by subject

    @property
    def _upstream(self) -> Ancestry | None:
        return None if self._follower is None or self._follower.accepts_writes else self._follower

    def is_origin(self, name: bytes) -> bool:
        """Return whether a table is written here, or comes directly from Go Regatta."""
        if self._upstream is None:  # a promotion may not have reached the table yet
            return not self._engine.tables.is_followed(name)
        return self._upstream.path == PATH

    async def is_lost_upstream(self, position: TablePosition) -> bool:
        """Return whether the origin lacks a revision. Raises RegattaError."""
        if self._upstream is None:
            return False
        found = await self._upstream.link.locate(position)
        return found.is_lost or 0 < found.revision < position.revision

    def loss_at(
        self, snapshot: ReadSnapshot, offer: Offer, position: TablePosition
    ) -> Diverged | None:
        """Return the error for a position that a recovery of the origin may have lost."""
        table, revision = offer.table, position.revision
        if table.meta.upstream is not None or position.incarnation == table.incarnation:
            return None
        lost, gap = self._engine.status.lost_revisions, last_promotion(snapshot, table)
        is_in_doubt = revision < lost.earlier_end
        if gap is None or not gap.is_recovery:  # it may replace a table that the survivor lacked
            is_in_doubt = is_in_doubt or lost.start <= revision < lost.end
        elif loss := lost_in_recovery(gap, revision):
            return loss
        return Diverged(MAY_BE_LOST.format(revision)) if is_in_doubt else None

    @property
    def lack(self) -> str:
        """Why the list of tables may be incomplete, or an empty string."""
        return self._upstream.lack if self._upstream else ""

    @contextmanager
    def copy_slot(self, subject: str, *, may_take_all: bool) -> Iterator[None]:
        """Reserve a slot for sending a full copy. Raises ResourceExhausted if none is free.

        Unless *may_take_all* is set, a subject must leave one slot to other subjects.
        """
        count, count_max = self._copies.total(), limits.follower_copies_max
        if count >= count_max or (not may_take_all and self._copies[subject] >= count_max - 1):
            raise ResourceExhausted(
                f"it is already sending {count} copies to other followers", reason=Reason.OVERLOADED
            )
        self._copies[subject] += 1
        try:
            yield
        finally:
            self._copies[subject] -= 1

    def renew(self) -> None:
        """Make all followers reconnect, because their permissions may have changed."""
        self._renewed_count += 1

    @property
    def version(self) -> tuple[int, bytes]:
        """A value that changes whenever followers must reconnect."""
        count = self._renewed_count + (self._follower.version if self._follower else 0)
        return count, self._engine.tables.cluster_id

    @property
    def as_of_s(self) -> tuple[float, float]:
        """When the tables that should not lag were up to date, and those without a shortfall."""
        if self._upstream is not None:
            return self._upstream.as_of_s, self._upstream.heard_s
        as_of_s = self._follower.own_as_of() if self._follower else self._engine.status.as_of_s
        return as_of_s, as_of_s

    @property
    def lagging_names(self) -> set[bytes]:
        """The tables that may have a shortfall, other than their delay."""
        return self._upstream.lagging_names if self._upstream else set()

    @property
    def missing_names(self) -> set[bytes]:
        """The tables that the origin has, and that this cluster has yet to create."""
        return self._upstream.missing_names if self._upstream else set()

    def shortfall(self, name: bytes) -> Shortfall:
        """Return how a listed table differs from one that is up to date."""
        return self._upstream.shortfall(name) if self._upstream else Shortfall()

    def table_as_of_s(self, name: bytes) -> float:
        """Return the last time at which a listed table had all of the origin's writes."""
        return min(self.as_of_s[1], self.shortfall(name).as_of_s)

    def origin_time_ms(self) -> int:
        """Return the time by which the origin stamps its writes; 0 if it does not, or unknown."""
        return self._upstream.origin_time_ms() if self._upstream else write_time_ms(self._engine)

    @property
    def names(self) -> list[str]:
        """The names of the clusters from the origin to this one, as far as they are known."""
        own = [self._follower.name] if self._follower else []
        return [*(self._upstream.names if self._upstream else ()), *own]

    @property
    def generation_number(self) -> int | None:
        """The number of the origin's newest generation, if it is known."""
        return self._follower.generation.number if self._follower else None

    @property
    def lost_revisions(self) -> range:
        """The revisions of the tables that a recovery of the origin may have lost."""
        if self._upstream is not None:
            return self._upstream.lost_revisions
        lost = self._engine.status.lost_revisions
        return range(lost.start, lost.end)

    def oldest_revision(self, snapshot: ReadSnapshot, name: bytes) -> int:
        """Return where the origin's history of an offered table begins; 0 if that is not known."""
        if self._upstream is not None:
            return self._upstream.oldest_leader_revision(name)
        with suppress(DataLoss):
            return Timeline(snapshot, name).oldest.revision
        return 0

    async def path(self, follower: bytes = b"", origin: bytes = b"") -> list[bytes]:
        """Return the IDs of the clusters from the origin to this one.

        *follower* is the ID of the requesting cluster, and *origin* is where its tables come from.
        """
        if self._upstream is not None and not self._upstream.path:
            raise Unavailable(
                "it is a follower itself, and has not reached its leader yet",
                reason=Reason.LEADER_CLUSTER_UNREACHABLE,
            )
        cluster = await self._engine.cluster_id()
        identity = self._follower.roles.role.identity if self._follower else cluster
        path = [*(self._upstream.path if self._upstream else ()), identity]
        if follower in path:
            raise FailedPrecondition("replication loop: it follows the requesting cluster")
        if replaces(origin, path[0]):
            raise FailedPrecondition(IS_OUTDATED)
        return path

    def is_listed(self, name: bytes) -> bool:
        """Return whether a table is listed to followers, even if it cannot be sent yet."""
        tables = self._engine.tables
        if self._follower is None:
            return not tables.is_followed(name)
        if self._upstream is None:
            roles = self._follower.roles
            is_own = roles.is_starting_writes or not tables.is_followed(name)
            return is_own and name not in roles.local_names
        return name in tables.followed and not self._upstream.is_gone(name)

    def promoted_revision(self, snapshot: ReadSnapshot, offer: Offer) -> int:
        """Return the last revision that a table received from the replaced cluster, or 0."""
        role = self._follower and self._follower.roles.role
        if not (role and role.leads and role.cause is RoleCause.PROMOTION):
            return 0
        if offer.table.meta.upstream is not None:  # the promotion has not reached the table yet
            return offer.revision
        promotion = last_promotion(snapshot, offer.table)
        return promotion.revision if promotion and not promotion.is_recovery else 0

    def require(self, snapshot: ReadSnapshot, name: bytes) -> Offer:
        """Return the result of `find`. Raises Unavailable instead of returning None."""
        offer = self.find(snapshot, name)
        if offer is None:
            raise Unavailable(
                "it has no copy of the table that can be followed", reason=Reason.TABLE_NOT_READY
            )
        return offer

    def find(self, snapshot: ReadSnapshot, name: bytes) -> Offer | None:
        """Return a listed table, or None if this node has no complete and healthy replica."""
        replica = self._engine.tables.intact.get(name)
        if replica is None or replica.failure or not (replica.has_members and self.is_listed(name)):
            return None
        try:
            table = snapshot.find(name)
        except DataLoss:
            return None
        if table is None or table.group != replica.id:
            return None
        if table.closed_index:  # the next table of this name uses its further revisions again
            return None
        revision, upstream = newest_revision(table), table.meta.upstream
        role = self._follower and self._follower.roles.role
        if upstream is None and role and role.state is RoleState.REPLACED:
            return None  # it is about to step down, and may have writes that the origin lacks
        if upstream and self._upstream and not is_from(upstream.cluster, self._upstream.path):
            return None  # another node of this cluster already follows another origin
        is_sound = revision and not (upstream and upstream.has_diverged)
        return Offer(replica, table, revision) if is_sound else None
