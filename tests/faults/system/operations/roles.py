"""Holds, and the changes of a cluster's role."""

from regatta_client import Outcome, RegattaError
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window
from tests.faults.system.operations.registry import FOLLOWER, TABLE, Actor, operation


def role_operation(**choices):
    return operation(Actor.OPERATOR, needs="region", at=FOLLOWER, **choices)


async def check_reached(place, call, is_reached, summary):
    window = Window(place.world.ledger, place.table)
    await call
    place.world.machines.collect_sightings()
    states = window.states(place.cluster.name)
    Invariant.EFFECTS.check(any(map(is_reached, states)), summary, place.table, *states)


@role_operation(table=TABLE)
async def hold(place):
    async with place.client() as client:
        await check_reached(
            place, client.hold(place.table), lambda one: one.is_held, "a hold has no effect"
        )


@role_operation(table=TABLE, net=(0, 1, 1))
async def release(place, net):
    async with place.client() as client:
        await check_reached(
            place,
            client.release(net=bool(net)),
            lambda one: not one.is_held,
            "a release has no effect",
        )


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
