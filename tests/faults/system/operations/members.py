"""Changes of a cluster's members."""

from regatta_client import Outcome, RegattaError
from tests.faults.system.operations import rpc
from tests.faults.system.operations.registry import TABLE, YES_OR_NO, Actor, operation
from tests.faults.system.world import Refused

MEMBERS = "regatta.v1.Members"
MEMBER = 1, 2, 3, 4


def free_host(cluster):
    for host in cluster.hosts:
        if all(node.host is not host for node in cluster.nodes):
            return host
    raise Refused("all hosts are in use")


async def admit(cluster, node, request):
    """Await a *request* that adds a node, and start the node unless that has certainly failed."""
    cluster.nodes.append(node)
    try:
        await request
    except RegattaError as error:
        if error.outcome == Outcome.NOT_APPLIED and node in cluster.nodes:
            cluster.discard(node)
        raise
    async with cluster.maintenance:
        cluster.start(*[node] * (node in cluster.nodes))


def leaving_node(cluster, member):
    """Choose a broken node first: without a healthy one, the majority could be lost for good."""
    node = next((one for one in cluster.nodes if one.is_broken), cluster.node(member))
    node.is_voter = False
    return node


@operation(Actor.OPERATOR, f"{MEMBERS}/Add", learner=YES_OR_NO)
async def add_member(place, learner):
    async with place.client() as client:
        node = place.cluster.new_node(free_host(place.cluster))
        await admit(
            place.cluster,
            node,
            client.membership.add(node.id, node.host.raft.public, learner=bool(learner)),
        )


@operation(Actor.OPERATOR, f"{MEMBERS}/Replace", member=MEMBER)
async def replace_member(place, member):
    async with place.client() as client:
        node, old = (
            place.cluster.new_node(free_host(place.cluster)),
            leaving_node(place.cluster, member),
        )
        await admit(
            place.cluster, node, client.membership.replace(old.id, node.id, node.host.raft.public)
        )


@operation(Actor.OPERATOR, f"{MEMBERS}/Remove", member=MEMBER)
async def remove_member(place, member):
    async with place.client() as client:
        await client.membership.remove(leaving_node(place.cluster, member).id)


@operation(Actor.OPERATOR, f"{MEMBERS}/Promote", member=(0, *MEMBER))
async def promote_member(place, member):
    async with place.client() as client:
        await client.membership.promote(place.cluster.node(member).id)


@operation(Actor.OPERATOR, f"{MEMBERS}/Drain", member=MEMBER, undo=YES_OR_NO)
async def drain(place, member, undo):
    async with place.client() as client:
        await client.membership.drain(place.cluster.node(member).id, undo=bool(undo))


@operation(Actor.OPERATOR, f"{MEMBERS}/Transfer", member=MEMBER)
async def transfer(place, member):
    async with place.client() as client:
        await client.membership.transfer(place.cluster.node(member).id)


@operation(Actor.OPERATOR, "maintenance.v1.Maintenance/Reset", table=TABLE)
async def recopy(place):
    """Replace a node's replica with a snapshot from another node."""
    address = place.cluster.node(place.node).host.api.public
    await rpc.call(address, "maintenance.v1.Maintenance/Reset", table=place.table.encode())


async def repair_members(world, cluster):
    """Finish all changes of the members, and replace the nodes that have lost data."""

    async def repair() -> None:
        cluster.kill(*(one for one in cluster.nodes if one.is_broken))
        cluster.start(*(one for one in cluster.nodes if not one.is_broken))
        async with world.client(cluster) as client:
            members = {one.id: one for one in await client.membership.list()}
            for node in cluster.nodes:
                if node.is_broken and node.id in members and members[node.id].role != "leaving":
                    await client.membership.remove(node.id)
                    raise Refused(f"node {node.id} is being removed")
        if any(
            one.unfinished_count or one.problem or not one.is_there or one.role == "leaving"
            for one in members.values()
        ):
            raise Refused(f"{cluster.name}: {members}")
        for number, node in enumerate(cluster.nodes, 1):
            if node.id in members:
                async with world.client(cluster, number) as client:
                    if {one.id for one in await client.membership.list()} != members.keys():
                        raise Refused(f"the nodes of {cluster.name} disagree on its members")
        cluster.discard(*(one for one in cluster.nodes if one.id not in members))
        for node in cluster.nodes:
            node.is_voter = members[node.id].role == "voter"

    await world.retry("a cluster does not become healthy", repair)
