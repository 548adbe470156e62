"""What an operator does to whole tables."""

import asyncio
import json
from contextlib import suppress
from itertools import pairwise

import regatta_client as api
from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.model import Put
from tests.faults.system.operations import rpc
from tests.faults.system.operations.registry import (
    ANYWHERE,
    KEY_SPAN,
    LEADER,
    PREFIX,
    RARELY,
    TABLE,
    TTL,
    YES_OR_NO,
    Actor,
    keys_in,
    operation,
)
from tests.faults.system.states import HISTORY_OFF

TABLES, STAGING = "regatta.v1.Tables", "regatta.v1.Staging"


def table_operation(*rpcs, at=LEADER, **choices):
    return operation(Actor.OPERATOR, *rpcs, at=at, table=TABLE, **choices)


@table_operation(f"{TABLES}/Create")
async def create(place):
    async with place.client() as client:
        with place.attempt("create", model.creation):
            await client.tables.create(place.table)


@table_operation(f"{TABLES}/Delete")
async def drop(place):
    """Delete a table, a follower's copy of it, or a hidden table."""
    ledger = place.world.ledger
    if ledger.forks:  # the copy may be the only one
        ledger.forfeit_table(place.cluster.name, place.table)
    async with place.client() as client:
        with place.attempt("drop", lambda change: not change.after.exists):
            await client.tables.delete(place.table)


@table_operation(f"{TABLES}/Undelete")
async def undelete(place):
    shown = place.world.ledger.shown[place.cluster.name, place.table]

    def effect(change):
        ends = [
            entry.state
            for entry, later in pairwise(shown)
            if entry.state.exists and not later.state.exists
        ]
        return any(
            model.undeleting(one)(change)
            for one in ends[0 if place.world.ledger.lost_disk_count else -1 :]
        )

    async with place.client() as client:
        with place.attempt("undelete", effect) as attempt:
            attempt.confirm((await client.undelete_table(place.table)).revision)


@table_operation("regatta.v1.Maintenance/Reset")
async def reset(place):
    address = place.cluster.node(place.node).host.api.public
    with place.attempt("reset", model.emptying):
        await rpc.call(
            address, "regatta.v1.Maintenance/Reset", operation="CLUSTER", table=place.table.encode()
        )


def new_contents(place, keys, keep, ttl=0):
    """Return puts of new values, or with *keep*, of the present value for every second key."""
    old = place.head().state.values() if keep else {}
    return {
        key: Put(old[key] if key in old and key[-1] % 2 else place.world.value(), ttl)
        for key in keys
    }


@table_operation(
    *(f"{STAGING}/Write", f"{STAGING}/Commit", f"{STAGING}/Cancel"),
    at=ANYWHERE,
    weight=2,
    keys=KEY_SPAN,
    keep=YES_OR_NO,
    ttl=TTL,
    pause=(0, 0, 0.02, 2),
    end=(*["commit"] * 5, "cancel", "dry_run"),
)
async def replace(place, keys, keep, ttl, pause, end):
    puts = new_contents(place, keys_in(keys), keep, ttl)
    pairs = [(key, put.value) for key, put in puts.items()]
    async with place.client() as client:
        effect = model.publishing(puts, b"", deletes=True) if end == "commit" else model.nothing
        with place.attempt(f"replace {pairs}", effect) as attempt:
            staging = client.table(place.table).stage(dry_run=end == "dry_run")
            for some in pairs[::2], pairs[1::2]:
                await staging.put_many(some, ttl_s=ttl or None)
                await asyncio.sleep(pause)
            if end == "cancel":
                await staging.cancel()
            else:
                done = await staging.commit(force=True)
                attempt.confirm(done.revision)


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
    with place.attempt(
        f"sync {puts}",
        model.publishing(puts, start, deletes=delete, sees_leases=False),
        creates=True,
    ) as attempt:
        done = await place.command("sync", place.table, directory, "-o", "json", *flags)
        attempt.confirm(json.loads(done.output)["written_revision"])


@table_operation(
    "regatta.v1.History/Rollback",
    at=ANYWHERE,
    weight=2,
    prefix=PREFIX,
    back=(1, 0, 2, 5, 25),
    force=RARELY,
)
async def rollback(place, prefix, back, force):
    """Go *back* by some changes; with 0, let the node find the last change."""
    ledger, asked_at = place.world.ledger, place.head().state.revision
    revision = back and place.earlier_revision(back)

    def effect(change):
        targets = ledger.at(place.table, revision) if revision else ledger.versions[place.table]
        effects = (
            model.rolling_back(one.state, prefix.encode(), is_forced=force, asked_at=asked_at)
            for one in targets
        )
        return any(one(change) for one in effects)

    async with place.client() as client:
        with place.attempt(f"rollback {prefix} to {revision}", effect) as attempt:
            done = await client.table(place.table).rollback(
                revision or None, prefix=prefix or None, last_change=not revision, force=bool(force)
            )
            revision = revision or done.to_revision
            attempt.confirm(done.written_revision)


@table_operation("regatta.v1.History/Protect", at=ANYWHERE, prefix=PREFIX)
async def protect(place, prefix):
    async with place.client() as client:
        await client.table(place.table).protect(prefix=prefix or None)


@table_operation(f"{TABLES}/Compact", node=(1, 2, 3), back=(0, 1, 5))
async def compact(place, back):
    revision, dropped = place.earlier_revision(back), place.earlier_revision(back + 1)
    async with place.client() as client:
        table = client.table(place.table)
        await table.compact(revision or None)
        if 0 < dropped < revision and not place.world.ledger.forks:
            with suppress(api.RegattaError):
                await table.count(at=dropped)
                Invariant.EFFECTS.check(
                    place.world.ledger.forks, "a compacted revision can be read", dropped, revision
                )


@table_operation(f"{TABLES}/SetQuota", keys=(100, 0, 5, 15), size=(0, 0, 300))
async def set_quota(place, keys, size):
    async with place.client() as client:
        with place.attempt("set_quota", model.setting(quota_keys=keys, quota_bytes=size)):
            await client.tables.set_quota(place.table, max_keys=keys, max_bytes=size)


@table_operation(f"{TABLES}/SetRetention", s=(3600, 1, "off", "default"))
async def set_retention(place, s):
    seconds, stored = {"off": (0, HISTORY_OFF), "default": (None, 0)}.get(s) or (s, s * 1000)
    async with place.client() as client:
        with place.attempt("set_retention", model.setting(retention_ms=stored)):
            await client.table(place.table).set_retention(seconds)


@table_operation(f"{TABLES}/RaiseRevision", by=(1000, 3))
async def raise_revision(place, by):
    above = place.head().state.revision + by
    async with place.client() as client:
        with place.attempt("raise_revision", model.nothing) as attempt:
            await client.tables.raise_revision(place.table, above)
            attempt.confirm(0, lambda change: change.after.revision >= above)
