"""The state of the role machine."""

from enum import Enum
from typing import NamedTuple

from regatta.tables.history.epochs import replaces


class RoleState(Enum):
    """What a cluster does with the tables that are not local."""

    LEADER = "leader"  # accepts their writes
    HANDING_OVER = "handing over"  # has stopped, and waits for its successor
    FOLLOWER = "follower"
    TAKING_OVER = "taking over"  # is that successor, and awaits the last writes
    REPLACED = "replaced"  # follows a cluster that took its place without a hand-over


class RoleCause(Enum):
    """What last made a cluster lead or follow."""

    FLAGS = "flags"  # it follows if and only if it has --replication.leader-address
    SWITCHOVER = "switchover"
    PROMOTION = "promotion"
    ADOPTION = "adoption"


class Generation(NamedTuple):
    """The time during which one cluster accepts the writes.

    A hand-over raises the number. A promotion raises the epoch in the origin, and restarts the
    number at 1.
    """

    origin: bytes = b""  # the identity of that cluster, which its successor inherits
    number: int | None = None  # unknown if it has passed through version 0.8 or older

    def is_after(self, other: "Generation") -> bool:
        """Return whether this generation is known to have ended another one."""
        if self.origin != other.origin:
            return replaces(self.origin, other.origin)
        return self.number is not None and other.number is not None and self.number > other.number


class ReplicationRole(NamedTuple):
    """Everything that a cluster remembers about its role."""

    state: RoleState
    cause: RoleCause
    # The ID by which other clusters know this one. A follower's is valid for one takeover.
    identity: bytes
    generation: Generation  # its own, or the newest one that it has recorded
    is_settled: bool = True  # all tables have this role
    successor: bytes = b""  # in HANDING_OVER: the identity that the successor has until it leads
    addresses: tuple[str, ...] = ()  # lead to the leader, and are tried before those in the flags
    former_addresses: tuple[str, ...] = ()  # lead to earlier leaders
    # In REPLACED: the leader's tables that were deleted here; None until it has listed its tables.
    lost_deletions: tuple[bytes, ...] | None = ()
    # In LEADER and HANDING_OVER: what a recovery before the switchover may have lost.
    lost_revisions: range = range(0)

    @property
    def leads(self) -> bool:
        """Whether the cluster accepts the writes."""
        return self.state is RoleState.LEADER

    @property
    def source(self) -> tuple[object, ...]:
        """A value that changes whenever a node must forget what it has heard from the leader."""
        adopted = self.generation.origin if self.cause is RoleCause.ADOPTION else None
        return self.leads, self.identity, self.cause, adopted

    def generation_of(self, origin: bytes, heard: Generation) -> Generation:
        """Return the newest generation of an origin that the role or a stream has."""
        numbers = [number for of, number in (self.generation, heard) if of == origin and number]
        return Generation(origin, max(numbers, default=None))

    @property
    def has_taken_lead(self) -> bool:
        """Whether a switchover or a promotion has made the cluster accept writes."""
        return self.leads and self.cause is not RoleCause.FLAGS

    def origin_given(self, followed: bytes) -> bytes:
        """Return the newest known origin, if the followed tables come from *followed*."""
        origin = self.generation.origin
        is_newer = not self.leads and (not origin or replaces(followed, origin))
        return followed if is_newer else origin
