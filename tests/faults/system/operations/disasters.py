"""Lost volumes, copies of directories, and the recovery from a single node."""

import asyncio
from dataclasses import dataclass, replace

from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Log
from tests.faults.system.operations.locks import Tokens
from tests.faults.system.operations.registry import Actor, operation
from tests.faults.system.tree import Node, copy_directory
from tests.faults.system.world import Refused


@dataclass
class Copy:
    """A stopped cluster."""

    id: int
    nodes: list[Node]
    logs: dict[str, Log]


class Copies(dict):
    """The last copy of each cluster."""


def copy_of(node):
    return node.host.directory.with_suffix(".copy")


def can_lose_one(place):
    """Return whether the cluster certainly keeps a majority without the step's node."""
    nodes = place.cluster.nodes
    return (
        place.node
        and sum(one.is_voter for one in nodes) >= 3
        and not any(one.is_broken for one in nodes)
    )


def lose_all(world, cluster, logs):
    """Destroy all volumes of a cluster, whose tables go back to *logs*."""
    cluster.wipe(*cluster.nodes)
    world.ledger.go_back(cluster.name, logs)
    world.part(Tokens).clear()


@operation(Actor.FAULT, weight=0.5)
async def lose_volume(place):
    """Restart a node with empty directories, or the whole cluster if it cannot lose one node."""
    cluster = place.cluster
    async with cluster.maintenance:
        if can_lose_one(place):
            node = cluster.node(place.node)
            node.is_broken = True
            cluster.wipe(node)
            cluster.start(node)
        else:
            lose_all(place.world, cluster, {})
            cluster.create()
    await asyncio.sleep(0.1)


@operation(Actor.OPERATOR, node=(0,), weight=0.5, is_procedure=True)
async def copy_directories(place):
    cluster = place.cluster
    async with cluster.maintenance:
        await cluster.stop(*cluster.nodes)
        for node in cluster.nodes:
            copy_directory(node.host.directory, copy_of(node))
        logs = {table: dict(log) for table, log in place.world.ledger.logs[cluster.name].items()}
        place.world.part(Copies)[cluster.name] = Copy(
            cluster.id, list(map(replace, cluster.nodes)), logs
        )
        cluster.start(*cluster.nodes)
    await asyncio.sleep(0.1)


@operation(Actor.FAULT)
async def revert(place):
    """Start a node, or the whole cluster, from the last copy. Without one, make a copy instead."""
    cluster, copies = place.cluster, place.world.part(Copies)
    if cluster.name not in copies:
        return await copy_directories(place)
    async with cluster.maintenance:
        copy, node = copies[cluster.name], cluster.node(place.node)
        if can_lose_one(place) and copy.id == cluster.id and node in copy.nodes:
            node.is_broken, nodes = True, [node]
            cluster.kill(node)
        elif len(copy.nodes) == 1 or all(one.is_voter and not one.is_broken for one in copy.nodes):
            lose_all(place.world, cluster, copy.logs)
            cluster.id, cluster.nodes = copy.id, (nodes := list(map(replace, copy.nodes)))
        else:
            raise Refused("a cluster can only start from copies if all its members have one")
        for node in nodes:
            copy_directory(copy_of(node), node.host.directory)
        cluster.start(*nodes)
    await asyncio.sleep(0.1)


@operation(Actor.OPERATOR, weight=0.5, is_procedure=True)
async def recover(place):
    """Lose all nodes but one, and make that node a new cluster."""
    world, cluster = place.world, place.cluster
    async with cluster.maintenance:
        voters = [one for one in cluster.nodes if one.is_voter and not one.is_broken]
        if len(voters) < 2:
            raise Refused("the cluster has no majority to lose")
        survivor = voters[place.node % len(voters)]
        cluster.discard(*(one for one in cluster.nodes if one is not survivor))
        cluster.kill(survivor)
        lost = world.ledger.logs[cluster.name]
        world.ledger.go_back(cluster.name, {})
        world.ledger.recovered[cluster.name] = lost
        cluster.id = 1 + world.number()
        arguments = [
            "recover",
            "--force-new-cluster",
            "--accept-missing-tables",
            *cluster.flags(survivor),
        ]
        done = await world.machines.command(arguments, survivor.host.name)
        world.machines.collect_sightings()
        del world.ledger.recovered[cluster.name]
        Invariant.HEALTH.check(not done.code, "a recovery fails", done.output, done.errors)
        survivor.release, survivor.initial_members = (
            "",
            f"{survivor.id}={survivor.host.raft.public}",
        )
        cluster.discard(*(one for one in cluster.nodes if one is not survivor))  # added meanwhile
        cluster.start(survivor)
    await asyncio.sleep(0.1)
