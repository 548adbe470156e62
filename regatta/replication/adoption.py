"""Makes a follower cluster follow a leader that was rebuilt, and so has another ID.

The role records the new origin, all tables are marked as diverged, and a rewind replaces them.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing

from regatta.base import clock, limits
from regatta.base.errors import Aborted, FailedPrecondition, Reason, RegattaError, Unimplemented
from regatta.base.printable import client_name, printable, table_name
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.pb.members_pb2 import ROLE_STATES
from regatta.pb.regatta_pb2 import AdoptResponse
from regatta.replication import divergence
from regatta.replication.announcing import first_response
from regatta.replication.follower_node import Follower, followed_names
from regatta.replication.go_regatta.polling import Poller
from regatta.replication.handing_over import OVERTAKEN, UNCHANGED
from regatta.replication.lag import listed_s
from regatta.replication.leader_connection import NO_ADDRESS
from regatta.replication.listing import options_in
from regatta.replication.rewinding import begin_rewind, diverged_names
from regatta.replication.roles.events import AdoptionRequested
from regatta.replication.roles.machine import joined
from regatta.replication.roles.role import RoleCause
from regatta.replication.roles.settling import latest_states, unless_deleted
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import Engine, newest_revision
from regatta.tables.history.epochs import replaces

log = logging.getLogger("regatta.following")

NOT_CURRENT = "it does not hear from a cluster that accepts writes: adopt the leader there first"


async def plan(engine: Engine, follower: Follower, expected: bytes) -> AdoptResponse:
    """Return the leader to adopt, and the tables that it replaces. Raises RegattaError.

    If *expected* is set, the leader must have that ID.
    """
    engine.peers.require(ROLE_STATES)
    await follower.roles.complete()
    address, first = await find_leader(engine, follower)
    found = AdoptResponse(leader_id=first.path[0], leader_address=address)
    if expected not in (b"", found.leader_id):
        text = f"{UNCHANGED}: leader_id: {address} now leads to another cluster: check it again"
        raise FailedPrecondition(text, reason=Reason.OTHER_CLUSTER)
    known = follower.known_origin()
    if follower.roles.role.cause is RoleCause.ADOPTION and known == found.leader_id:
        await follower.wait_until_connected(limits.switchover_wait_s)
        found.tables.extend(await divergence.find(engine, follower, ()))
    elif known in (b"", found.leader_id) or replaces(found.leader_id, known):
        raise FailedPrecondition(
            f"{UNCHANGED}: {address} leads to the leader of this cluster's tables. If it has lost "
            "writes, run `regatta replication rewind`",
            reason=Reason.LEADER_CLUSTER_RESPONDS,
        )
    else:
        await add_tables(engine, found, first)
    return found


async def find_leader(engine: Engine, follower: Follower) -> tuple[str, FollowResponse]:
    """Return an address that leads to a cluster which accepts writes, and its list of tables."""
    addresses = joined(follower.roles.role.addresses, follower.roles.leaders)
    problems, leaders = [], {}

    async def add(address: str) -> None:
        try:
            first = await probe(engine, follower, address)
            leaders[first.path[0]] = printable(address), first
        except RegattaError as error:
            problems.append(f"{printable(address)}: {error}")

    await asyncio.gather(*map(add, addresses))
    if not leaders:
        text = f"{UNCHANGED}: no leader responds: {min(problems, default=NO_ADDRESS)}"
        raise FailedPrecondition(text, reason=Reason.LEADER_CLUSTER_UNREACHABLE)
    leader, *others = leaders.values()
    if others:
        raise FailedPrecondition(
            f"{UNCHANGED}: {leader[0]} and {others[0][0]} lead to different clusters that both "
            "accept writes: stop one, or correct --replication.leader-address",
            reason=Reason.LEADER_CLUSTER_RESPONDS,
        )
    return leader


async def probe(engine: Engine, follower: Follower, address: str) -> FollowResponse:
    """Return the first response of a stream. Raises RegattaError unless it is up to date."""
    begun_s = clock.monotonic()
    request = FollowRequest(
        cluster=follower.roles.role.identity,
        origin=follower.known_origin(),
        tables=follower.options.selected.patterns,
    )
    link = follower.link.to(address)
    try:
        async with asyncio.timeout(limits.leader_silence_s_max):
            return await first_if_current(link.follow(request), begun_s)
    except TimeoutError:
        raise FailedPrecondition(NOT_CURRENT) from None
    except Unimplemented:
        return await first_response(Poller(engine, link).follow(request, begun_s))
    finally:
        await link.close()


async def first_if_current(
    responses: AsyncGenerator[FollowResponse], begun_s: float
) -> FollowResponse:
    """Return a stream's first response once its sender has heard from a leader after *begun_s*."""
    first = None
    async with aclosing(responses):
        async for beat in responses:
            first = first or beat
            if first.path and listed_s(beat, begun_s) >= begun_s:
                return first
            if listed_s(beat, begun_s) < clock.monotonic() - limits.switchover_lag_s_max:
                break
    raise FailedPrecondition(NOT_CURRENT)


async def add_tables(engine: Engine, found: AdoptResponse, first: FollowResponse) -> None:
    """Add the tables that an adoption replaces. Raises FailedPrecondition if it must not."""
    listed = {table.name: options_in(table) for table in first.tables}
    tables = await latest_states(engine, followed_names(engine))
    for table in tables:
        if (upstream := table.meta.upstream) is None or not upstream.revision:
            continue
        if upstream.is_held:
            raise FailedPrecondition(
                f"{UNCHANGED}: table {table_name(table.name)} is held: release it first",
                reason=Reason.TABLE_NOT_FOLLOWED,
            )
        options = listed.get(table.name, TableOptions())
        found.tables.add(
            name=table.name,
            revision=newest_revision(table),
            is_missing=table.name not in listed,
            lost_options=divergence.changed_options(table.meta.options, options),
        )
    filled = {table.name for table in tables if table.key_count}
    if filled and filled.isdisjoint(table.name for table in first.tables if not table.is_empty):
        raise FailedPrecondition(
            f"{UNCHANGED}: {found.leader_address} has none of this cluster's tables, or only "
            "empty ones: restore them there first",
            reason=Reason.OTHER_CLUSTER,
        )


async def adopt(engine: Engine, follower: Follower, planned: AdoptResponse, client: str) -> None:
    """Follow the leader of a plan, and begin to replace its tables. Raises RegattaError."""
    await follower.roles.handle(AdoptionRequested(planned.leader_id))
    if follower.roles.role.generation.origin != planned.leader_id:
        raise Aborted(OVERTAKEN, reason=Reason.ROLE_CHANGED)
    log.warning("%s adopted the leader at %s", client_name(client), planned.leader_address)
    await follower.wait_until_connected(limits.switchover_wait_s)
    diverged = set(await diverged_names(engine, ()))
    for table in planned.tables:
        with unless_deleted():
            if table.name in diverged and follower.is_gone(table.name):
                await engine.tables.delete_followed(table.name, client, unless_held=True)
            elif table.name in diverged:
                await begin_rewind(engine, follower, table.name, client, unless_held=True)
