"""Rollbacks, and what keeps or drops the history that they need."""

import asyncio
from contextlib import suppress

import regatta_client as api
from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window, now_ms
from tests.faults.system.operations import writes
from tests.faults.system.operations.registry import ANYWHERE, DURATION, PREFIX, RARELY
from tests.faults.system.operations.tables import is_disturbed, table_operation
from tests.faults.system.states import HISTORY_OFF, contents, selected

SPLIT_CHANGES = "delete_range", "touch", "sync"  # each is one change, however many steps it takes


def overlapping(ledger):
    """Return a function that lists the requests that have been pending at any time since now."""
    ended_count = len(ledger.ended)
    return lambda: ledger.pending + ledger.ended[ended_count:]


@table_operation(at=ANYWHERE, weight=2, prefix=PREFIX, back=(1, 0, 2, 5, 25), force=RARELY)
async def rollback(place, prefix, back, force):
    """Go *back* by some changes; with 0, let the node find the last change."""
    await roll_back(place, prefix.encode(), back and place.earlier_revision(back), force)


async def roll_back(place, prefix, revision, force=0):
    ledger, is_last = place.world.ledger, not revision
    requests, version_count = overlapping(ledger), len(ledger.versions[place.table])

    def effect(change):
        versions = ledger.versions[place.table]
        meanwhile = [
            version for version in versions[version_count:] if version.state is not change.after
        ]
        written = {key for one in meanwhile for key in model.changed_keys(one.before, one.state)}
        # The delete of a missing key changes no state.
        may_delete = any(
            word in request.name for request in requests() for word in ("delete", "txn", "reset")
        )

        def may_keep(key):
            return force and (key in written or (may_delete and key not in change.before.records))

        targets = ledger.at(place.table, revision) if revision else versions
        return any(model.rolling_back(target.state, prefix, may_keep)(change) for target in targets)

    def has_counts(change):
        written = {key: change.after.records.get(key) for key in model.changed_keys(*change[:2])}
        counts = model.counts(change.before.records, written)
        if change.before == change.after and done.written_revision:
            # A forced rollback also deletes keys that another request has just deleted.
            return force and len(ledger.versions[place.table]) > version_count
        return counts == (done.created, done.changed, done.deleted) or is_disturbed(attempt)

    async with place.client() as client:
        with place.attempt(f"rollback {prefix} to {revision}", effect) as attempt:
            done = await client.table(place.table).rollback(
                revision or None, prefix=prefix or None, last_change=is_last, force=bool(force)
            )
            revision = revision or done.to_revision
            attempt.confirm(done.written_revision, has_counts)
    if is_last and not (force and is_disturbed(attempt)):
        tips = ledger.at(place.table, done.revision)
        Invariant.EFFECTS.check(
            any(is_one_change(place.world, tip, prefix, revision) for tip in tips),
            "a rollback does not undo exactly the last change",
            f"{attempt.request}: from revision {done.revision} to {revision}",
        )


def revision_of(version):
    """A deletion has the revision at which it began. The next table uses later ones again."""
    live = next(
        (
            ancestor
            for ancestor in version.lineage()
            if ancestor.state.exists and not ancestor.state.is_closed
        ),
        version,
    )
    return live.state.revision + (live is not version)


def is_one_change(world, tip, prefix, since):
    """Return whether one request has changed the keys after a revision, and not before it."""

    def differs(version, view):
        old, new = (
            {
                key: one
                for key, one in selected(state.records, prefix).items()
                if not model.is_lock(key, one)
            }
            for state in (version.before, version.state)
        )
        return view(old) != view(new)

    def replaces_keys(version):
        old, new = version.before, version.state
        is_swap = old.incarnation != new.incarnation
        return is_swap and selected(old.records, prefix) != selected(new.records, prefix)

    lineage = list(tip.lineage())
    count = next(
        (at for at, ancestor in enumerate(lineage) if revision_of(ancestor) <= since), len(lineage)
    )
    later, earlier = (
        [
            set(version.causes)
            for version in versions
            if differs(version, contents) and not set(version.causes) & set(world.standing)
        ]
        for versions in (lineage[:count], lineage[count:])
    )
    if not later:  # a client may have written the same values, or a restore removed only locks
        return any(
            differs(ancestor, dict) or replaces_keys(ancestor) for ancestor in lineage[:count]
        )
    return any(
        {one} not in earlier or not one.name.startswith(SPLIT_CHANGES)
        for one in set.intersection(*later)
    )


@table_operation(at=ANYWHERE, prefix=PREFIX, s=DURATION)
async def protect(place, prefix, s):
    """Protect some keys, delete them, and undo that after *s* seconds."""
    ledger, begun_ms = place.world.ledger, now_ms()
    window, requests = Window(ledger, place.table), overlapping(ledger)
    cluster = place.world.cluster("leader", place.table)
    nodes = list(cluster.nodes)
    async with place.client() as client:
        until_ms = begun_ms + 1000 * await client.table(place.table).protect(prefix=prefix or None)
    place.world.machines.collect_sightings()
    states = window.states(cluster.name)
    if not all(state.exists for state in states):
        return
    await writes.delete_range(place, prefix)
    await asyncio.sleep(s)
    try:
        await roll_back(place, prefix.encode(), states[-1].revision)
    except api.OutOfRange as error:
        is_lost = await all_lack(place, cluster, states[-1].revision)
        others = [request.name for request in requests() if request not in place.world.standing]
        has_budget = "history.max-bytes" in place.world.script.flags
        has_ended = (
            now_ms() > until_ms
            or "compact" in others
            or any(step.name in ("etcd_compact", "recopy") for step in place.world.script.steps)
            or (has_budget and (len(others) > 2 or cluster.consumes))
            or ledger.forks
            or nodes != cluster.nodes
            or any(
                state.options.retention_ms == HISTORY_OFF for state in window.states(cluster.name)
            )
            or any(state.is_followed for state in states)
        )
        Invariant.EFFECTS.check(has_ended or not is_lost, "a protected state is lost", error)
        raise


async def all_lack(place, cluster, revision):
    """Return whether no node has a revision. One that has received a snapshot may lack it."""
    for number in range(len(cluster.nodes)):
        async with place.world.client(cluster, 1 + number) as client:
            with suppress(api.OutOfRange):
                await client.table(place.table).count(at=revision)
                return False
    return True


@table_operation(node=(1, 2, 3), back=(0, 1, 5))
async def compact(place, back):
    revision, dropped = place.earlier_revision(back), place.earlier_revision(back + 1)
    async with place.client() as client:
        table = client.table(place.table)
        request = place.world.allow("compact", place.table, model.nothing)
        await table.compact(revision or None)
        place.world.ledger.end(request)
        if 0 < dropped < revision and not place.world.ledger.forks:
            with suppress(api.RegattaError):
                await table.count(at=dropped)
                Invariant.EFFECTS.check(
                    place.world.ledger.forks, "a compacted revision can be read", dropped, revision
                )
