"""Faults of processes and of the network. Each ends after *s* seconds."""

import asyncio
import signal
from itertools import chain

from tests.faults.system.machines import CLIENTS
from tests.faults.system.operations.registry import DURATION, YES_OR_NO, Actor, operation


class Partitions(list):
    """The routes that each current fault blocks."""


def victims(place):
    return [place.cluster.node(place.node)] if place.node else list(place.cluster.nodes)


async def start_again(cluster, nodes, seconds):
    await asyncio.sleep(seconds)
    async with cluster.maintenance:
        cluster.start(*(node for node in nodes if node in cluster.nodes))


@operation(Actor.FAULT, weight=2, s=DURATION)
async def kill(place, s):
    place.cluster.kill(*(nodes := victims(place)))
    await start_again(place.cluster, nodes, s)


@operation(Actor.FAULT, s=DURATION)
async def restart(place, s):
    async with place.cluster.maintenance:
        await place.cluster.stop(*(nodes := victims(place)))
    await start_again(place.cluster, nodes, s)


@operation(Actor.OPERATOR, needs="release", weight=2, is_procedure=True)
async def upgrade(place):
    for node in victims(place):
        node.release = ""
    await restart(place, 0)


@operation(Actor.FAULT, s=DURATION)
async def pause(place, s):
    nodes = victims(place)
    for node in nodes:
        place.world.machines.send_signal(node.host.name, signal.SIGSTOP)
    await asyncio.sleep(s)
    for node in nodes:
        place.world.machines.send_signal(node.host.name, signal.SIGCONT)


async def block(world, routes, seconds, *, resets):
    partitions = world.part(Partitions)
    partitions.append(routes)
    world.machines.block(chain(*partitions))
    await asyncio.sleep(seconds)
    if resets:
        world.machines.reset(routes)
    partitions.remove(routes)
    world.machines.block(chain(*partitions))


def routes_from(place, clusters):
    inside = [node.host.name for node in victims(place)]
    hosts = [host.name for cluster in clusters for host in cluster.hosts]
    return [(one, other) for one in inside for other in hosts if other not in inside]


@operation(Actor.FAULT, weight=2, s=DURATION, way=("both", "both", "in", "out"), reset=YES_OR_NO)
async def partition(place, s, way, reset):
    """Cut a node or a cluster off from all other nodes. Clients still reach it."""
    out = routes_from(place, place.world.clusters.values())
    routes = out * (way != "in") + [route[::-1] for route in out] * (way != "out")
    await block(place.world, routes, s, resets=reset)


@operation(Actor.FAULT, s=(0.02, 0.001, 0.5))
async def lose_responses(place, s):
    """Lose what a node or a cluster sends to clients and to other clusters."""
    routes = routes_from(
        place,
        [cluster for cluster in place.world.clusters.values() if cluster is not place.cluster],
    )
    await block(
        place.world,
        routes + [(victim.host.name, CLIENTS) for victim in victims(place)],
        s,
        resets=True,
    )


@operation(Actor.FAULT, at=("leader",), node=(0,), s=(1, 0.1, 0.6, 3, 12))
async def wait(place, s):
    await asyncio.sleep(s)
