"""Reads with a maximum age, and reported lags. Neither may understate how old a table is."""

from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window, now_ms
from tests.faults.system.operations import rpc
from tests.faults.system.operations.past import Past
from tests.faults.system.operations.registry import TABLE, Actor, operation

ROUNDING_MS = 5


def check_age(past, revision, as_of_ms, summary, claim):
    """Check that a revision has all writes that were acknowledged by a time."""
    missing = [
        one
        for one in past.between(revision, float("inf"))
        if one.time_ms < as_of_ms - ROUNDING_MS and all(c.is_acknowledged for c in one.causes)
    ]
    Invariant.HEALTH.check(
        not (missing and past.has_one_line),
        summary,
        f"{claim}\nbut at revision {revision}, table {past.place.table} lacks",
        *(f"{one}, {as_of_ms - one.time_ms:.0f} ms older" for one in missing),
    )


@operation(Actor.APPLICATION, table=TABLE, age=(1, 0.05, 0.3, 5))
async def read_recent(place, age):
    past, asked_ms = Past(place, ""), now_ms()
    metadata = [("regatta-max-age", f"{age}; end-to-end")]
    page = await past.call("KV/Range", metadata=metadata, key=b"a0")
    check_age(past, page.revision, asked_ms - age * 1000, "a read is older than allowed", metadata)


@operation(Actor.APPLICATION, needs="region", table=TABLE)
async def read_lags(place):
    """Check the lag of a node's table, and those that it lists for the clusters below it."""
    past, asked_ms = Past(place, ""), now_ms()
    window = Window(past.ledger, place.table)
    status = await rpc.call(past.address, "regatta.v1.Replication/Status")
    place.world.machines.collect_sightings()
    claims = [(table.revision, table) for table in status.tables if table.name == place.table]
    # The copy of a deleted table does not count.
    if all(version.state.exists for version in past.versions):
        claims += [
            (max(state.revision for state in window.states(follower.name)), follower)
            for follower in status.followers
        ]
    for revision, claim in claims:
        if revision:
            check_age(past, revision, asked_ms - claim.lag_ms, "a lag is understated", claim)
