"""Transactions that change a key several times, of which the history keeps the net change."""

import regatta_client as api
from tests.faults.system import model
from tests.faults.system.model import Put
from tests.faults.system.operations.registry import KEY, TABLE, TTL, Actor, operation

STEPS = (
    "put,delete",
    "delete,put",
    "put,put",
    "put,delete,put",
    "delete,put,delete",
    "put,keep",
    "keep",
)


@operation(
    Actor.APPLICATION, weight=2, table=TABLE, key=KEY, steps=STEPS, ttl=TTL, times=(1, 1, 1, 12)
)
async def rewrite(place, key, steps, ttl, times):
    """A node caches the last ten changes of a key. Only more make it follow the key's versions."""
    for _ in range(times):
        await rewrite_once(place, key, steps, ttl)


async def rewrite_once(place, key, steps, ttl):
    """The step `keep` is a put that keeps the TTL."""
    key, requests, last = key.encode(), [], None
    for step in steps.split(","):
        value = place.world.value()
        if step == "delete":
            request, last = api.Delete(key), None
        elif step == "put":
            request, last = api.Put(key, value, ttl_s=ttl or None), Put(value, ttl)
        else:
            request = api.Put(key, value, keep_ttl=True)
            last = Put(value, ttl) if last else Put(value, keeps_ttl=True)
        requests.append(request)

    def effect(change):
        kept = dict(change.before.records)
        if "delete" in steps:
            kept.pop(key, None)
        emptied = change._replace(before=change.before._replace(records=kept))
        return (
            model.changes_only(change, [key])
            and model.is_written(emptied, key, last)
            and model.fits_quota(change)
        )

    async with place.client() as client:
        with place.attempt(f"rewrite {key} {steps} {last}", effect, creates=True) as attempt:
            attempt.confirm((await client.table(place.table).txn(then=requests)).revision)
