"""Passes the first response of a stream to the role machine, and acts on its decision."""

from contextlib import suppress

from regatta.base.errors import Aborted, DataLoss, FailedPrecondition, Reason, Unavailable
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.follower_node import Follower
from regatta.replication.lag import listed_s
from regatta.replication.listing import generation_in
from regatta.replication.offers import IS_OUTDATED
from regatta.replication.roles.events import StreamBegun
from regatta.replication.roles.machine import RoleAction
from regatta.replication.roles.role import RoleState
from regatta.replication.roles.settling import UNKNOWN_REVISION, replaced_by
from regatta.tables.engine import Engine, Timeline, is_table_name
from regatta.tables.history.epochs import epoch_of, replaces
from regatta_client.address import parse_address

OTHER_CLUSTER = (
    "its tables belong to another cluster, or to one that has lost its data directories. "
    "To follow it anyway, delete the tables here, or run `regatta replication adopt`"
)
CANNOT_DELAY = (
    "it cannot apply --replication.delay: it has not reached its own leader, or it or the cluster "
    "that accepts the writes must be upgraded"
)
BEFORE_SWITCHOVER = (
    "it does not know of the last switchover. If the leader has gone back to older directories, "
    "run `regatta replication promote` at the most recent follower"
)
NOT_TAKEN_OVER = "it has not heard from the cluster to which this one has handed over"


async def admit(
    engine: Engine,
    follower: Follower,
    request: FollowRequest,
    first: FollowResponse,
    begun_s: float,
) -> None:
    """Raise RegattaError unless the stream that began at *begun_s* may be followed."""
    role = follower.roles.role
    event = StreamBegun(
        request.cluster,
        generation_in(first),
        follower.followed_origin(),
        is_current=len(first.path) == 1 or listed_s(first, begun_s) > follower.roles.changed_s,
        is_from_successor=uses_stored_address(follower),
        deleted=deleted_here(engine, follower, first) if role.lost_deletions is None else None,
        heard=follower.heard_generation,
    )
    match await follower.roles.handle(event):
        case RoleAction.REJECT_EARLY:
            raise Unavailable(NOT_TAKEN_OVER, reason=Reason.SWITCHOVER_UNFINISHED)
        case RoleAction.REJECT_OUTDATED:
            raise FailedPrecondition(IS_OUTDATED, reason=Reason.OTHER_CLUSTER)
        case RoleAction.REJECT_ENDED:
            raise FailedPrecondition(BEFORE_SWITCHOVER, reason=Reason.OTHER_CLUSTER)
        case RoleAction.REJECT_RIVAL | RoleAction.REJECT_UNRELATED:
            follower.has_unrelated_leader = True
            raise FailedPrecondition(OTHER_CLUSTER, reason=Reason.OTHER_CLUSTER)
    if follower.roles.role.state is RoleState.REPLACED:
        await note_shared_revisions(engine, promoted_revisions(follower, first))
    if follower.options.delay_s and not first.origin_time_ms:
        raise FailedPrecondition(CANNOT_DELAY)


def uses_stored_address(follower: Follower) -> bool:
    """Return whether the connection goes to an address from the role, and not from the flags."""
    for address in follower.roles.role.addresses:
        with suppress(ValueError):
            if parse_address(address).url == follower.link.address:
                return True
    return False


def promoted_revisions(follower: Follower, first: FollowResponse) -> dict[bytes, int]:
    """Return the last revision of each table that the sender has from this cluster, if known."""
    origin, own = first.path[0], follower.roles.role.identity
    # After further promotions, the revisions refer to the last one.
    is_next = replaces(origin, own) and epoch_of(origin) == epoch_of(own) + 1
    return {table.name: table.promoted_revision for table in first.tables if is_next}


def deleted_here(engine: Engine, follower: Follower, first: FollowResponse) -> tuple[bytes, ...]:
    """Return the sender's tables that this cluster had, and has deleted."""
    revisions, found = promoted_revisions(follower, first), []
    names = {table.name for table in first.tables} - follower.roles.reserved_names
    with engine.snapshot() as snapshot:
        for name in filter(is_table_name, names - engine.tables.groups().keys()):
            with suppress(DataLoss):
                if revisions.get(name) or Timeline(snapshot, name).deleted:
                    found.append(name)
    return tuple(sorted(found))


async def note_shared_revisions(engine: Engine, revisions: dict[bytes, int]) -> None:
    """Store the last revisions that tables which have stepped down share with the leader."""
    for name, shared in revisions.items():
        if shared <= UNKNOWN_REVISION or (replica := engine.tables.intact.get(name)) is None:
            continue
        with engine.snapshot() as snapshot:
            upstream = snapshot.table_meta(replica.id).upstream
        if upstream and upstream == replaced_by(upstream.cluster, UNKNOWN_REVISION):
            known = replaced_by(upstream.cluster, shared)
            command = upstream_command(Command.SET_UPSTREAM, known, UNKNOWN_REVISION)
            with suppress(Aborted):  # another node was faster
                await engine.change(replica, command)
