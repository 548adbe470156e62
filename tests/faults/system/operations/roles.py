"""Holds, and the changes of a cluster's role."""

from dataclasses import dataclass

from regatta_client import Outcome, RegattaError
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window
from tests.faults.system.operations.registry import FOLLOWER, TABLE, Actor, operation


def role_operation(**choices):
    return operation(Actor.OPERATOR, needs="region", at=FOLLOWER, **choices)


class HoldChanges(list):
    """The holds and releases so far."""


@dataclass
class HoldChange:
    cluster: str
    holds: bool
    is_running: bool = True


async def change_hold(place, call, *, holds):
    """Check a hold or a release. The observer may miss one that the next entry reverses."""
    changes, own = place.world.part(HoldChanges), HoldChange(place.cluster.name, holds)
    running, count = [change for change in changes if change.is_running], len(changes)

    def is_reached(state):
        others = (one for one in running + changes[count:] if one.cluster == own.cluster)
        return state.is_held == holds or any(other.holds != holds for other in others)

    changes.append(own)
    try:
        summary = f"a {'hold' if holds else 'release'} has no effect"
        await check_reached(place, call, is_reached, summary)
    finally:
        own.is_running = False


async def check_reached(place, call, is_reached, summary):
    window = Window(place.world.ledger, place.table)
    await call
    place.world.machines.collect_sightings()
    states = window.states(place.cluster.name)
    Invariant.EFFECTS.check(any(map(is_reached, states)), summary, place.table, *states)


@role_operation(table=TABLE)
async def hold(place):
    async with place.client() as client:
        await change_hold(place, client.hold(place.table), holds=True)


@role_operation(table=TABLE, net=(0, 1, 1))
async def release(place, net):
    async with place.client() as client:
        await change_hold(place, client.release(net=bool(net)), holds=False)


@role_operation(weight=2, table=TABLE)
async def switchover(place):
    async with place.client() as client:
        await check_reached(
            place,
            client.switchover(),
            lambda one: not one.is_followed,
            "a switchover has left a table read-only",
        )
    place.world.leader = place.cluster


@role_operation(table=TABLE, force=(1, 1, 0))
async def promote(place, force=1):
    forks = place.world.ledger.forks
    forks.append(reason := f"{place.cluster.name} was promoted")
    async with place.client() as client:
        try:
            await check_reached(
                place,
                client.promote(force=bool(force)),
                lambda one: not one.is_followed,
                "a promotion has left a table read-only",
            )
        except RegattaError as error:
            if error.outcome == Outcome.NOT_APPLIED:
                forks.remove(reason)
            raise
    place.world.leader = place.cluster


def saved_file(world):
    return world.machines.directory / f"saved-{world.number()}.jsonl"


@role_operation()
async def rewind(place):
    await place.command("replication", "rewind", "--yes", f"--save={saved_file(place.world)}")


@role_operation()
async def adopt(place):
    await place.command("replication", "adopt", "--yes", f"--save={saved_file(place.world)}")
