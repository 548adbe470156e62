"""The writes and leases of etcd's API."""

from tests.faults.system import model
from tests.faults.system.model import Put
from tests.faults.system.operations import rpc
from tests.faults.system.operations.registry import KEY, Actor, operation
from tests.faults.system.states import Record, lease_key, selected
from tests.faults.system.tree import ETCD_TABLE

KV, LEASE = "etcdserverpb.KV", "etcdserverpb.Lease"
LEASE_ID = 1, 1, 2


def etcd_operation(actor=Actor.APPLICATION, **choices):
    return operation(actor, needs="etcd", table=(ETCD_TABLE,), **choices)


def address(place):
    return place.cluster.node(place.node).host.etcd.public


def range_of(prefix):
    return {"key": prefix or b"\0", "range_end": prefix + b"~" if prefix else b"\0"}


@etcd_operation(weight=2, key=KEY, lease=(0, *LEASE_ID))
async def etcd_put(place, key, lease):
    key, write = key.encode(), Put(place.world.value(), lease=lease)
    if lease and lease_key(lease) not in place.head().state.records:
        await grant(place, lease, 600 if lease == 1 else 5)
    with place.attempt(f"etcd_put {key} {write}", model.writing(lambda _: {key: write})) as attempt:
        done = await rpc.call(address(place), f"{KV}/Put", key=key, value=write.value, lease=lease)
        attempt.confirm(done.header.revision)


@etcd_operation(prefix=("a0", "a", "b", ""))
async def etcd_delete(place, prefix):
    prefix = prefix.encode()
    effect = model.writing(lambda records: dict.fromkeys(selected(records, prefix)))
    with place.attempt(f"etcd_delete {prefix}", effect) as attempt:
        done = await rpc.call(address(place), f"{KV}/DeleteRange", prev_kv=True, **range_of(prefix))
        deleted = {pair.key: pair.value for pair in done.prev_kvs}
        attempt.confirm(
            done.header.revision if deleted else 0,
            lambda change: change.before.values(prefix) == deleted,
        )


@etcd_operation(key=KEY)
async def etcd_txn(place, key):
    key, value = key.encode(), place.world.value()
    revision = place.head().state.records.get(key, Record(b"")).modified

    def writes(records):
        holds = records.get(key, Record(b"")).modified == revision
        return {key: Put(value), b"b1": None} if holds else {b"b1": Put(value)}

    with place.attempt(f"etcd_txn {key} {value}", model.writing(writes)) as attempt:
        done = await rpc.call(
            *(address(place), f"{KV}/Txn"),
            compare=[{"key": key, "target": "MOD", "mod_revision": revision}],
            success=[
                {"request_put": {"key": key, "value": value}},
                {"request_delete_range": {"key": b"b1"}},
            ],
            failure=[{"request_put": {"key": b"b1", "value": value}}],
        )
        attempt.confirm(
            done.header.revision,
            lambda change: done.succeeded == (key in writes(change.before.records)),
        )


@etcd_operation(actor=Actor.OPERATOR, back=(1, 3))
async def etcd_compact(place, back):
    await rpc.call(address(place), f"{KV}/Compact", revision=place.earlier_revision(back))


@etcd_operation(lease=LEASE_ID, ttl=(600, 2, 5))
async def grant(place, lease, ttl):
    effect = model.writing(lambda _: {lease_key(lease): Put(ttl.to_bytes(8), ttl)})
    with place.attempt(
        f"grant {lease}",
        lambda change: lease_key(lease) not in change.before.records and effect(change),
    ):
        await rpc.call(address(place), f"{LEASE}/LeaseGrant", ID=lease, TTL=ttl)


@etcd_operation(lease=LEASE_ID)
async def revoke(place, lease):
    with place.attempt(f"revoke {lease}", model.revoking(lease)):
        await rpc.call(address(place), f"{LEASE}/LeaseRevoke", ID=lease)


@etcd_operation(lease=LEASE_ID)
async def keep_alive(place, lease):
    def has_ttl(change):
        record = change.after.records.get(lease_key(lease))
        if not done.TTL:
            return record is None or model.may_have_expired(change, record)
        return (
            record and record.expires_ms >= change.asked_ms + done.TTL * 1000 - model.CLOCK_ERROR_MS
        )

    with place.attempt(
        f"keep_alive {lease}", model.renewing(b"\xff", 600), repeats=True
    ) as attempt:
        done = await rpc.call(address(place), f"{LEASE}/LeaseKeepAlive", ID=lease)
        attempt.confirm(0, has_ttl)
