"""Lost volumes, copies of directories, and the recovery from a single node."""

import asyncio
from dataclasses import dataclass, replace

from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Log
from tests.faults.system.operations.locks import Tokens
from tests.faults.system.operations.registry import RARELY, Actor, operation
from tests.faults.system.tree import Node, copy_directory, members_flag
from tests.faults.system.world import Refused

RECOVERY_MARK = "regatta.recovery"


@dataclass
class Copy:
    """A stopped cluster."""

    id: int
    nodes: list[Node]
    logs: dict[str, Log]
    is_foreign: bool = False  # the cluster has been rebuilt since


class SnapshotInstaller(dict):
    """The last copy of each cluster."""


def copy_of(node):
    return node.host.directory.with_suffix(".copy")


def can_lose_one(place):
    """Return whether the cluster certainly keeps a majority without the step's node."""
    nodes = place.cluster.nodes
    return (
        place.node
        and sum(node.is_voter for node in nodes) >= 3
        and not any(other.is_broken or other.is_unconfirmed for other in nodes)
    )


def lose_all(world, cluster, logs):
    """Destroy all volumes of a cluster, whose tables go back to *logs*."""
    cluster.wipe(*cluster.nodes)
    cluster.membership.is_known = False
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
            if node.initial_members == members_flag({node.id: node.host}):  # as the manual says
                node.initial_members = members_flag(
                    {other.id: other.host for other in cluster.nodes}
                )
            cluster.wipe(node)
            cluster.start(node)
        else:
            lose_all(place.world, cluster, {})
            if copy := place.world.part(SnapshotInstaller).get(cluster.name):
                copy.is_foreign = True
            cluster.create()
    await asyncio.sleep(0.1)


@operation(Actor.OPERATOR, node=(0,), weight=0.5, is_procedure=True)
async def copy_directories(place):
    cluster = place.cluster
    async with cluster.maintenance:
        await cluster.stop(*cluster.nodes)
        for node in cluster.nodes:
            copy_directory(node.host.directory, copy_of(node))
            node.is_known = False
        logs = {table: dict(log) for table, log in place.world.ledger.logs[cluster.name].items()}
        place.world.part(SnapshotInstaller)[cluster.name] = Copy(
            cluster.id, list(map(replace, cluster.nodes)), logs
        )
        cluster.start(*cluster.nodes)
    await asyncio.sleep(0.1)


@operation(Actor.FAULT)
async def revert(place):
    """Start a node, or the whole cluster, from the last copy. Without one, make a copy instead."""
    cluster, copies = place.cluster, place.world.part(SnapshotInstaller)
    if cluster.name not in copies:
        return await copy_directories(place)
    async with cluster.maintenance:
        copy, node = copies[cluster.name], cluster.node(place.node)
        has_copy = copy.id == cluster.id and any(other.id == node.id for other in copy.nodes)
        # A copy that has a majority by itself cannot be told from a return of the whole cluster.
        if can_lose_one(place) and has_copy and sum(node.is_voter for node in copy.nodes) > 1:
            node.is_broken, nodes = True, [node]
            cluster.kill(node)
            node.is_foreign = copy.is_foreign
        elif len(copy.nodes) == 1 or all(
            node.is_voter and not node.is_broken for node in copy.nodes
        ):
            lose_all(place.world, cluster, copy.logs)
            copy.is_foreign = False
            cluster.id, cluster.nodes = copy.id, (nodes := list(map(replace, copy.nodes)))
        else:
            raise Refused("a cluster can only start from copies if all its members have one")
        for node in nodes:
            copy_directory(copy_of(node), node.host.directory)
            node.is_unconfirmed = True
        cluster.start(*nodes)
    await asyncio.sleep(0.1)


@operation(
    Actor.OPERATOR,
    weight=0.5,
    is_procedure=True,
    dry_run=RARELY,
    interrupted=("", "", "early", "late"),
)
async def recover(place, dry_run, interrupted):
    """Lose all nodes but one, and make that node a new cluster, unless a dry run objects."""
    world, cluster = place.world, place.cluster
    async with cluster.maintenance:
        survivor = cluster.node(place.node)
        if len(cluster.nodes) < 2 or survivor.is_broken:
            raise Refused("the cluster cannot be recovered from this node")
        voters = [node for node in cluster.nodes if node.is_voter and node.is_known]
        cluster.kill(survivor)
        survivor.release, new_id = "", 1 + world.number()  # the command migrates the files
        done = await run_recovery(place, survivor, new_id, "--dry-run", "--even-if-others-answer")
        is_fit = survivor in voters and len(voters) > 1
        Invariant.HEALTH.check(not (done.code and is_fit), "the dry run of a recovery fails", *done)
        if not (done.code or dry_run):
            await force_new_cluster(place, survivor, new_id, interrupted)
        cluster.start(*[survivor] * (survivor in cluster.nodes))
    if done.code:
        raise Refused(done.errors)
    await asyncio.sleep(0.1)


async def force_new_cluster(place, survivor, new_id, interrupted):
    ledger, cluster = place.world.ledger, place.cluster
    cluster.discard(*(node for node in cluster.nodes if node is not survivor))
    lost = ledger.logs[cluster.name]
    ledger.go_back(cluster.name, {})
    ledger.recovered[cluster.name] = lost
    cluster.id, cluster.membership.is_known = new_id, False
    for is_repetition in {"": [False], "early": [True], "late": [False, True]}[interrupted]:
        if is_repetition:  # a recovery begins by creating this file, and ends by deleting it
            (survivor.host.directory / "log" / RECOVERY_MARK).write_text(str(new_id))
        done = await run_recovery(place, survivor, new_id)
        Invariant.HEALTH.check(not done.code, "a recovery fails", *done)
    del ledger.recovered[cluster.name]
    survivor.initial_members = members_flag({survivor.id: survivor.host})
    cluster.discard(*(other for other in cluster.nodes if other is not survivor))  # added meanwhile


async def run_recovery(place, node, new_id, *options):
    flags = [
        flag for flag in place.cluster.flags(node) if not flag.startswith("--raft.cluster-id=")
    ]
    options += "--force-new-cluster", "--accept-missing-tables", f"--raft.cluster-id={new_id}"
    machines = place.world.machines
    done = await machines.command(["recover", *options, *flags], node.host.name)
    machines.collect_sightings()
    machines.trace(f"  recover {options[0]}: exit code {done.code}: {done.output}{done.errors}")
    return done
