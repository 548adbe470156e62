"""What an operator does to whole tables."""

import asyncio
import json
from contextlib import ExitStack
from itertools import pairwise

from tests.faults.system import model
from tests.faults.system.model import Put
from tests.faults.system.operations import rpc
from tests.faults.system.operations.registry import (
    ANYWHERE,
    KEY_SPAN,
    LEADER,
    PREFIX,
    TABLE,
    TTL,
    YES_OR_NO,
    Actor,
    keys_in,
    operation,
)
from tests.faults.system.states import HISTORY_OFF

RESET = "regatta.v1.Maintenance/Reset"


def table_operation(at=LEADER, **choices):
    return operation(Actor.OPERATOR, at=at, table=TABLE, **choices)


@table_operation()
async def create(place):
    async with place.client() as client:
        with place.attempt("create", model.creation):
            await client.tables.create(place.table)


@table_operation()
async def drop(place):
    """Delete a table, a follower's copy of it, or a hidden table."""
    place.world.ledger.dropped.add((place.cluster.name, place.table))
    async with place.client() as client:
        with place.attempt("drop", lambda change: not change.after.exists):
            await client.tables.delete(place.table)


@table_operation(drop_first=YES_OR_NO)
async def undelete(place, drop_first):
    if drop_first and place.head().state.exists:
        await drop(place)
    shown = place.world.ledger.shown[place.cluster.name, place.table]

    def effect(change):
        ends = [
            entry.state
            for entry, later in pairwise(shown)
            if entry.state.exists and not later.state.exists
        ]
        return any(
            model.undeleting(end)(change)
            for end in ends[0 if place.world.ledger.lost_disk_count else -1 :]
        )

    async with place.client() as client:
        with place.attempt("undelete", effect) as attempt:
            done = await client.undelete_table(place.table)
            attempt.confirm(
                done.revision, lambda change: len(change.after.values()) == done.key_count
            )


@table_operation()
async def reset(place):
    address = place.cluster.node(place.node).host.api.public
    with place.attempt("reset", model.emptying):
        await rpc.call(address, RESET, operation="CLUSTER", table=place.table.encode())


@operation(Actor.OPERATOR, at=LEADER, weight=0.5)
async def reset_all(place):
    """Empty all tables that the cluster does not follow."""
    world, address = place.world, place.cluster.node(place.node).host.api.public
    with ExitStack() as stack:
        attempts = [
            stack.enter_context(world.attempt("reset_all", table, model.emptying))
            for table in world.tables
        ]
        await rpc.call(address, RESET, operation="CLUSTER")
        world.machines.collect_sightings()
        for attempt in attempts:  # the others are confirmed at the end of the block
            states = attempt.window.states(place.cluster.name)
            attempt.request.is_acknowledged = any(
                state.is_followed or not state.exists for state in states
            )


def has_counts(attempt, writes_for, counts):
    """The counts in a response are those of a comparison, which takes several reads."""
    states = [change.after for change in attempt.window.changes()]
    return is_disturbed(attempt) or any(
        model.counts(state.records, writes_for(state.records)) == counts for state in states
    )


def is_disturbed(attempt):
    """Return whether another request has changed the table since an attempt began."""
    changes = [
        change for change in attempt.window.changes() if change.before[:2] != change.after[:2]
    ]
    return len(changes) > 1 or not all(map(attempt.request.effect, changes))


def new_contents(place, keys, keep, ttl=0):
    """Return puts of new values, or with *keep*, of the present value for every second key."""
    old = place.head().state.values() if keep else {}
    return {
        key: Put(old[key] if key in old and key[-1] % 2 else place.world.value(), ttl)
        for key in keys
    }


@table_operation(
    at=ANYWHERE,
    weight=2,
    keys=KEY_SPAN,
    keep=YES_OR_NO,
    ttl=TTL,
    pause=(0, 0, 0.02, 2),
    end=(*["commit"] * 5, "cancel", "dry_run", "leave", "leave"),
    copy=YES_OR_NO,
)
async def replace(place, keys, keep, ttl, pause, end, copy):
    """With *copy*, stage the keys in a copy of the table, as a large sync does."""
    copy = copy and end != "dry_run"
    puts = new_contents(place, keys_in(keys), keep, ttl)
    pairs = [(key, put.value) for key, put in puts.items()]
    writes_for = model.differences(puts, b"", deletes=not copy)
    async with place.client() as client:
        effect = model.publishing(writes_for) if end == "commit" else model.nothing
        with place.attempt(f"replace {pairs}", effect) as attempt:
            staging = client.table(place.table).stage(copy=bool(copy), dry_run=end == "dry_run")
            for some in pairs[::2], pairs[1::2]:
                await staging.put_many(some, ttl_s=ttl or None)
                await asyncio.sleep(pause)
            if end == "cancel":
                await staging.cancel()
            elif end != "leave":
                done = await staging.commit(force=True)
                counts = done.created, done.changed, done.deleted
                attempt.confirm(done.revision, lambda _: has_counts(attempt, writes_for, counts))


@table_operation(
    at=ANYWHERE, weight=2, prefix=PREFIX, keys=KEY_SPAN, keep=YES_OR_NO, delete=YES_OR_NO
)
async def sync(place, prefix, keys, keep, delete):
    start = prefix.encode()
    puts = new_contents(
        place, [key for key in keys_in(keys) if key.startswith(start)] or [start + b"0"], keep
    )
    directory = place.world.machines.directory / f"sync-{place.world.number()}"
    directory.mkdir()
    for key, put in puts.items():
        (directory / key.removeprefix(start).decode()).write_bytes(put.value)
    flags = ["--in=escaped", f"--prefix={prefix}"] * bool(prefix) + ["--delete", "--force"] * delete
    writes_for = model.differences(puts, start, deletes=delete, sees_leases=False)
    has_weak_guard = "txn.max-operations" in place.world.script.flags

    def is_step(change):
        """If not all comparisons fit, another write leads to a mix, which later steps repair."""
        keys = model.changed_keys(*change[:2])
        return (
            has_weak_guard
            and any(
                other.before[:2] != other.after[:2] and other.after is not change.after
                for other in attempt.window.changes()
            )
            and all(key in puts or (delete and key.startswith(start)) for key in keys)
            and model.writing(lambda _: {key: puts.get(key) for key in keys})(change)
        )

    def is_complete(change):
        """A lock that is taken meanwhile is no conflict, and keeps its holder."""
        records = change.after.records
        return all(
            model.is_lock(key, records.get(key)) and records[key].created > revision
            for key in writes_for(records)
        )

    revision = place.head().state.revision
    effect = model.either(model.publishing(writes_for), is_step)
    with place.attempt(f"sync {puts}", effect, repeats=has_weak_guard, creates=True) as attempt:
        done = await place.command("sync", place.table, directory, "-o", "json", *flags)
        result = json.loads(done.output)
        counts = result["created"], result["changed"], result["deleted"]
        attempt.confirm(
            result["written_revision"], lambda _: has_counts(attempt, writes_for, counts)
        )
        attempt.confirm(0, is_complete)


@table_operation(keys=(100, 0, 5, 15), size=(0, 0, 300))
async def set_quota(place, keys, size):
    async with place.client() as client:
        with place.attempt("set_quota", model.setting(quota_keys=keys, quota_bytes=size)):
            await client.tables.set_quota(place.table, max_keys=keys, max_bytes=size)


@table_operation(s=(3600, 1, "off", "default"))
async def set_retention(place, s):
    seconds, stored = {"off": (0, HISTORY_OFF), "default": (None, 0)}.get(s) or (s, s * 1000)
    async with place.client() as client:
        with place.attempt("set_retention", model.setting(retention_ms=stored)):
            await client.table(place.table).set_retention(seconds)


@table_operation(by=(1000, 3))
async def raise_revision(place, by):
    above = place.head().state.revision + by
    async with place.client() as client:
        with place.attempt("raise_revision", model.nothing) as attempt:
            await client.tables.raise_revision(place.table, above)
            attempt.confirm(0, lambda change: change.after.revision >= above)
