"""Put and DeleteRange."""

import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import KeyValue
from testing.daemon import KV, Daemon
from tests.integration.daemon.tables import ZERO, Table, keys_of, op_delete, op_put, refusal

TOO_LARGE = "the previous values exceed 4 MiB; nothing was changed"

# Put.


def test_put_returns_header_with_its_revision(table: Table) -> None:
    first = table.put(b"key", b"1")
    assert [field.name for field, _ in first.ListFields()] == ["header"]
    header = first.header
    assert header.shard_id >= 10001
    assert header.replica_id == header.raft_leader_id == 1
    assert header.raft_term > 0
    assert header.revision > 0
    second = table.put(b"key", b"2").header
    assert second.revision == header.revision + 1
    assert (second.shard_id, second.replica_id) == (header.shard_id, header.replica_id)


def test_read_returns_table_header_without_revision(table: Table) -> None:
    written = table.put(b"key").header
    reads = [
        table.range(b"key"),
        table.range(b"missing"),
        table.range(ZERO, ZERO),
        table.range(b"key", linearizable=True),
        *table.pages(ZERO, ZERO),
    ]
    written.ClearField("revision")
    assert [response.header for response in reads] == [written] * len(reads)


def test_each_table_has_its_own_shard_id(calls: KV, table: Table) -> None:
    other = Table(calls, table.name + b" beside")
    assert other.put(b"key").header.shard_id != table.put(b"key").header.shard_id


def test_put_replaces_value(table: Table) -> None:
    for value in (b"long " * 1000, b"", b"short"):
        table.put(b"key", value)
        assert table.pairs() == {b"key": value}


def test_key_with_empty_value_exists(table: Table) -> None:
    table.put(b"key", b"")
    response = table.range(b"key")
    assert keys_of(response.kvs) == [b"key"]
    assert response.count == 1
    assert table.put(b"key", b"1", prev_kv=True).HasField("prev_kv")


def test_put_returns_previous_value_in_prev_kv(table: Table) -> None:
    assert not table.put(b"key", b"1", prev_kv=True).HasField("prev_kv")
    (stored,) = table.range(b"key").kvs
    assert table.put(b"key", b"2", prev_kv=True).prev_kv == stored
    table.delete(b"key")
    assert not table.put(b"key", b"3", prev_kv=True).HasField("prev_kv")


def test_prev_kv_can_hold_maximum_size_value(table: Table) -> None:
    value = b"v" * (2 * limits.MIB)
    table.put(b"key", value)
    assert table.put(b"key", value, prev_kv=True).prev_kv.value == value


# DeleteRange.


@pytest.mark.parametrize(("key", "range_end"), [(b"a", b""), (b"a", b"c"), (ZERO, ZERO)])
def test_deleted_count_is_set_only_on_request(table: Table, key: bytes, range_end: bytes) -> None:
    selected = {b"": 1, b"c": 2, ZERO: 3}[range_end]
    for options, deleted in [
        ({}, 0),
        ({"count": True}, selected),
        ({"prev_kv": True}, selected),
        ({"count": True, "prev_kv": True}, selected),
    ]:
        table.put_all(b"a", b"b", b"c")
        response = table.delete(key, range_end, **options)
        assert response.deleted == deleted, options
        assert len(response.prev_kvs) == (selected if "prev_kv" in options else 0), options
        assert response.header.revision > 0


def test_delete_returns_previous_values_in_prev_kvs(table: Table) -> None:
    table.put_all(b"a", b"b", b"c")
    table.put(b"b", b"again")
    before: list[KeyValue] = list(table.range(b"a", b"c").kvs)
    assert list(table.delete(b"a", b"c", prev_kv=True).prev_kvs) == before
    assert list(table.pairs()) == [b"c"]


def test_delete_of_missing_key_consumes_revision(table: Table) -> None:
    first = table.put(b"key").header.revision
    response = table.delete(b"missing", count=True, prev_kv=True)
    assert response.header.revision == first + 1
    assert response.deleted == 0
    assert not response.prev_kvs


def test_prev_kvs_up_to_page_size_are_returned(table: Table) -> None:
    for key in (b"a", b"b"):
        table.put(key, key * (2 * limits.MIB - limits.KIB))
    response = table.delete(ZERO, ZERO, prev_kv=True)
    assert response.deleted == 2
    assert [len(pair.value) for pair in response.prev_kvs] == [2 * limits.MIB - limits.KIB] * 2
    assert not table.pairs()


@pytest.mark.parametrize(("key", "range_end"), [(b"a", b"d"), (b"a", ZERO), (ZERO, ZERO)])
@pytest.mark.quick_cases(1)
def test_prev_kvs_over_page_size_are_rejected_and_nothing_is_deleted(
    table: Table, key: bytes, range_end: bytes
) -> None:
    for stored in (b"a", b"b", b"c"):
        table.put(stored, bytes(2 * limits.MIB))
    before = table.range(ZERO, ZERO, keys_only=True)
    expected = ("RESOURCE_EXHAUSTED", TOO_LARGE)
    assert refusal(table.delete, key, range_end, prev_kv=True) == expected
    assert refusal(table.delete, key, range_end, prev_kv=True, count=True) == expected
    assert table.range(ZERO, ZERO, keys_only=True).kvs == before.kvs
    assert table.delete(key, range_end, count=True).deleted == 3


def test_large_range_is_fully_deleted_and_counted(table: Table) -> None:
    keys = [b"%05d" % number for number in range(5_000)]
    table.txn(success=[op_put(key) for key in keys])
    assert table.delete(keys[1], keys[-1], count=True).deleted == len(keys) - 2
    assert list(table.pairs()) == [keys[0], keys[-1]]


# Deleting all keys.


def test_emptied_table_accepts_new_writes(table: Table) -> None:
    for number in range(3):
        table.put_all(b"a", b"b", b"%d" % number)
        shard = table.range(b"a").header.shard_id
        assert table.delete(ZERO, ZERO, count=True).deleted == 3
        assert table.pairs() == {}
        assert not table.range(b"a").kvs  # single-key reads use a separate code path
        assert table.range(ZERO, ZERO, count_only=True).count == 0
        written = table.put(b"new", b"value")
        assert written.header.shard_id == shard
        (pair,) = table.range(ZERO, ZERO).kvs
        assert (pair.key, pair.value) == (b"new", b"value")
        assert pair.create_revision == pair.mod_revision == written.header.revision
        assert list(table.range(b"new").kvs) == [pair]
        table.delete(b"new")


def test_emptying_table_again_deletes_zero_keys(table: Table) -> None:
    table.put_all(b"a", b"b")
    assert table.delete(ZERO, ZERO, count=True).deleted == 2
    assert table.delete(ZERO, ZERO, count=True).deleted == 0


def test_emptying_one_table_does_not_affect_others(calls: KV, table: Table) -> None:
    others = [Table(calls, table.name + suffix) for suffix in (b"\xff", b" beside")]
    for other in others:
        other.put(b"key", b"value")
    table.put(b"key")
    table.delete(ZERO, ZERO)
    assert [other.pairs() for other in others] == [{b"key": b"value"}] * 2


def test_key_count_stays_correct_after_every_kind_of_write(table: Table) -> None:
    # Deleting all keys reports the stored key count instead of counting them.
    table.put_all(b"a", b"b", b"c", b"d")
    table.put(b"a", b"again")
    table.delete(b"missing")
    table.delete(b"b")
    table.txn(success=[op_put(b"e"), op_put(b"e"), op_delete(b"c", b"e"), op_put(b"f")])
    assert list(table.pairs()) == [b"a", b"e", b"f"]
    assert table.delete(ZERO, ZERO, count=True).deleted == 3


# Restarts.


@pytest.mark.long
def test_restart_changes_only_term_for_clients(stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    with stopped_daemon.channel() as channel:
        table, emptied = Table(KV(channel), b"kept"), Table(KV(channel), b"emptied")
        table.put(b"a", b"1")
        table.put(b"a", b"2")
        emptied.put(b"a")
        emptied.delete(ZERO, ZERO)
        before = [table.range(b"a"), table.range(ZERO, ZERO), emptied.range(ZERO, ZERO)]
        last = table.put(b"b").header
        table.delete(b"b")
    assert stopped_daemon.restart() == 0
    with stopped_daemon.channel() as channel:
        table, emptied = Table(KV(channel), b"kept"), Table(KV(channel), b"emptied")
        after = [table.range(b"a"), table.range(ZERO, ZERO), emptied.range(ZERO, ZERO)]
        for response, later in zip(before, after, strict=True):
            assert later.revision > response.revision
            response.header.raft_term, response.revision = (
                response.header.raft_term + 1,
                later.revision,
            )
        assert after == before
        # The delete and the new term's no-op entry lie between the two puts.
        again = table.put(b"b").header
        assert (again.shard_id, again.revision) == (last.shard_id, last.revision + 3)
        shards = {last.shard_id, emptied.put(b"a").header.shard_id}
        assert Table(KV(channel), b"new").put(b"a").header.shard_id not in shards
        assert table.delete(ZERO, ZERO, count=True).deleted == 2
        assert emptied.delete(ZERO, ZERO, count=True).deleted == 1
