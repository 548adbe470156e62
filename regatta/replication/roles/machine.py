"""Decides a cluster's role: a pure function from a role and an event to a role and an action.

    LEADER ──▶ HANDING_OVER ──▶ FOLLOWER ◀──▶ TAKING_OVER ──▶ LEADER
       └─────▶ REPLACED ──────────────────────────┘

A promotion leads from any state to LEADER, and an adoption from any other state to FOLLOWER.

The caller stores the new role, with a compare-and-swap on the old one, before it acts. Events may
be lost, late or repeated. Without promotions, at most one cluster accepts writes, because:

1. A leader names one successor for its generation, and never takes that back.
2. It grants the writes only once all its tables reject them.
3. A grant names the successor's identity, which the takeover replaces and which is never used
   again. So a grant takes effect at most once.

One cluster ends up accepting writes, because the leader repeats its grant, and follows nobody,
until it sees a later generation. It then forgets the successor, so nothing of one hand-over can
decide another.
"""

from enum import Enum
from typing import NamedTuple, assert_never

from regatta.base import limits
from regatta.replication.roles import events
from regatta.replication.roles.role import Generation, ReplicationRole, RoleCause, RoleState
from regatta.tables.history.epochs import are_related, are_rivals, replaces


class RoleAction(Enum):
    """What the caller does next."""

    NONE = "none"
    SETTLE = "settle"  # give the tables the role, report Settled, and repeat the event
    RESUME = "resume"  # ask for the grant, and serve no stream to the former leader meanwhile
    CATCH_UP = "catch up"  # wait for the last writes, and report CaughtUp
    # For a request to hand over:
    CHECK_SUCCESSOR = "check successor"
    GRANT = "grant"
    DECLINE = "decline"
    RELAY = "relay"
    # For a stream:
    FOLLOW = "follow"
    REJECT_EARLY = "reject early"  # its tables may still come from this cluster
    REJECT_OUTDATED = "reject outdated"
    REJECT_ENDED = "reject ended"  # it belongs to a generation before a switchover
    REJECT_RIVAL = "reject rival"
    REJECT_UNRELATED = "reject unrelated"


class RoleStep(NamedTuple):
    """The result of an event."""

    role: ReplicationRole
    action: RoleAction = RoleAction.NONE


def step(role: ReplicationRole, event: events.RoleEvent) -> RoleStep:
    """Return the role after an event, and what to do once it is stored."""
    match event:
        case events.Tick():
            return on_tick(role, event)
        case events.Settled():
            return RoleStep(role._replace(is_settled=True) if role == event.role else role)
        case events.StreamBegun():
            return on_stream_begun(role, event)
        case events.Superseded():
            return on_superseded(role, event)
        case events.HandOverRequested():
            return RoleStep(role, response_to(role, event))
        case events.SuccessorChecked():
            return on_successor_checked(role, event)
        case events.FollowRequested():
            is_void = replaces(event.followed, event.origin)
            is_awaited = is_successor(role, event.successor) and not is_void
            return RoleStep(role, RoleAction.RESUME if is_awaited else RoleAction.NONE)
        case events.Granted():
            return on_granted(role, event)
        case events.Declined():
            is_void = role.state is RoleState.TAKING_OVER and is_successor(role, event.successor)
            return RoleStep(enter(role, RoleState.FOLLOWER) if is_void else role)
        case events.CaughtUp():
            return on_caught_up(role, event)
        case events.PromotionRequested():
            return on_promotion(role, event)
        case events.AdoptionRequested():
            return on_adoption(role, event.origin)
        case events.DeletionsSaved():
            lost = role.lost_deletions
            left = lost and tuple(name for name in lost if name not in event.names)
            return RoleStep(role._replace(lost_deletions=left))
        case _:
            assert_never(event)


def enter(role: ReplicationRole, state: RoleState) -> ReplicationRole:
    """Return the role in a state, without the facts that belong to the previous state."""
    lost = role.lost_revisions if state is RoleState.HANDING_OVER else range(0)
    return role._replace(state=state, successor=b"", lost_deletions=(), lost_revisions=lost)


def begin(
    role: ReplicationRole, state: RoleState, cause: RoleCause, generation: Generation
) -> ReplicationRole:
    """Return the role in a state for which the tables must change."""
    identity = generation.origin if state is RoleState.LEADER else role.identity
    return enter(role, state)._replace(
        cause=cause, generation=generation, identity=identity, is_settled=False
    )


def settle_or(role: ReplicationRole, action: RoleAction = RoleAction.NONE) -> RoleStep:
    """Return a transition with *action*, unless the tables must be settled first."""
    return RoleStep(role, action if role.is_settled else RoleAction.SETTLE)


def joined(first: tuple[str, ...], second: tuple[str, ...]) -> tuple[str, ...]:
    """Return the addresses of two lists, up to the limit."""
    return tuple(dict.fromkeys(first + second))[: limits.stored_addresses_max]


def on_tick(role: ReplicationRole, tick: events.Tick) -> RoleStep:
    """Continue whatever a failure has interrupted."""
    if tick.has_misplaced_tables and role.cause is not RoleCause.FLAGS:
        role = role._replace(is_settled=False)
    is_taking_over = role.state is RoleState.TAKING_OVER
    return settle_or(role, RoleAction.RESUME if is_taking_over else RoleAction.NONE)


# Switchovers.


def response_to(role: ReplicationRole, request: events.HandOverRequested) -> RoleAction:
    """Return how to respond to a request for the writes."""
    if role.state is RoleState.HANDING_OVER and role.successor == request.successor:
        return settle_or(role, RoleAction.GRANT).action
    if not role.leads:
        return RoleAction.RELAY
    if request.resumes:
        return RoleAction.DECLINE
    return settle_or(role, RoleAction.CHECK_SUCCESSOR).action


def on_successor_checked(role: ReplicationRole, checked: events.SuccessorChecked) -> RoleStep:
    """Stop accepting writes, unless the role has changed during the check."""
    if not (role.leads and role.is_settled and role.generation == checked.generation):
        return RoleStep(role)
    role = begin(role, RoleState.HANDING_OVER, RoleCause.SWITCHOVER, role.generation)
    return settle_or(
        role._replace(
            identity=checked.new_identity,
            successor=checked.successor,
            addresses=checked.addresses,
            former_addresses=joined(role.addresses, role.former_addresses),
        )
    )


def is_successor(role: ReplicationRole, identity: bytes) -> bool:
    """Return whether a hand-over to an identity is meant for this cluster, and still unused."""
    return not role.leads and role.identity == identity


def is_valid(role: ReplicationRole, grant: events.Granted) -> bool:
    """Return whether a grant entitles this cluster to the writes."""
    is_outdated = replaces(role.generation.origin, grant.generation.origin)
    return is_successor(role, grant.successor) and not is_outdated


def on_granted(role: ReplicationRole, grant: events.Granted) -> RoleStep:
    """Record that no cluster accepts writes until this one does."""
    if not is_valid(role, grant):
        return RoleStep(role)
    if not role.is_settled:
        return settle_or(role)
    role = enter(role, RoleState.TAKING_OVER)._replace(generation=grant.generation)
    return RoleStep(role, RoleAction.CATCH_UP)


def on_caught_up(role: ReplicationRole, caught_up: events.CaughtUp) -> RoleStep:
    """Begin the next generation."""
    if not is_valid(role, caught_up.grant):
        return settle_or(role)
    origin, number = caught_up.grant.generation
    # The time is above every number that an older version may have dropped.
    generation = Generation(origin, caught_up.time_ms if number is None else number + 1)
    role = begin(role, RoleState.LEADER, RoleCause.SWITCHOVER, generation)
    return settle_or(role._replace(lost_revisions=caught_up.grant.lost_revisions))


def has_taken_over(role: ReplicationRole, stream: events.StreamBegun) -> bool:
    """Return whether a stream shows that the generation which this cluster ended has a next one."""
    if stream.generation.number is not None and stream.generation == role.generation:
        return False
    return (
        stream.generation.is_after(role.generation) or stream.is_current or stream.is_from_successor
    )


# Streams.


def on_stream_begun(role: ReplicationRole, stream: events.StreamBegun) -> RoleStep:
    """Decide whether to follow a stream, and learn from it."""
    if stream.caller != role.identity:
        return RoleStep(role, RoleAction.REJECT_EARLY)
    if is_replaced_by(role, Generation(stream.generation.origin)):
        return settle_or(step_down(role, stream.generation))
    if not role.is_settled:
        return settle_or(role)
    if rejection := rejection_of(role, stream):
        return RoleStep(role, rejection)
    is_new = role.generation.origin not in (b"", stream.generation.origin)
    if role.state is RoleState.REPLACED:
        lost = stream.deleted if role.lost_deletions is None else role.lost_deletions
        generation = stream.generation if is_new else role.generation
        role = role._replace(generation=generation, lost_deletions=lost)
    elif is_new or role.state is RoleState.HANDING_OVER:
        role = enter(role, RoleState.FOLLOWER)._replace(generation=stream.generation)
    return RoleStep(role, RoleAction.FOLLOW)


def rejection_of(role: ReplicationRole, stream: events.StreamBegun) -> RoleAction | None:
    """Return why a stream must not be followed."""
    origin, known = stream.generation.origin, role.origin_given(stream.followed)
    if replaces(known, origin):
        return RoleAction.REJECT_OUTDATED
    if are_rivals(known, origin) and (role.leads or stream.followed):
        return RoleAction.REJECT_RIVAL
    if role.leads or (stream.followed and not are_related(known, origin)):
        return RoleAction.REJECT_UNRELATED
    if role.generation_of(origin, stream.heard or role.generation).is_after(stream.generation):
        return RoleAction.REJECT_ENDED
    is_waiting = role.state is RoleState.HANDING_OVER and origin == role.generation.origin
    return RoleAction.REJECT_EARLY if is_waiting and not has_taken_over(role, stream) else None


# Promotions and adoptions.


def is_replaced_by(role: ReplicationRole, generation: Generation) -> bool:
    """Return whether this cluster still has writable tables from an earlier generation."""
    if role.leads:
        return generation.is_after(role.generation)
    # A leader that was restarted with --replication.leader-address.
    return role.cause is RoleCause.FLAGS and generation.is_after(Generation(role.identity, 1))


def step_down(role: ReplicationRole, generation: Generation) -> ReplicationRole:
    """Return the role of a cluster that a later generation has replaced."""
    role = begin(role, RoleState.REPLACED, RoleCause.PROMOTION, generation)
    return role._replace(lost_deletions=None)


def on_superseded(role: ReplicationRole, news: events.Superseded) -> RoleStep:
    """Step down for a later generation, or learn where its leader is."""
    if is_replaced_by(role, news.generation):
        role = step_down(role, news.generation)
        if role.identity == news.generation.origin:  # it has forgotten its own hand-over
            role = role._replace(identity=news.new_identity)
    elif (
        role.state is not RoleState.REPLACED
        or not are_related(role.generation.origin, news.generation.origin)
        or role.generation.is_after(news.generation)
        or set(news.addresses) <= set(role.addresses)
    ):
        return RoleStep(role)
    return settle_or(role._replace(addresses=joined(news.addresses, role.addresses)))


def announcement_targets(
    role: ReplicationRole, leader_addresses: tuple[str, ...]
) -> tuple[str, ...]:
    """Return the addresses that must hear of the current generation, since they may not know it."""
    if role.cause in (RoleCause.FLAGS, RoleCause.ADOPTION):
        return ()
    return joined(role.addresses + leader_addresses, role.former_addresses)


def on_promotion(role: ReplicationRole, request: events.PromotionRequested) -> RoleStep:
    """Begin a new epoch, unless this cluster has begun or recorded it already.

    The tables first stop their writes if they are to do so. Otherwise the promotion would neither
    raise their revisions, nor void a command that stops them later.
    """
    known, origin = role.generation.origin, request.new_origin
    is_outdated = are_related(known, origin) and not replaces(origin, known)
    if is_outdated or not (role.leads or role.is_settled):
        return settle_or(role)
    former = joined(request.leader_addresses, role.former_addresses)
    role = begin(role, RoleState.LEADER, RoleCause.PROMOTION, Generation(origin, 1))
    return settle_or(role._replace(former_addresses=former))


def on_adoption(role: ReplicationRole, origin: bytes) -> RoleStep:
    """Follow another origin, and forget the previous one."""
    if role.leads or not role.is_settled or role.generation.origin == origin:
        return settle_or(role)
    role = begin(role, RoleState.FOLLOWER, RoleCause.ADOPTION, Generation(origin))
    return settle_or(role._replace(former_addresses=()))
