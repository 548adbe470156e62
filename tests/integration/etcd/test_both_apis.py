"""One table through both APIs: each sees the other's writes, and leases stay hidden."""

import contextlib
import json
from collections.abc import Callable
from itertools import islice

import pytest

from regatta.storage.leases import PREFIX as LEASE_PREFIX, lease_key
from regatta_client import Delete, DeleteRange, InvalidArgument, Key, Put, Scan, Table
from testing.daemon import Daemon
from testing.etcd import Client
from tests.integration.etcd.calls import (
    LONG_TTL_S,
    changes,
    get,
    grant,
    next_events,
    op_put,
    refusal,
    under,
    watching,
)
from tests.integration.etcd.nodes import TABLE, EtcdSite, command

Write = Callable[[Table, bytes], object]

UPDATES: dict[str, Write] = {
    "put": lambda table, key: table.put(key, "2"),
    "put with a TTL": lambda table, key: table.put(key, "2", ttl_s=LONG_TTL_S),
    "put of many": lambda table, key: table.put_many({key: "2"}),
    "txn": lambda table, key: table.txn(when=Key(key) == "1", then=Put(key, "2")),
    "increment": lambda table, key: table.increment(key),
}
DELETES: dict[str, Write] = {
    "key": lambda table, key: table.delete(key),
    "range": lambda table, key: table.delete_range(prefix=key),
    "key in a txn": lambda table, key: table.txn(then=Delete(key)),
    "range in a txn": lambda table, key: table.txn(then=DeleteRange(prefix=key)),
}


@pytest.fixture
def table(site: EtcdSite, shared_daemon: Daemon, etcd: Client) -> Table:
    """The table of the etcd port, through Regatta's own API."""
    etcd.status()  # waits until the table exists
    return site.table(shared_daemon)


@pytest.mark.parametrize("update", UPDATES.values(), ids=UPDATES)
@pytest.mark.quick_cases(1)
def test_own_update_raises_version(
    etcd: Client, table: Table, prefix: bytes, update: Write
) -> None:
    with watching(etcd, key=prefix, prev_kv=True) as stream:
        created = table.put(prefix, "1").revision
        update(table, prefix)
        first, second = next_events(stream, 2)
    assert (first.kv.version, first.kv.mod_revision, first.HasField("prev_kv")) == (1, created, 0)
    assert (second.kv.value, second.kv.version, second.kv.create_revision) == (b"2", 2, created)
    assert second.prev_kv == first.kv == get(etcd, prefix, revision=created)
    found = etcd.range(key=prefix)
    assert (found.kvs, found.header.revision) == ([second.kv], second.kv.mod_revision)


@pytest.mark.parametrize("name", ["put", "put with a TTL", "put of many", "txn"])
def test_own_put_detaches_lease(etcd: Client, table: Table, prefix: bytes, name: str) -> None:
    lease = grant(etcd)
    etcd.put(key=prefix, value=b"1", lease=lease)
    UPDATES[name](table, prefix)
    assert not etcd.lease_time_to_live(ID=lease, keys=True).keys
    etcd.lease_revoke(ID=lease)
    assert (get(etcd, prefix).value, get(etcd, prefix).lease) == (b"2", 0)


def test_own_writes_that_keep_the_ttl_keep_the_lease(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    lease = grant(etcd, prefix)
    with watching(etcd, key=prefix) as stream:
        table.put(prefix, "1", keep_ttl=True)
        table.increment(prefix)
        events = next_events(stream, 2)
    assert [(event.kv.version, event.kv.lease) for event in events] == [(2, lease), (3, lease)]
    etcd.lease_revoke(ID=lease)
    assert prefix not in table


@pytest.mark.parametrize("delete", DELETES.values(), ids=DELETES)
def test_own_delete_has_event_and_detaches_lease(
    etcd: Client, table: Table, prefix: bytes, delete: Write
) -> None:
    lease = grant(etcd, prefix)
    before = get(etcd, prefix)
    with watching(etcd, key=prefix, prev_kv=True) as stream:
        delete(table, prefix)
        [event] = next_events(stream)
    assert (changes([event]), event.prev_kv) == ([(prefix, None)], before)
    assert etcd.range(key=prefix).header.revision == event.kv.mod_revision
    assert not etcd.lease_time_to_live(ID=lease, keys=True).keys
    table.put(prefix, "again")
    etcd.lease_revoke(ID=lease)
    assert get(etcd, prefix).version == 1


def test_own_delete_of_large_range_has_event_for_each_key(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    keys = [b"%b%04d" % (prefix, number) for number in range(1500)]
    table.put_many(dict.fromkeys(keys, b"1"))
    with watching(etcd, **under(prefix), prev_kv=True) as stream:
        table.delete_range(prefix=prefix)
        events = next_events(stream, len(keys))
    assert changes(events) == [(key, None) for key in keys]
    assert {event.prev_kv.value for event in events} == {b"1"}


def test_own_txn_that_writes_a_key_twice_ends_with_the_stored_pair(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    table.put(prefix, "1")
    before = get(etcd, prefix)
    with watching(etcd, key=prefix, prev_kv=True) as stream:
        table.txn(then=[Put(prefix, "2"), Put(prefix, "3")])
        events = next_events(stream)
    assert (events[0].prev_kv, events[-1].kv) == (before, get(etcd, prefix))


def test_touch_changes_neither_version_nor_revision(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    table.put(prefix, "1", ttl_s=LONG_TTL_S)
    before = etcd.range(key=prefix)
    with watching(etcd, key=prefix) as stream:
        assert table.touch(prefix, 2 * LONG_TTL_S)
        assert etcd.range(key=prefix) == before
        etcd.put(key=prefix, value=b"2")
        assert changes(next_events(stream)) == [(prefix, b"2")]
    assert [pair.deadline_ms for pair in table.scan(prefix=prefix)] == [0]


@pytest.mark.long
def test_own_ttl_expires_with_event(etcd: Client, table: Table, prefix: bytes) -> None:
    with watching(etcd, key=prefix, prev_kv=True) as stream:
        table.put(prefix, "1", ttl_s=1)
        put, delete = next_events(stream, 2)
    assert (changes([delete]), delete.prev_kv) == ([(prefix, None)], put.kv)
    assert etcd.range(key=prefix).header.revision >= delete.kv.mod_revision


def test_etcd_writes_appear_in_own_reads_watches_and_history(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    a, b = prefix + b"a", prefix + b"b"
    lease = grant(etcd)
    with table.watch(prefix=prefix, previous=True) as watch:
        first = etcd.txn(success=[op_put(a, b"1"), op_put(b, b"1", lease)]).header.revision
        second = etcd.put(key=a, value=b"2").header.revision
        pairs = [(a, b"2", first, second), (b, b"1", first, first)]
        assert list(table.scan(prefix=prefix)) == pairs
        third = etcd.lease_revoke(ID=lease).header.revision
        fourth = etcd.delete_range(key=a).header.revision
        watched = [
            (one.revision, one.key, one.previous and one.previous.value, one.value)
            for one in islice(watch, 5)
        ]
    assert watched == [
        (first, a, None, b"1"),
        (first, b, None, b"1"),
        (second, a, b"1", b"2"),
        (third, b, b"1", None),
        (fourth, a, b"2", None),
    ]
    assert watched == sorted(
        (
            change.revision,
            change.key,
            change.before and change.before.value,
            change.after and change.after.value,
        )
        for change in table.history(prefix=prefix, since=first - 1)
    )
    assert list(table.scan(prefix=prefix, at=second)) == pairs


def test_own_reads_do_not_show_lease_records(etcd: Client, table: Table) -> None:
    """The records are stored between the two keys."""
    keys = [LEASE_PREFIX[:8], b"\xff" * 20]
    start, count = keys[0], table.count()
    lease = grant(etcd, *keys)
    revision = etcd.put(key=keys[0], lease=lease).header.revision
    assert table.count() == len(list(table.keys())) == count + 2
    assert table.count(start=start) == table.count(start=start, at=revision - 1) == 2
    assert [pair.key for pair in table.scan(start=start, limit=2)] == keys
    assert [pair.key for pair in table.scan(start=start, at=revision - 1)] == keys
    assert [pair.key for pair in table.txn(then=Scan(start=start)).results[0].pairs] == keys
    found = etcd.range(key=start, range_end=b"\0")
    assert ([pair.key for pair in found.kvs], found.count) == (keys, 2)
    assert get(etcd, lease_key(lease)) is None
    etcd.lease_revoke(ID=lease)


def test_own_reads_of_single_keys_do_not_show_lease_records(etcd: Client, table: Table) -> None:
    key = lease_key(grant(etcd))
    with contextlib.suppress(InvalidArgument):
        assert table.get(key) is None
    with contextlib.suppress(InvalidArgument):
        assert not table.txn(when=Key(key).exists()).succeeded


def test_own_watch_history_and_diff_do_not_show_lease_records(
    etcd: Client, table: Table, prefix: bytes
) -> None:
    ended = grant(etcd)
    since = table.put(prefix + b"first", "1").revision
    with table.watch() as live:
        lease = grant(etcd)
        with etcd.lease_keep_alive() as renewals:
            renewals.renew(lease)
        etcd.lease_revoke(ID=ended)
        etcd.put(key=prefix, lease=lease)
        assert next(live).key == prefix
    with table.watch(since=since) as replayed:
        assert next(replayed).key == prefix
    assert [change.key for change in table.history(since=since)] == [prefix]
    assert [difference.key for difference in table.diff(since)] == [prefix]
    assert [difference.key for difference in table.rollback(since, dry_run=True).differences] == [
        prefix
    ]
    with table.mirror(prefix=LEASE_PREFIX[:9]) as mirror:
        assert not list(mirror)


@pytest.mark.long
def test_dump_does_not_show_lease_records(
    shared_daemon: Daemon, etcd: Client, table: Table, prefix: bytes
) -> None:
    grant(etcd, prefix)
    lines = command(shared_daemon, "dump", TABLE).splitlines()
    assert len(lines) == etcd.range(key=b"\0", range_end=b"\0", count_only=True).count
    assert prefix.decode() in [json.loads(line).get("key") for line in lines]


def test_lease_records_cannot_be_written(etcd: Client, table: Table, prefix: bytes) -> None:
    lease = grant(etcd, prefix)
    key = lease_key(lease)
    for update in UPDATES.values():
        with pytest.raises(InvalidArgument):
            update(table, key)
    assert refusal(etcd.put, key=key)[0] == "INVALID_ARGUMENT"
    assert refusal(etcd.txn, success=[op_put(key)])[0] == "INVALID_ARGUMENT"
    assert etcd.lease_time_to_live(ID=lease, keys=True).keys == [prefix]


@pytest.mark.parametrize(
    "write",
    [
        *DELETES.values(),
        lambda table, key: table.touch(key, 5),
        lambda table, key: table.touch_range(prefix=key, ttl_s=5),
    ],
    ids=[*DELETES, "touch", "touch of a range"],
)
def test_own_deletes_and_touches_leave_leases_alone(
    etcd: Client, table: Table, prefix: bytes, write: Write
) -> None:
    lease = grant(etcd, prefix)
    with contextlib.suppress(InvalidArgument):
        write(table, lease_key(lease))
    found = etcd.lease_time_to_live(ID=lease, keys=True)
    assert (found.keys, found.TTL > 5) == ([prefix], True)
