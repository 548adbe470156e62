"""Rollbacks with a preview, beside a client that keeps writing."""

import asyncio
from contextlib import suppress

from regatta_client import RegattaError
from tests.faults.system import model
from tests.faults.system.operations import writes
from tests.faults.system.operations.past import Past, received, stored
from tests.faults.system.operations.registry import PREFIX, TABLE, Actor, operation

WRITES_MAX = 4


def check_summary(past, done):
    """Check the counts and the differences in the response to a rollback or to its preview."""
    now, then = (past.states(one)[-1] for one in (done.revision, done.to_revision))
    listed = {difference.key: difference for difference in done.differences}
    kinds = [
        (difference.HasField("before"), difference.HasField("after"))
        for difference in done.differences
    ]
    counts = [kinds.count(one) for one in ((False, True), (True, True), (True, False))]
    totals = [done.created, done.changed, done.deleted]
    is_complete = sum(totals) == len(listed)  # the list ends with a page
    past.check(counts == totals or sum(counts) < sum(totals), "a rollback miscounts", done)
    for key in past.changes(now, then).keys() | listed.keys() if is_complete else listed:
        old, wanted = now.records.get(key), then.records.get(key)
        if any(one and one.lease for one in (old, wanted)):
            continue  # the model checks the effect on leases
        before = after = stored(old)
        if key in listed:
            before, after = received(listed[key].before), received(listed[key].after)
        may_be_gone = wanted and wanted.expires_ms and not (old and old.expires_ms)
        allowed = [wanted and wanted.content[:2], *[None] * bool(may_be_gone)]
        past.check(
            before == stored(old) and (after and (after[0], after[3])) in allowed,
            "a rollback reports a wrong difference",
            *(key, done, now, then),
        )


def check_no_conflict(past, previewed, done):
    """The comparisons of a transaction cannot notice a key that was created and deleted again."""
    present = past.states(done.header.revision - 1)[-1].records.keys()
    for version in past.between(previewed, done.header.revision - 1):
        keys = past.changes(version.before, version.state).keys()
        is_guarded = done.is_staged or version.state.revision <= done.revision or keys & present
        is_put = all(cause.name.startswith("put ") for cause in version.causes)
        past.check(not (is_guarded and is_put), "a rollback ignores a conflict", version, done)


@operation(
    Actor.OPERATOR,
    table=TABLE,
    prefix=(*PREFIX, "b"),
    back=(25, 1, 2, 5, 12),
    writer=("", "a0", "b5"),
    after=(0, 0.002, 0.005),
)
async def preview_rollback(place, prefix, back, writer, after):
    """Preview a rollback and apply it. The key *writer* is written from *after* seconds on."""
    past, revision = Past(place, prefix), place.earlier_revision(back)
    request = {"to_revision": revision, **past.keys}
    preview = await past.call("History/Rollback", dry_run=True, **request)
    if past.has_one_line:
        check_summary(past, preview)

    def effect(change):
        return any(
            model.rolling_back(state, past.prefix, lambda _: False)(change)
            for state in past.states(revision)
        )

    async def write():
        await asyncio.sleep(after)
        with suppress(RegattaError):
            for _ in range(WRITES_MAX * bool(writer)):
                await writes.put(place, writer)

    writing = place.world.spawn(write())
    try:
        with place.attempt(f"rollback {prefix} to {revision}", effect) as attempt:
            done = await past.call("History/Rollback", unchanged_since=preview.revision, **request)
            attempt.confirm(done.header.revision)
        await writing
    finally:
        writing.cancel()
    if past.has_one_line:
        check_summary(past, done)
        if done.header.revision:
            check_no_conflict(past, preview.revision, done)
