"""Which tables a node offers to followers: its own, or those that it follows itself."""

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
    "a follower was promoted in the place of this cluster, and what is written here doesn't reach "
    "it: start all nodes here with its address as --replication.leader-address"
)
UNTRUSTED_SUCCESSOR = (
    "%s claims that another cluster has replaced this one, and is ignored: only a subject with "
    "read or admin permission on all tables can announce that. Check `regatta replication status` "
    "at the caller"
)
IS_OUTDATED = "it has the tables of a cluster that a promoted one has replaced"
claim_warning_interval_s = 600.0  # a refused follower retries every second


class Ancestry(Protocol):
    """What a node that follows knows of the clusters above it."""

    path: Sequence[bytes]  # their ids, from the one that takes the writes on; empty if unknown
    version: int  # grows when the path changes, or which tables they have

    @property
    def is_promoted(self) -> bool:
        """Whether this cluster takes the writes in their place."""

    @property
    def as_of_s(self) -> float:
        """When they had no more than this node has, on the monotonic clock."""

    @property
    def lack(self) -> str:
        """What this node lacks if it has never had all of their tables, else empty."""

    def is_gone(self, name: bytes) -> bool:
        """Return whether they no longer have a table."""


class Offer(NamedTuple):
    """A table that can be followed now."""

    replica: Replica
    table: TableState
    revision: int


class Offers:
    """The tables that followers may have. Its methods belong to the event loop's thread."""

    def __init__(self, engine: Engine, follower: Ancestry | None, bytes_per_s: int) -> None:
        """*bytes_per_s* limits what all followers get together; 0 is no limit."""
        self._engine, self._follower = engine, follower
        self.throttle = Throttle(bytes_per_s)
        self._renewed_count = 0
        self._copies: Counter[str] = Counter()  # in progress, by subject
        self._next_warning_s = 0.0  # about an untrusted claim, on the monotonic clock
        self._successor = b""  # a cluster that a follower has named, which has replaced this one

    @property
    def _upstream(self) -> Ancestry | None:
        return None if self._follower is None or self._follower.is_promoted else self._follower

    @property
    def was_promoted(self) -> bool:
        """Whether this cluster has ever taken the place of another one."""
        return epoch_of(self._engine.tables.cluster_id) > 0

    @property
    def notice(self) -> str:
        """That this cluster takes writes though another one was promoted; for any thread."""
        is_replaced = replaces(self._successor, self._engine.tables.cluster_id)
        return HAS_SUCCESSOR if is_replaced and self._upstream is None else ""

    def is_origin(self, name: bytes) -> bool:
        """Return whether a table takes writes here, or has them straight from the original."""
        if self._upstream is None:  # a promotion may not have come to it yet
            return not self._engine.tables.is_followed(name)
        return self._upstream.path == PATH

    @property
    def lack(self) -> str:
        """Why tables may be missing in the list, else empty."""
        return self._upstream.lack if self._upstream else ""

    @contextmanager
    def copy_slot(self, subject: str, *, may_take_all: bool) -> Iterator[None]:
        """Count a copy that is sent in this block. Raises ResourceExhausted for one too many.

        Unless it *may_take_all* slots, a subject leaves one to the followers of other tables.
        """
        count, count_max = self._copies.total(), limits.follower_copies_max
        if count >= count_max or (not may_take_all and self._copies[subject] >= count_max - 1):
            raise ResourceExhausted(f"it sends {count} copies to others first")
        self._copies[subject] += 1
        try:
            yield
        finally:
            self._copies[subject] -= 1

    def renew(self) -> None:
        """Have all followers ask anew, since their rights may be others."""
        self._renewed_count += 1

    @property
    def version(self) -> tuple[int, bytes]:
        """What changes when followers should ask anew."""
        count = self._renewed_count + (self._follower.version if self._follower else 0)
        return count, self._engine.tables.cluster_id

    @property
    def as_of_s(self) -> float:
        """When the origin had no more than this node has, on the monotonic clock."""
        if self._upstream is not None:
            return self._upstream.as_of_s
        return clock.monotonic() - self._engine.status.age_s

    async def path(self, follower: bytes = b"", origin: bytes = b"") -> list[bytes]:
        """Return the ids of the clusters from the origin to this one.

        They are for the cluster *follower*, whose tables are of *origin*.
        """
        if self._upstream is not None and not self._upstream.path:
            raise Unavailable("it follows another cluster itself, and has nothing of that yet")
        own = await self._engine.cluster_id()
        path = [*(self._upstream.path if self._upstream else ()), own]
        if follower in path:
            raise FailedPrecondition("it has its tables from the cluster that asks for them")
        if replaces(origin, path[0]):
            raise FailedPrecondition(IS_OUTDATED)
        return path

    def note_origin(self, origin: bytes, caller: str, *, is_trusted: bool) -> None:
        """Record the origin of a follower's tables if that cluster has replaced this one.

        The claim can't be verified, so it is only logged unless the caller *is_trusted*.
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
        """Return whether followers are to have a table of this node, if only later."""
        tables = self._engine.tables
        if self._upstream is None:  # a promotion may not have come to all tables yet
            return not tables.is_followed(name) or self.was_promoted
        return name in tables.followed and not self._upstream.is_gone(name)

    def promoted_revision(self, offer: Offer) -> int:
        """Return the last revision that a table has of the cluster that this one replaces, or 0."""
        promotion = offer.table.meta.promotion
        if self._upstream is not None or not self.was_promoted:
            return 0
        if promotion is not None and promotion.is_recovery:
            return 0
        return RevisionMap(offer.table).upstream_revision

    def require(self, snapshot: ReadSnapshot, name: bytes) -> Offer:
        """Return what `find` returns. Raises Unavailable if that is nothing."""
        offer = self.find(snapshot, name)
        if offer is None:
            raise Unavailable("it has no copy of the table that can be followed")
        return offer

    def find(self, snapshot: ReadSnapshot, name: bytes) -> Offer | None:
        """Return a table that is listed, unless this node has no complete and sound copy of it."""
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
