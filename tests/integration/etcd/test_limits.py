"""Long responses, slow watchers, and tables that cannot do everything."""

import os

import pytest

from regatta.base import limits
from regatta.etcd.pb.rpc_pb2 import RangeRequest, RequestOp
from testing.daemon import Daemon
from testing.etcd import Client, etcd_client
from testing.waiting import wait_until
from tests.integration.etcd.calls import (
    COMPACTED,
    EVERYTHING,
    LONG_TTL_S,
    changes,
    get,
    grant,
    next_events,
    once_available,
    op_put,
    refusal,
    state_of,
    under,
    watching,
)
from tests.integration.etcd.nodes import TABLE, EtcdSite, command
from tests.integration.kafka.mock_cluster import MockCluster

MIB = 1 << 20


def put_large(client: Client, prefix: bytes, count: int = 24) -> list[tuple[bytes, bytes]]:
    """Put keys with a quarter of a MiB each, and return them with their values."""
    pairs = [
        (b"%b%03d" % (prefix, number), bytes([number]) * (MIB // 4)) for number in range(count)
    ]
    for key, value in pairs:
        client.put(key=key, value=value)
    return pairs


def test_range_of_several_mib_is_complete(etcd: Client, prefix: bytes) -> None:
    pairs = put_large(etcd, prefix)
    found = etcd.range(**under(prefix))
    assert [(pair.key, pair.value) for pair in found.kvs] == pairs
    assert (found.count, found.more) == (len(pairs), False)
    chunks = [one.range_response for one in etcd.range_stream(**under(prefix))]
    assert len(chunks) > 1
    assert [pair for chunk in chunks for pair in chunk.kvs] == list(found.kvs)


def test_short_write_returns_large_previous_value(etcd: Client, prefix: bytes) -> None:
    first, second, third = put_large(etcd, prefix, 3)
    assert etcd.put(key=first[0], prev_kv=True).prev_kv.value == first[1]
    assert etcd.delete_range(key=second[0], prev_kv=True).prev_kvs[0].value == second[1]
    done = etcd.txn(success=[{"request_put": {"key": third[0], "prev_kv": True}}])
    assert done.responses[0].response_put.prev_kv.value == third[1]
    assert [(pair.key, pair.version) for pair in etcd.range(**under(prefix)).kvs] == [
        (first[0], 2),
        (third[0], 2),
    ]


@pytest.mark.long
def test_other_responses_of_several_mib_are_complete(etcd: Client, prefix: bytes) -> None:
    put_large(etcd, prefix)
    whole = etcd.range(**under(prefix))
    pairs, read = list(whole.kvs), RequestOp(request_range=RangeRequest(**under(prefix)))
    descending = etcd.range(**under(prefix), sort_target="MOD", sort_order="DESCEND")
    assert list(descending.kvs) == pairs[::-1]
    assert list(etcd.txn(success=[read]).responses[0].response_range.kvs) == pairs
    with (
        watching(etcd, **under(prefix), prev_kv=True) as stream,
        watching(etcd, **under(prefix), prev_kv=True, fragment=True) as fragments,
    ):
        assert list(etcd.delete_range(**under(prefix), prev_kv=True).prev_kvs) == pairs
        assert [event.prev_kv for event in stream.receive().events] == pairs
        parts = [fragments.receive()]
        while parts[-1].fragment:
            parts.append(fragments.receive())
    assert [other.prev_kv for part in parts for other in part.events] == pairs
    assert max(part.ByteSize() for part in parts) < 2 * MIB
    assert list(etcd.range(**under(prefix), revision=whole.header.revision).kvs) == pairs


def test_request_above_the_limit_is_rejected(etcd: Client, prefix: bytes) -> None:
    etcd.put(key=prefix, value=bytes(3 * MIB // 2 - 1000))
    too_large = "INVALID_ARGUMENT", "etcdserver: request is too large"
    assert refusal(etcd.put, key=prefix, value=bytes(3 * MIB // 2 + 1)) == too_large
    assert refusal(etcd.put, key=prefix.ljust(1025, b"k"))[0] == "INVALID_ARGUMENT"
    assert get(etcd, prefix).version == 1


def test_pages_keep_revision_and_count_during_writes(etcd: Client, prefix: bytes) -> None:
    keys = [b"%b%04d" % (prefix, number) for number in range(1000)]
    for start in range(0, len(keys), 100):
        etcd.txn(success=[op_put(key) for key in keys[start : start + 100]])
    whole, fields = etcd.range(**under(prefix)), under(prefix)
    for start in range(0, len(keys), 150):
        page = etcd.range(**fields, limit=150, revision=whole.header.revision)
        assert list(page.kvs) == whole.kvs[start : start + 150]
        assert (page.count, page.more) == (len(keys) - start, start + 150 < len(keys))
        fields["key"] = page.kvs[-1].key + b"\0"
        etcd.delete_range(key=keys[-1 - start // 150])
        etcd.txn(success=[op_put(b"%bnew %d %d" % (prefix, start, index)) for index in range(3)])
        newest = etcd.range(**fields, limit=1)
        assert newest.count == len(etcd.range(**fields).kvs)


@pytest.mark.long
def test_watcher_that_does_not_read_loses_nothing_and_delays_nobody(
    shared_daemon: Daemon, etcd: Client, prefix: bytes
) -> None:
    fields = under(prefix) | {"prev_kv": True}
    with (
        etcd_client(shared_daemon) as other,
        watching(other, **fields) as stalled,
        watching(etcd, **fields) as reading,
    ):
        events = []
        for number in range(200):
            etcd.put(key=b"%b%d" % (prefix, number % 7), value=bytes([number]) * 100_000)
            events += next_events(reading)
        stalled.request_progress()
        assert next_events(stalled, len(events)) == events
        assert stalled.receive().header.revision >= events[-1].kv.mod_revision
        etcd.put(key=prefix)
        assert next_events(stalled) == next_events(reading)


@pytest.mark.long
def test_idle_watch_gets_progress_notifications(site: EtcdSite) -> None:
    client = site.etcd(site.started("node", "--etcd.progress-interval=100ms"))
    with watching(client, key=b"quiet", progress_notify=True, watch_id=5) as stream:
        revision = client.put(key=b"other").header.revision
        wait_until(lambda: stream.receive().header.revision == revision, "the progress")
        response = stream.receive()
    assert (response.watch_id, response.header.revision, len(response.events)) == (5, revision, 0)


@pytest.mark.long
def test_without_history_only_watches_and_earlier_revisions_fail(site: EtcdSite) -> None:
    node = site.started("node")
    client, table = site.etcd(node), site.table(node)
    client.put(key=b"key", value=b"1")
    with watching(client, key=b"key", prev_kv=True) as stream:
        table.set_retention(0)
        lease = grant(client, b"leased")
        written = client.put(key=b"key", value=b"2", prev_kv=True)
        response = stream.receive()
        assert response.canceled
        assert "history is off" in response.cancel_reason
    assert (written.prev_kv.value, get(client, b"key").version) == (b"1", 2)
    assert get(client, b"key", revision=written.header.revision).value == b"2"
    assert refusal(client.range, key=b"key", revision=written.prev_kv.mod_revision) == COMPACTED
    client.lease_revoke(ID=lease)
    assert get(client, b"leased") is None
    with client.watch() as stream:
        stream.create(key=b"key")
        assert "history is off" in stream.receive().cancel_reason
    table.set_retention(LONG_TTL_S)
    with watching(client, key=b"key", prev_kv=True) as stream:
        client.put(key=b"key")
        assert next_events(stream)[0].prev_kv.value == b"2"


@pytest.mark.long
def test_revisions_beyond_the_history_count_as_compacted(site: EtcdSite) -> None:
    node = site.started("node")
    client = site.etcd(node)
    first, _, last = (client.put(key=b"key").header.revision for _ in range(3))
    site.table(node).compact(last)
    assert refusal(client.range, key=b"key", revision=first) == COMPACTED
    with watching(client, key=b"key", start_revision=first, prev_kv=True) as stream:
        response = stream.receive()
    assert response.canceled, response
    assert first < response.compact_revision <= last + 1
    with watching(client, key=b"key", start_revision=response.compact_revision) as stream:
        client.put(key=b"key", value=b"new")
        wait_until(lambda: next_events(stream)[-1].kv.value == b"new", "the new event")


@pytest.mark.long
def test_kafka_table_is_read_only(site: EtcdSite) -> None:
    kafka = MockCluster()
    kafka.produce(TABLE, [(b"key", b"1")])
    node = site.started("node", f"--kafka.brokers={kafka.address}", f"--kafka.topics={TABLE}")
    client = site.etcd(node)
    before = wait_until(lambda: once_available(get, client, b"key"), "the record")
    read_only = "INVALID_ARGUMENT", "table is read-only"
    assert refusal(client.put, key=b"key") == refusal(client.delete_range, key=b"key") == read_only
    assert refusal(client.txn, success=[op_put(b"key")]) == read_only
    assert refusal(client.lease_grant, TTL=LONG_TTL_S) == read_only
    assert client.txn(success=[RequestOp(request_range=RangeRequest(key=b"key"))]).succeeded
    with watching(client, key=b"key", prev_kv=True) as stream:
        kafka.produce(TABLE, [(b"key", b"2")])
        [put] = next_events(stream)
        assert (put.prev_kv, put.kv.version, put.kv) == (before, 2, get(client, b"key"))
        kafka.produce(TABLE, [(b"key", None)])
        assert changes(next_events(stream)) == [(b"key", None)]


@pytest.mark.long
def test_former_kafka_table_accepts_all_writes(site: EtcdSite) -> None:
    kafka = MockCluster()
    kafka.produce(TABLE, [(b"key", b"1")])
    node = site.started("node", f"--kafka.brokers={kafka.address}", f"--kafka.topics={TABLE}")
    wait_until(lambda: once_available(get, site.etcd(node), b"key"), "the record")
    assert node.stop() == 0
    node.flags = tuple(flag for flag in node.flags if not flag.startswith("--kafka."))
    node.start()
    client = site.etcd(node)
    lease = client.lease_grant(TTL=LONG_TTL_S).ID
    client.put(key=b"key", value=b"2", lease=lease)
    assert get(client, b"key").lease == lease


@pytest.mark.long
@pytest.mark.parametrize("workers", [0, 3])
def test_highest_limits_hold_for_replicas_followers_and_backups(
    site: EtcdSite, workers: int
) -> None:
    count, size = limits.etcd_txn_operations_max, limits.etcd_request_bytes_max
    raised = (
        f"--etcd.max-txn-ops={count}",
        f"--etcd.max-request-bytes={size}",
        f"--api.workers={workers}",
    )
    site.start(*(nodes := site.cluster(f"--api.workers={workers}")))
    follower = site.started("follower", *raised, leaders=tuple(nodes))
    client, leader, backup = site.etcd(follower), site.etcd(nodes[0]), site.directory / "backup"
    once_available(client.put, key=b"kept", value=os.urandom(limits.value_bytes_max))
    command(nodes[0], "backup", backup)
    keys = [b"%05d" % number for number in range(count)]
    compares = [{"key": key, "target": "VERSION"} for key in keys]
    large = [op_put(b"large/%d" % number, os.urandom(size // 5 - 100)) for number in range(5)]
    large.append({"request_put": {"key": b"kept", "ignore_value": True}})
    with watching(client, **EVERYTHING, fragment=True) as stream:
        assert client.txn(compare=compares, success=list(map(op_put, keys))).succeeded
        client.txn(success=large)
        assert len(next_events(stream, count + 6)) == count + 6
    assert (
        "too many operations" in refusal(client.txn, success=[op_put(b"z"), *map(op_put, keys)])[1]
    )
    assert "too large" in refusal(client.txn, success=[*large, op_put(b"z", bytes(1000))])[1]
    assert "at most 2097152" in refusal(client.put, key=b"z", value=bytes(3 * limits.MIB))[1]
    assert "too many operations" in refusal(leader.txn, success=list(map(op_put, keys[:129])))[1]
    expected = state_of(client)
    assert all(state_of(site.etcd(node)) == expected for node in nodes)
    command(nodes[0], "backup", backup, "--incremental")
    command(other := site.started("other"), "restore", backup)
    assert once_available(state_of, site.etcd(other)) == expected


@pytest.mark.long
def test_nested_transactions_stay_limited(site: EtcdSite) -> None:
    client = site.etcd(site.started("node", "--etcd.max-txn-ops=20000"))
    nested = [op_put(b"a"), *[{"request_txn": {}}] * limits.etcd_nested_txns_max]
    assert "too many operations" in refusal(client.txn, success=nested)[1]
    assert client.txn(success=nested[:-1]).succeeded


def test_kept_values_may_exceed_the_request(etcd: Client, prefix: bytes) -> None:
    keys = [prefix + b"%d" % number for number in range(3)]
    for key in keys:
        etcd.put(key=key, value=bytes(1_400_000))
    keep = [RequestOp(request_put={"key": key, "ignore_value": True}) for key in keys]
    etcd.txn(success=keep[:2])
    assert "request is too large" in refusal(etcd.txn, success=keep)[1]
    assert [etcd.range(key=key).kvs[0].version for key in keys] == [2, 2, 1]
