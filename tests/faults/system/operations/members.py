"""Changes of a cluster's members."""

import asyncio
from contextlib import suppress
from functools import partial

from regatta_client import Outcome, RegattaError
from tests.faults.system.invariants import Invariant
from tests.faults.system.membership import (
    ABSENT,
    IS_DRAINED,
    LEARNER,
    LEAVING,
    ROLE,
    VOTER,
    Assignment,
)
from tests.faults.system.operations import rpc
from tests.faults.system.operations.registry import TABLE, YES_OR_NO, Actor, Place, operation
from tests.faults.system.world import Refused

MEMBER = 1, 2, 3, 4
IN_DOUBT_S = 2  # until a request that its client has given up has had its effect
JOINING_S = 2
REPAIR_S = 30
HEALING_S_MAX = 200  # each snapshot can wait for an abandoned restore


def free_host(cluster):
    for host in cluster.hosts:
        if all(node.host is not host for node in cluster.nodes):
            return host
    raise Refused("all hosts are in use")


async def admit(cluster, node, request, *effects):
    """Await a *request* that adds a node, and start the node unless that has certainly failed."""
    cluster.nodes.append(node)
    try:
        with cluster.membership.attempt(*effects):
            await request
    except RegattaError as error:
        if error.outcome == Outcome.NOT_APPLIED and node in cluster.nodes:
            cluster.discard(node)
        raise
    async with cluster.maintenance:
        cluster.start(*[node] * (node in cluster.nodes))


def leaving_node(cluster, member):
    """Choose a broken node first: without a healthy one, the majority could be lost for good."""
    return next((node for node in cluster.nodes if node.is_broken), cluster.node(member))


@operation(Actor.OPERATOR, learner=YES_OR_NO)
async def add_member(place, learner):
    async with place.client() as client:
        node = place.cluster.new_node(free_host(place.cluster))
        request = client.membership.add(node.id, node.host.raft.public, learner=bool(learner))
        effect = Assignment(node.id, ROLE, LEARNER if learner else VOTER)
        await admit(place.cluster, node, request, effect)


@operation(Actor.OPERATOR, member=MEMBER)
async def replace_member(place, member):
    await replace_node(place, leaving_node(place.cluster, member), free_host(place.cluster))


async def replace_node(place, old, host):
    async with place.client() as client:
        node = place.cluster.new_node(host)
        roles = [VOTER] if old.is_voter else [VOTER, LEARNER]
        effects = [Assignment(node.id, ROLE, role) for role in roles]
        node.replaces, old.is_voter = old.id, False
        request = client.membership.replace(old.id, node.id, host.raft.public)
        await admit(place.cluster, node, request, Assignment(old.id, ROLE, ABSENT), *effects)


@operation(Actor.OPERATOR, member=MEMBER)
async def remove_member(place, member):
    node = leaving_node(place.cluster, member)
    node.is_voter = False
    await remove_node(place, node.id, node.replaces)


async def remove_node(place, node, replaces=0):
    """Remove a node, which cancels its replacement of another node if that is unfinished."""
    roles = (VOTER, LEARNER, ABSENT) if replaces else ()
    cancellation = [Assignment(replaces, ROLE, role, is_optional=True) for role in roles]
    async with place.client() as client:
        with place.cluster.membership.attempt(Assignment(node, ROLE, ABSENT), *cancellation):
            await client.membership.remove(node)


@operation(Actor.OPERATOR, member=(0, *MEMBER))
async def promote_member(place, member):
    node = place.cluster.node(member).id
    async with place.client() as client:
        with place.cluster.membership.attempt(Assignment(node, ROLE, VOTER)):
            await client.membership.promote(node)


@operation(Actor.OPERATOR, member=MEMBER, undo=YES_OR_NO)
async def drain(place, member, undo):
    node = place.cluster.node(member).id
    async with place.client() as client:
        with place.cluster.membership.attempt(Assignment(node, IS_DRAINED, not undo)):
            await client.membership.drain(node, undo=bool(undo))


@operation(Actor.OPERATOR, member=MEMBER)
async def transfer(place, member):
    async with place.client() as client:
        await client.membership.transfer(place.cluster.node(member).id)


@operation(Actor.OPERATOR, weight=2, table=TABLE, waits=(1, 0, 0, 0))
async def recopy(place, waits):
    """Replace a node's replica with a snapshot from another node, often during the next steps."""
    address = place.cluster.node(place.node).host.api.public
    with suppress(TimeoutError):
        async with asyncio.timeout(None if waits else 0.01):  # the transfer outlives its request
            await rpc.call(address, "maintenance.v1.Maintenance/Reset", table=place.table.encode())


@operation(Actor.OPERATOR, member=MEMBER, table=TABLE)
async def repair_replica(place, member):
    """Ask for the repair of a healthy replica, which has to stay as it is."""
    async with place.client() as client:
        node = place.cluster.node(member).id
        repaired = await client.membership.repair(node, place.table, timeout_s=REPAIR_S)
    Invariant.AGREEMENT.check(not repaired.is_replaced, "a repair replaced a healthy replica", node)


async def repair_members(world, cluster):
    """Finish all changes of the members, replace the nodes that have lost data, and grow back."""
    broken = [other for other in cluster.nodes if other.is_broken]
    cluster.start(*cluster.nodes)
    if broken or cluster.membership.is_in_doubt:
        await asyncio.sleep(IN_DOUBT_S)
    for node in broken:
        await check_rejected(world, cluster, node)
    cluster.discard(*broken)
    step = partial(continue_repair, Place(world, cluster, 0, ""), broken)
    await world.retry("a cluster does not become healthy", step, HEALING_S_MAX)


async def check_rejected(world, cluster, node):
    """Restart a broken node while all others are up, and check that it serves nobody."""
    cluster.kill(node)
    cluster.start(node)
    await asyncio.sleep(JOINING_S)
    if node.is_known:
        async with world.client(cluster, 1 + cluster.nodes.index(node)) as client:
            with suppress(RegattaError):
                members = await client.membership.list()
                raise Invariant.HEALTH.violation(
                    "a node that has lost data serves clients", node.host.name, *members
                )


async def continue_repair(place, broken):
    """Take the next step. Raises Refused or RegattaError unless nothing is left to do."""
    cluster = place.cluster
    cluster.start(*cluster.nodes)
    members = await members_at(place)
    # The list may be outdated.
    if 2 * sum(member.is_there for member in members.values()) <= len(members):
        with suppress(RegattaError):
            members = await members_at(Place(place.world, cluster, len(cluster.nodes), ""))
    for member in members.values():
        if member.role != LEAVING and all(other.id != member.id for other in cluster.nodes):
            old = next((one for one in broken if one.id == member.id), None)
            if old is not None and all(node.host is not old.host for node in cluster.nodes):
                await replace_node(place, old, old.host)
            else:
                await remove_node(place, member.id, member.replaces)
            raise Refused(f"node {member.id} is leaving {cluster.name}")
    reconnect_strays(cluster, members)
    check_finished(cluster.name, members)
    for number, node in enumerate(cluster.nodes, 1):
        if node.id in members:
            seen = await members_at(Place(place.world, cluster, number, ""))
            check_finished(node.host.name, seen)
            if settings_of(seen) != settings_of(members):
                raise Refused(f"the nodes of {cluster.name} disagree on its members")
    cluster.membership.check(members)
    cluster.discard(*(node for node in cluster.nodes if node.id not in members))
    for node in cluster.nodes:
        node.is_voter, node.is_known, node.replaces = members[node.id].role == VOTER, True, 0
        node.is_unconfirmed = False
    if len(members) < cluster.size:
        await add_member(place, learner=0)
        raise Refused(f"{cluster.name} is growing")


def reconnect_strays(cluster, members):
    """Follow the manual for the nodes that may know none of the present members."""
    reached = {member.id: member.address for member in members.values() if member.is_there}
    for node in cluster.nodes:
        if node.id in members and node.id not in reached:
            cluster.point_to(node, reached)


async def members_at(place):
    async with place.client() as client:
        return {one.id: one for one in await client.membership.list()}


def settings_of(members):
    return [(member.id, member.role, member.is_drained) for member in members.values()]


def check_finished(where, members):
    """Raise Refused unless all changes have had their whole effect."""
    can_drain = any(member.role == VOTER and not member.is_drained for member in members.values())
    problems = [
        f"node {member.id} ({member.role}): {problem}"
        for member in members.values()
        for problem in (
            member.problem,
            member.unfinished and f"{member.unfinished} wait for {member.waits_for!r}",
            not member.is_there and "unreachable",
            member.role == LEAVING and "still listed",
            can_drain and member.is_drained and member.led_count and "leads although it is drained",
        )
        if problem
    ]
    if problems:
        raise Refused(f"{where}: {'; '.join(problems)}")
