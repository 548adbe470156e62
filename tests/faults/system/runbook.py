"""What the operator does once faults have stopped: only what a status or the manual says.

Unless a promotion or a lost disk has forked the history, the clusters must heal by themselves.
"""

import asyncio
import random
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress

from regatta_client import RegattaError, ReplicationStatus
from tests.faults.system.invariants import Invariant
from tests.faults.system.machines import TOPIC
from tests.faults.system.operations import disasters, roles, tables
from tests.faults.system.operations.members import repair_members
from tests.faults.system.operations.registry import Place
from tests.faults.system.states import difference
from tests.faults.system.tree import Cluster
from tests.faults.system.world import Refused, World

POLL_S, LAG_S_MAX = 0.25, 10
LAGS = "a table lags"  # this alone does not make a status unhealthy
QUIET_S = 16  # until nothing heals by itself any more: a follower waits 10 s for a silent leader
ATTEMPTS_MAX = 3  # of each remedy


def leads(status: ReplicationStatus) -> bool:
    """Version 0.8 reports no role."""
    return status.role == "leader" if status.role else not status.leader


class Survey:
    """What all nodes report, and what is really wrong."""

    def __init__(self, world: World, statuses: dict[Cluster, list[ReplicationStatus]]) -> None:
        self.world, self.statuses = world, statuses
        self.leaders = [one for one, found in statuses.items() if leads(found[0])]
        self.leader = (
            world.leader if world.leader in self.leaders else next(iter(self.leaders), None)
        )

    @classmethod
    async def take(cls, world: World, problems: dict[Cluster, dict]) -> "Survey":
        statuses = {cluster: [] for cluster in world.clusters.values()}
        for cluster, found in statuses.items():
            for number in range(len(cluster.nodes)):
                async with world.client(cluster, 1 + number) as client:
                    found.append(await world.retry("a node does not respond", client.replication))
                if found[-1].problem:
                    problems[cluster][found[-1].problem] = None
                    found[-1].errors += tuple(problems[cluster])
        world.machines.collect_sightings()
        return cls(world, statuses)

    def complaints(self, cluster: Cluster) -> str:
        """Return what a cluster reports, except that it keeps a table that was deleted."""
        texts = []
        for status in self.statuses[cluster]:
            stopped = [
                table
                for table in status.tables
                if table.waits_for
                and (table.has_diverged or table.is_held or self._exists(table.name))
            ]
            lags = [other.lag_s for other in status.tables if self._exists(other.name)]
            texts += [
                LAGS * (max(lags, default=0) > LAG_S_MAX),
                status.problem,
                *status.errors,
                *(f"{one.name}: {one.waits_for}" for one in stopped),
            ]
        return "; ".join(dict.fromkeys(filter(None, texts)))

    def _exists(self, table: str) -> bool:
        return self.leader is None or self.world.ledger.head(self.leader.name, table).state.exists

    def outdated_tables(self, cluster: Cluster) -> list[str]:
        world, found = self.world, []
        for table in world.tables if self.leader else ():
            wanted, own = (
                world.ledger.head(one.name, table).state for one in (self.leader, cluster)
            )
            is_copy = own.is_followed == (cluster is not self.leader)
            is_right = (
                is_copy and own[:4] == wanted[:4] if wanted.exists else is_copy or not own.exists
            )
            if not (
                is_right
                or world.is_local(cluster.name, table)
                or world.is_local(self.leader.name, table)
            ):
                found.append(
                    f"{table} needs {difference(own, wanted)}"
                    + " and has the wrong role" * (not is_copy)
                )
        return found

    def has_stray_consumer(self, cluster: Cluster) -> bool:
        """Return whether a cluster has consumed its topic after it was replaced, or still does."""
        return (
            cluster.consumes
            and (cluster is not self.leader or TOPIC in self.statuses[cluster][0].local_tables)
            and not self.world.is_local(cluster.name, TOPIC)
        )

    def orphans(self, cluster: Cluster) -> list[str]:
        """Return the copies of tables that the leader may have lost together with its disks."""
        ledger = self.world.ledger
        heads = {
            table: ledger.head(cluster.name, table)
            for table in self.world.tables
            if ledger.replaying
        }
        return [
            table
            for table, head in heads.items()
            if head.state.is_followed and not self._exists(table)
        ]

    @property
    def is_healthy(self) -> bool:
        return len(self.leaders) == 1 and not any(
            self.complaints(status)
            or self.outdated_tables(status)
            or self.has_stray_consumer(status)
            or self.orphans(status)
            for status in self.statuses
        )

    def __str__(self) -> str:
        return "\n".join(
            f"{one.name} ({found[0].role} by {found[0].role_cause}, {found[0].leader}): "
            f"{self.complaints(one)} {self.outdated_tables(one)}"
            for one, found in self.statuses.items()
        )


async def repair_roles(world: World) -> None:
    """Bring the tree back to one leader, whose tables all others have."""
    loop, done = asyncio.get_running_loop(), []
    quiet_at_s = loop.time() + QUIET_S
    problems = defaultdict(dict)  # a node reports one address after the other
    # A status names both remedies. Trying one after the other would hide that the first has failed.
    join = random.choice((roles.adopt, delete_copies))
    while not (survey := await Survey.take(world, problems)).is_healthy:
        is_quiet = loop.time() > quiet_at_s
        if is_quiet:
            check_reported(survey)
        remedies = [*named_remedies(survey, join), *(manual_remedies(survey) if is_quiet else ())]
        named = [
            ((run.__name__, place.cluster.name, place.table), run, place) for run, place in remedies
        ]
        name, run, place = min(
            named, key=lambda one: done.count(one[0]), default=(None, None, None)
        )
        if is_quiet:
            Invariant.ONE_WRITER.check(name, "the clusters do not converge", survey, done)
            Invariant.HEALTH.check(
                done.count(name) < ATTEMPTS_MAX, "the remedies do not work", survey, done
            )
        if name and (is_quiet or name not in done):
            world.machines.trace(f"{survey}\nremedy: {name}")
            done.append(name)
            try:
                async with asyncio.timeout(QUIET_S):
                    await run(place)
            except (RegattaError, Refused, TimeoutError) as error:
                world.machines.trace(f"the remedy has failed: {error}")
            quiet_at_s = loop.time() + QUIET_S
            problems.clear()
        await asyncio.sleep(POLL_S if loop.time() < quiet_at_s - QUIET_S + 2 else 4 * POLL_S)
    world.leader = survey.leader


def check_reported(survey: Survey) -> None:
    """Two leaders that cannot hear of each other are the only fault that nobody can report."""
    for cluster in survey.statuses:
        is_wrong = not survey.leaders or (
            len(survey.leaders) == 1 and survey.outdated_tables(cluster)
        )
        Invariant.HEALTH.check(
            survey.complaints(cluster) not in ("", LAGS) or not is_wrong,
            "a stopped cluster looks healthy",
            cluster.name,
            survey,
        )


def named_remedies(survey: Survey, join: Callable):
    """Yield the commands that the clusters ask for. *join* makes one follow an unrelated leader."""
    world = survey.world
    for cluster, statuses in survey.statuses.items():
        text, place = survey.complaints(cluster), Place(world, cluster, 0, "")
        if any(table.is_held for table in statuses[0].tables):
            yield release, place
        if not world.ledger.forks or len(survey.leaders) != 1:
            continue
        if survey.has_stray_consumer(cluster):
            yield stop_consuming, place
        for name in statuses[0].local_tables:
            if not world.is_local(cluster.name, name) and not statuses[0].problem:
                yield tables.drop, Place(world, cluster, 0, name)
        if "`regatta replication rewind`" in text:
            yield roles.rewind, place
        if "`regatta replication adopt`" in text:
            yield join, place
        for name in survey.orphans(cluster) * (not text):
            yield tables.drop, Place(world, cluster, 0, name)
        for table in (table for status in statuses for table in status.tables):
            if "delete it" in table.waits_for:
                yield tables.drop, Place(world, cluster, 0, table.name)


def manual_remedies(survey: Survey):
    """Yield the steps of docs/followers.md after a promotion or a lost cluster."""
    world, leader = survey.world, survey.leader
    has_moved = any(
        status.last_node_id > getattr(world.setup, status.name) for status in survey.statuses
    )
    if not world.ledger.forks:
        for cluster, statuses in survey.statuses.items():
            if has_moved and leader and statuses[0].problem and statuses[0].role_cause != "flags":
                world.leader = leader
                yield follow_leader, Place(world, cluster, 0, "")
        return
    heads = (
        world.ledger.head(cluster, table) for cluster in world.clusters for table in world.tables
    )
    if leader is None and not any(head.state.exists and head.state.is_followed for head in heads):
        world.leader = world.clusters["hub"]  # nothing can be promoted
        yield rebuild, Place(world, world.leader, 0, "")
    if leader is None or "`regatta replication promote`" in survey.complaints(leader):
        for cluster in [leader] if leader else [world.leader, *survey.statuses]:
            yield promote, Place(world, cluster, 0, "")
        return
    promoted = [
        leader for leader in survey.leaders if survey.statuses[leader][0].role_cause != "flags"
    ]
    leader = world.leader = leader if leader in promoted or not promoted else promoted[0]
    for cluster in survey.statuses:
        text, place = survey.complaints(cluster), Place(world, cluster, 0, "")
        if cluster is leader:
            if len(survey.leaders) > 1 or "`regatta replication promote --force`" in text:
                yield promote, place
        elif "`regatta replication promote` at the most recent follower" in text:
            yield promote, place
        elif cluster in promoted and "from empty directories" in text + survey.complaints(leader):
            yield rebuild, place
        elif (text or cluster in survey.leaders) and set(cluster.leader_urls) != set(leader.urls):
            yield follow_leader, place
        elif "`regatta replication adopt`" in text:
            yield delete_copies, place


async def release(place: Place) -> None:
    await roles.release(place, net=0)


async def promote(place: Place) -> None:
    """Promote a cluster, after deleting the tables whose first copy can never be completed."""
    for table in place.world.tables:
        state = place.world.ledger.head(place.cluster.name, table).state
        if state.is_followed and not state.exists:
            await tables.drop(Place(place.world, place.cluster, 0, table))
    for number in range(len(place.cluster.nodes)):
        with suppress(RegattaError):
            await roles.promote(Place(place.world, place.cluster, 1 + number, ""))


async def follow_leader(place: Place) -> None:
    place.cluster.leader_urls = place.world.leader.urls
    await restart(place)


async def rebuild(place: Place) -> None:
    """Start a cluster from empty directories, as the leader or as its follower."""
    leader = place.world.leader
    place.cluster.leader_urls = [] if place.cluster is leader else leader.urls
    await disasters.lose_volume(place)
    await repair_members(place.world, place.cluster)


async def stop_consuming(place: Place) -> None:
    place.cluster.consumes = False
    await restart(place)


async def restart(place: Place) -> None:
    place.cluster.kill(*place.cluster.nodes)
    await repair_members(place.world, place.cluster)


async def delete_copies(place: Place) -> None:
    """Start over. Unlike an adoption, that also works if the leader lacks the tables."""
    for table in place.world.tables:
        if place.world.ledger.head(place.cluster.name, table).state.is_followed:
            await tables.drop(Place(place.world, place.cluster, 0, table))
