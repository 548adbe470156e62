"""The inputs of the role machine. They carry all random numbers and times that it needs."""

from dataclasses import dataclass

from regatta.replication.roles.role import Generation, ReplicationRole

# At any cluster.


@dataclass(frozen=True, slots=True)
class Tick:
    """Unfinished work is due."""

    has_misplaced_tables: bool = False  # a table has another role than the cluster


@dataclass(frozen=True, slots=True)
class Settled:
    """All tables have been given a role."""

    role: ReplicationRole


@dataclass(frozen=True, slots=True)
class StreamBegun:
    """Another cluster has begun a stream that this one requested."""

    caller: bytes  # this cluster's identity in the request
    generation: Generation  # the newest one that the sender knows
    followed: bytes  # the origin of the tables that are followed here; empty without any
    # These decide only if the generation numbers cannot.
    is_current: bool = False  # the sender leads, or has heard from a leader since the hand-over
    is_from_successor: bool = False  # which serves no stream before it has taken over
    deleted: tuple[bytes, ...] | None = None  # the sender's tables that were deleted here, if known
    heard: Generation | None = None  # in the previous stream; a follower does not store each one


@dataclass(frozen=True, slots=True)
class Superseded:
    """A trusted caller has reported a generation, which may have ended this cluster's."""

    generation: Generation
    addresses: tuple[str, ...]
    new_identity: bytes


# At the leader, in a switchover.


@dataclass(frozen=True, slots=True)
class HandOverRequested:
    """A follower asks for the writes."""

    successor: bytes
    resumes: bool  # only if a hand-over to it has begun


@dataclass(frozen=True, slots=True)
class SuccessorChecked:
    """That follower has all tables, and could be followed."""

    generation: Generation  # in which the check began
    successor: bytes
    addresses: tuple[str, ...]
    new_identity: bytes


# At the successor.


@dataclass(frozen=True, slots=True)
class FollowRequested:
    """A cluster that is handing over asks for a stream."""

    successor: bytes
    origin: bytes  # that it is handing over
    followed: bytes  # the origin that this node follows


@dataclass(frozen=True, slots=True)
class Granted:
    """The leader has stopped all its tables."""

    successor: bytes
    generation: Generation  # that has ended
    lost_revisions: range = range(0)  # that a recovery may have lost


@dataclass(frozen=True, slots=True)
class Declined:
    """The leader still accepts writes, so there is nothing to resume."""

    successor: bytes


@dataclass(frozen=True, slots=True)
class CaughtUp:
    """The tables have the leader's last writes."""

    grant: Granted
    time_ms: int


# From an operator.


@dataclass(frozen=True, slots=True)
class PromotionRequested:
    """This cluster is to accept writes without the leader's consent."""

    new_origin: bytes
    leader_addresses: tuple[str, ...]  # in the flags


@dataclass(frozen=True, slots=True)
class AdoptionRequested:
    """This cluster is to follow one that is unrelated to its tables."""

    origin: bytes


@dataclass(frozen=True, slots=True)
class DeletionsSaved:
    """A rewind has reported the lost deletions of these tables."""

    names: frozenset[bytes]


RoleEvent = (
    Tick
    | Settled
    | StreamBegun
    | Superseded
    | HandOverRequested
    | SuccessorChecked
    | FollowRequested
    | Granted
    | Declined
    | CaughtUp
    | PromotionRequested
    | AdoptionRequested
    | DeletionsSaved
)
