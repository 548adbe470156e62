"""The writes of Regatta's own API, and Kafka records."""

import asyncio

import regatta_client as api
from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.machines import PARTITIONS, TOPIC
from tests.faults.system.model import Put
from tests.faults.system.operations.registry import (
    KEY,
    KEY_SPAN,
    KEYS,
    RARELY,
    TABLE,
    TTL,
    YES_OR_NO,
    Actor,
    keys_in,
    operation,
)
from tests.faults.system.states import Record, selected


@operation(
    Actor.APPLICATION, weight=3, table=TABLE, key=KEY, ttl=TTL, keep_ttl=RARELY, previous=RARELY
)
async def put(place, key, ttl=0, keep_ttl=0, previous=0):
    key, write = key.encode(), Put(place.world.value(), ttl, keeps_ttl=bool(keep_ttl and not ttl))

    def writes(records):
        return {key: write._replace(lease=records.get(key, Record(b"")).lease * write.keeps_ttl)}

    async with place.client() as client:
        with place.attempt(f"put {key} {write}", model.writing(writes), creates=True) as attempt:
            done = await client.table(place.table).put(
                key,
                write.value,
                ttl_s=ttl or None,
                keep_ttl=write.keeps_ttl,
                previous=bool(previous),
            )
            old = done.previous and done.previous.value
            attempt.confirm(
                done.revision, lambda change: not previous or change.before.values().get(key) == old
            )
    states = attempt.window.states(place.cluster.name)
    is_lost = place.world.ledger.forks or any(
        before.revision >= done.revision and not after.exists
        for before, after, *_ in attempt.window.changes()
    )
    Invariant.EFFECTS.check(
        is_lost or any(state.revision >= done.revision for state in states),
        "a follower has acknowledged a write that it lacks",
        *(attempt.request, *states),
    )


@operation(Actor.APPLICATION, weight=2, table=TABLE, keys=KEY_SPAN)
async def put_many(place, keys):
    """Write concurrently, so that writes share batches."""

    async def write(table, key):
        value = place.world.value()
        with place.attempt(
            f"put {key} {value}", model.writing(lambda _: {key: Put(value)}), creates=True
        ) as attempt:
            attempt.confirm((await table.put(key, value)).revision)

    async with place.client() as client:
        writes = [write(client.table(place.table), key) for key in keys_in(keys)]
        errors = filter(None, await asyncio.gather(*writes, return_exceptions=True))
        for error in sorted(errors, key=lambda error: isinstance(error, api.RegattaError)):
            raise error


@operation(Actor.APPLICATION, table=TABLE, key=KEY)
async def delete(place, key):
    key = key.encode()
    async with place.client() as client:
        with place.attempt(f"delete {key}", model.writing(lambda _: {key: None})) as attempt:
            existed = await client.table(place.table).delete(key)
            attempt.confirm(0, lambda change: existed == (key in change.before.records))


@operation(Actor.APPLICATION, table=TABLE, prefix=("a", "b", ""))
async def delete_range(place, prefix):
    prefix = prefix.encode()
    effect = model.deleting_some(prefix) if prefix else model.emptying
    async with place.client() as client:
        with place.attempt(f"delete_range {prefix}", effect, repeats=bool(prefix)) as attempt:
            await client.table(place.table).delete_range(
                prefix=prefix or None, everything=not prefix
            )
            attempt.confirm(0, lambda change: not change.after.values(prefix))


@operation(Actor.APPLICATION, table=TABLE, key=KEY, ttl=TTL)
async def txn(place, key, ttl):
    """Compare a key's revision, and write other keys in either branch."""
    key, value = key.encode(), place.world.value()
    revision = place.head().state.records.get(key, Record(b"")).modified

    def holds(records):
        return records.get(key, Record(b"")).modified == revision

    def writes(records):
        return {key: Put(value, ttl), b"b1": None} if holds(records) else {b"b1": Put(value)}

    async with place.client() as client:
        with place.attempt(f"txn {key} {value}", model.writing(writes), creates=True) as attempt:
            done = await client.table(place.table).txn(
                when=[api.Key(key).mod_revision == revision],
                then=[api.Put(key, value, ttl_s=ttl or None), api.Delete("b1")],
                otherwise=[api.Put("b1", value)],
            )
            attempt.confirm(
                done.revision, lambda change: holds(change.before.records) == done.succeeded
            )


@operation(Actor.APPLICATION, table=TABLE, key=KEY, ttl=TTL)
async def increment(place, key, ttl):
    key = key.encode()
    async with place.client() as client:
        with place.attempt(
            f"increment {key}", model.incrementing(key, ttl), creates=True
        ) as attempt:
            count = await client.table(place.table).increment(key, ttl_s=ttl or None)
            attempt.confirm(0, lambda change: int(change.after.records[key].value) == count)


@operation(Actor.APPLICATION, table=TABLE, prefix=("a0", "a", "b"), ttl=(900, 2, 8), add=YES_OR_NO)
async def touch(place, prefix, ttl, add):
    prefix = prefix.encode()
    old = place.head().state.records

    def is_complete(change):
        due_ms = change.asked_ms + ttl * 1000 - model.CLOCK_ERROR_MS
        unchanged = [
            one
            for key, one in selected(change.after.records, prefix).items()
            if one == old.get(key)
        ]
        return not any(
            one.expires_ms < due_ms and (one.expires_ms or (add and not one.lease))
            for one in unchanged
        )

    async with place.client() as client:
        table, effect = client.table(place.table), model.renewing(prefix, ttl, adds_ttls=add)
        with place.attempt(f"touch {prefix}", effect, repeats=True) as attempt:
            if prefix in KEYS:
                await table.touch(prefix, ttl, add_ttl=bool(add))
            else:
                await table.touch_range(ttl_s=ttl, prefix=prefix, add_ttl=bool(add))
            attempt.confirm(0, is_complete)


@operation(
    Actor.APPLICATION,
    needs="kafka",
    weight=3,
    at=("leader",),
    node=(0,),
    keys=KEY_SPAN,
    tombstones=RARELY,
)
async def produce(place, keys, tombstones):
    for key in keys_in(keys):
        partition, value = key[-1] % PARTITIONS, None if tombstones else place.world.value()
        place.world.topic[partition].append((key, value))
        await place.world.machines.produce(partition, key, value)
    await asyncio.sleep(0.01)


@operation(Actor.OPERATOR, needs="kafka", at=("leader",))
async def refill(place):
    world = place.world
    may_join = any(one.name == "refill" for one in world.ledger.pending)  # one that began earlier
    counts = [] if may_join else [len(records) for records in world.topic]
    async with world.client(world.cluster(world.setup.kafka), place.node) as client:
        with world.attempt(
            "refill", TOPIC, model.consuming(world.topic, is_refill=True), repeats=True
        ) as attempt:
            await client.tables.refill(TOPIC, timeout_s=30)
            attempt.confirm(
                0,
                lambda change: all(
                    change.after.offsets.get(one, 0) >= count for one, count in enumerate(counts)
                ),
            )
