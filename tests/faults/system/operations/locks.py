"""The locks of the Python client, and the locks and elections of etcd's API."""

import asyncio
from collections import Counter

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window
from tests.faults.system.model import Put
from tests.faults.system.operations import etcd, rpc
from tests.faults.system.operations.registry import DURATION, TABLE, Actor, operation
from tests.faults.system.states import selected
from tests.faults.system.world import Refused

NAME, WAITERS = b"job", b"~waiters/"
TTL_S, CHECK_S = 4, 0.1
LOCK, ELECTION = "v3lockpb.Lock", "v3electionpb.Election"


class Tokens(Counter):
    """The highest token of each table. A lost disk resets them."""


def locking(value):
    """A client may take a free lock, release its own, and change the queue."""

    def effect(change):
        old, new = (state.records.get(NAME) for state in change[:2])
        is_own = old == new or (None in (old, new) and (old or new).value == value)
        queue = selected({**change.before.records, **change.after.records}, WAITERS)
        return is_own and model.changes_only(change, [NAME, *queue])

    return effect


@operation(Actor.APPLICATION, weight=2, table=TABLE, s=DURATION)
async def lock(place, s):
    world, value = place.world, place.world.value()
    world.allow(f"lock {value}", place.table, model.either(locking(value), model.creation))
    tokens = world.part(Tokens)
    earlier_token, window = tokens[place.table], Window(world.ledger, place.table)
    async with place.client() as client:
        held = client.lock(NAME, table=place.table, ttl_s=TTL_S, value=value)
        if not await held.acquire(10):
            raise Refused("the lock is taken")
        token = held.token
        Invariant.LOCKS.check(
            token > min(earlier_token, tokens[place.table]),
            "a token did not rise",
            earlier_token,
            token,
        )
        if not world.ledger.forks:
            tokens[place.table] = max(tokens[place.table], token)
        for _ in range(1 + int(s / CHECK_S)):
            await asyncio.sleep(CHECK_S)
            world.machines.collect_sightings()
            if held.is_held:
                check_holder(world, place.table, window, (value, token))
        await held.release()


def check_holder(world, table, window, owner):
    """Check a client whose lock is held. If its key was deleted, it has a TTL to notice that."""

    def has_key(state):
        return state.records.get(NAME, ())[:2] == owner

    changes = list(window.changes())
    Invariant.LOCKS.check(
        any(has_key(change.after) for change in changes), "a holder never had its lock", owner
    )
    if world.ledger.forks or any(
        has_key(world.ledger.head(name, table).state)
        and not world.ledger.head(name, table).state.is_followed
        for name in world.clusters
    ):
        return
    losses = [
        version
        for version in world.ledger.versions[table]
        if has_key(version.before) and not has_key(version.state)
    ]
    for loss in losses[-1:]:
        was_asked = any(cause not in world.standing for cause in loss.causes)
        is_recent = changes[0].applied_ms <= loss.time_ms + TTL_S * 1000
        Invariant.LOCKS.check(
            was_asked and is_recent, "a client holds a lock that is free", owner, loss
        )


async def hold_in_etcd(place, method, seconds, **fields):
    """Wait for a lock or an election, keep it for a while, and return its key and the response."""
    lease = 100 + place.world.number()
    key = b"%s/%x" % (NAME, lease)

    def is_first(change):
        queue = selected(change.after.records, NAME + b"/")
        return key in queue and all(
            one.created > queue[key].created for name, one in queue.items() if name != key
        )

    await etcd.grant(place, lease, 30)
    put = model.writing(lambda _: {key: Put(fields.get("value", b""), lease=lease)})
    place.world.allow(
        f"the queue for {key}", place.table, model.either(put, model.writing(lambda _: {key: None}))
    )
    window = Window(place.world.ledger, place.table)
    response = await rpc.call(etcd.address(place), method, name=NAME, lease=lease, **fields)
    place.world.machines.collect_sightings()
    Invariant.LOCKS.check(
        any(map(is_first, window.changes())),
        "an etcd lock has two holders",
        key,
        place.head().state,
    )
    await asyncio.sleep(seconds)
    return key, response


@etcd.etcd_operation(weight=2, s=DURATION)
async def etcd_lock(place, s):
    key, _ = await hold_in_etcd(place, f"{LOCK}/Lock", s)
    with place.attempt(f"unlock {key}", model.writing(lambda _: {key: None})):
        await rpc.call(etcd.address(place), f"{LOCK}/Unlock", key=key)


@etcd.etcd_operation(s=DURATION)
async def campaign(place, s):
    key, won = await hold_in_etcd(place, f"{ELECTION}/Campaign", s, value=place.world.value())
    write = Put(place.world.value(), lease=won.leader.lease)
    with place.attempt(f"proclaim {key}", model.writing(lambda _: {key: write})) as attempt:
        await rpc.call(
            etcd.address(place), f"{ELECTION}/Proclaim", leader=won.leader, value=write.value
        )
        attempt.confirm(0, lambda change: change.after.records[key].created == won.leader.rev)
    await rpc.call(etcd.address(place), f"{ELECTION}/Resign", leader=won.leader)
