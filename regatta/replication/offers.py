"""Decides which tables a node offers to follower clusters: its own, or those that it follows."""

import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple, Protocol

from regatta.base import clock, limits
from regatta.base.errors import DataLoss, FailedPrecondition, ResourceExhausted, Unavailable
from regatta.replication.go_regatta import PATH
from regatta.replication.throttle import Throttle
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.epochs import epoch_of, replaces
from regatta.tables.history.revisions import RevisionMap

log = logging.getLogger("regatta.following")

HAS_SUCCESSOR = (
    "a follower was promoted to replace this cluster, and writes made here do not reach it: "
    "start all nodes here with its address as --replication.leader-address"
)
UNTRUSTED_SUCCESSOR = (
    "ignoring the claim of %s that another cluster has replaced this one: only a subject with "
    "read or admin permission on all tables can announce that. Check `regatta replication status` "
    "at the caller"
)
IS_OUTDATED = "its tables come from a cluster that was replaced by a promotion"
claim_warning_interval_s = 600.0  # a rejected follower retries every second


class Ancestry(Protocol):
    """What a follower's node knows about its upstream clusters."""

    path: Sequence[bytes]  # their IDs, starting with the one that accepts writes; empty if unknown
    version: int  # increases when the path or the set of tables changes

    @property
    def is_promoted(self) -> bool:
        """Whether this cluster has replaced them and accepts writes."""

    @property
    def as_of_s(self) -> float:
        """The last time at which this node was up to date, on the monotonic clock."""

    @property
    def lack(self) -> str:
        """What is missing until this node first has all of their tables; then empty."""

    def is_gone(self, name: bytes) -> bool:
        """Return whether they no longer have a table."""


class Offer(NamedTuple):
    """A table that can be followed now."""

    replica: Replica
    table: TableState
    revision: int


class Offers:
    """The tables that followers may receive. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Ancestry | None, bytes_per_s: int) -> None:
        """*bytes_per_s* limits the total sent to all followers; 0 means no limit."""
        self._engine, self._follower = engine, follower
        self.throttle = Throttle(bytes_per_s)
        self._renewed_count = 0
        self._copies: Counter[str] = Counter()  # in progress, by subject
        self._next_warning_s = 0.0  # about an untrusted claim, on the monotonic clock
        self._successor = b""  # the cluster that has replaced this one, according to a follower

    @property
    def _upstream(self) -> Ancestry | None:
        return None if self._follower is None or self._follower.is_promoted else self._follower

    @property
    def was_promoted(self) -> bool:
        """Whether this cluster has ever replaced another one."""
        return epoch_of(self._engine.tables.cluster_id) > 0

    @property
    def notice(self) -> str:
        """A warning if this cluster accepts writes although another was promoted. Thread-safe."""
        is_replaced = replaces(self._successor, self._engine.tables.cluster_id)
        return HAS_SUCCESSOR if is_replaced and self._upstream is None else ""

    def is_origin(self, name: bytes) -> bool:
        """Return whether a table is written here, or comes directly from Go Regatta."""
        if self._upstream is None:  # a promotion may not have reached the table yet
            return not self._engine.tables.is_followed(name)
        return self._upstream.path == PATH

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
            raise ResourceExhausted(f"it is already sending {count} copies to other followers")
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
    def as_of_s(self) -> float:
        """The last time at which this node was up to date, on the monotonic clock."""
        if self._upstream is not None:
            return self._upstream.as_of_s
        return clock.monotonic() - self._engine.status.age_s

    async def path(self, follower: bytes = b"", origin: bytes = b"") -> list[bytes]:
        """Return the IDs of the clusters from the origin to this one.

        *follower* is the ID of the requesting cluster, and *origin* is where its tables come from.
        """
        if self._upstream is not None and not self._upstream.path:
            raise Unavailable("it is a follower itself, and has not reached its leader yet")
        own = await self._engine.cluster_id()
        path = [*(self._upstream.path if self._upstream else ()), own]
        if follower in path:
            raise FailedPrecondition("replication loop: it follows the requesting cluster")
        if replaces(origin, path[0]):
            raise FailedPrecondition(IS_OUTDATED)
        return path

    def note_origin(self, origin: bytes, caller: str, *, is_trusted: bool) -> None:
        """Record the origin of a follower's tables if that cluster has replaced this one.

        The claim cannot be verified, so it is only logged unless *is_trusted* is set.
        """
        if not replaces(origin, self._engine.tables.cluster_id) or self.notice:
            return
        if is_trusted:
            self._successor = origin
            if self.notice:
                log.error("%s (reported by %s)", self.notice, caller)
        elif self._upstream is None and clock.monotonic() >= self._next_warning_s:
            self._next_warning_s = clock.monotonic() + claim_warning_interval_s
            log.warning(UNTRUSTED_SUCCESSOR, caller)

    def is_listed(self, name: bytes) -> bool:
        """Return whether a table is listed to followers, even if it cannot be sent yet."""
        tables = self._engine.tables
        if self._upstream is None:  # a promotion may not have reached all tables yet
            return not tables.is_followed(name) or self.was_promoted
        return name in tables.followed and not self._upstream.is_gone(name)

    def promoted_revision(self, offer: Offer) -> int:
        """Return the last revision that a table received from the replaced cluster, or 0."""
        promotion = offer.table.meta.promotion
        if self._upstream is not None or not self.was_promoted:
            return 0
        if promotion is not None and promotion.is_recovery:
            return 0
        return RevisionMap(offer.table).upstream_revision

    def require(self, snapshot: ReadSnapshot, name: bytes) -> Offer:
        """Return the result of `find`. Raises Unavailable instead of returning None."""
        offer = self.find(snapshot, name)
        if offer is None:
            raise Unavailable("it has no copy of the table that can be followed")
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
        revision, upstream = RevisionMap(table).newest, table.meta.upstream
        is_sound = revision and not (upstream and upstream.has_diverged)
        return Offer(replica, table, revision) if is_sound else None
