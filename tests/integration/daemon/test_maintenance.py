"""Hash and Reset."""

from collections.abc import Iterator

import pytest

from regatta.pb.regatta_pb2 import ResetRequest
from testing.daemon import KV, Daemon
from tests.integration.daemon.maintenance import Maintenance
from tests.integration.daemon.tables import ZERO, Table, op_put, refusal

Tables = dict[bytes, dict[bytes, bytes]]  # name to key to value

FILLED: Tables = {
    b"b": {b"key": b"value", b"key ": b""},
    b"a": {b"k2": b"v2", b"k1": b"v1", b"\xff": b"", b"\0": b"\0"},
    b"ab": {b"c": b"large" * 10_000},
}


def fnv1(data: bytes, value: int = 0xCBF29CE484222325) -> int:
    """Return the 64-bit FNV-1 hash of *data*, continuing from *value*."""
    for byte in data:
        value = (value * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF) ^ byte
    return value


def hash_of(tables: Tables) -> int:
    """Return the expected result of Hash for these tables."""
    value = fnv1(b"")
    for name, pairs in sorted(tables.items()):
        for key in sorted(pairs):
            value = fnv1(name + key + pairs[key], value)
    return value


def fill(calls: KV) -> None:
    """Store FILLED."""
    for name, pairs in FILLED.items():
        Table(calls, name).txn(success=[op_put(key, value) for key, value in pairs.items()])


@pytest.fixture
def maintenance(shared_daemon: Daemon, calls: KV) -> Iterator[Maintenance]:
    """A Maintenance client for a daemon that contains exactly FILLED."""
    with shared_daemon.channel() as channel:
        service = Maintenance(channel)
        service.reset()
        fill(calls)
        yield service


def test_fnv1_matches_published_test_vectors() -> None:
    # From the published test vectors: the 64-bit FNV-1 hashes of "", "a" and "foobar".
    assert fnv1(b"") == 0xCBF29CE484222325
    assert fnv1(b"a") == 0xAF63BD4C8601B7BE
    assert fnv1(b"foobar") == 0x340D8765A4DDA9C2


@pytest.mark.long
def test_hash_is_fnv1_over_name_key_and_value_in_order(maintenance: Maintenance) -> None:
    assert maintenance.hash() == hash_of(FILLED)


@pytest.mark.long
def test_hash_has_header_without_revision(maintenance: Maintenance) -> None:
    header = maintenance.header()
    assert header.replica_id == header.raft_leader_id == 1
    assert header.shard_id > 0
    assert header.raft_term > 0
    assert header.revision == 0


@pytest.mark.long
def test_hash_changes_with_value_and_reverts_with_it(maintenance: Maintenance, calls: KV) -> None:
    table, before = Table(calls, b"a"), maintenance.hash()
    table.put(b"k1", b"other")
    changed = {**FILLED, b"a": {**FILLED[b"a"], b"k1": b"other"}}
    assert maintenance.hash() == hash_of(changed) != before
    table.put(b"k1", b"v1")
    assert maintenance.hash() == before


@pytest.mark.long
def test_hash_is_independent_of_write_history(maintenance: Maintenance, calls: KV) -> None:
    before = maintenance.hash()
    table = Table(calls, b"a")
    table.delete(ZERO, ZERO)
    assert maintenance.hash() == hash_of({**FILLED, b"a": {}}) != before
    for key, value in sorted(FILLED[b"a"].items(), reverse=True):
        table.put(key, value)
    empty = Table(calls, b"0 empty")  # an empty table does not affect the hash
    empty.put(b"key", b"value")
    empty.delete(b"key")
    assert maintenance.hash() == before


@pytest.mark.long
def test_hash_is_unchanged_after_restart(stopped_daemon: Daemon) -> None:
    stopped_daemon.start()
    for end in (stopped_daemon.stop, stopped_daemon.kill_9):
        with stopped_daemon.channel() as channel:
            fill(KV(channel))
            before = Maintenance(channel).hash()
            assert before == hash_of(FILLED)
        end()
        stopped_daemon.start()
        with stopped_daemon.channel() as channel:
            assert Maintenance(channel).hash() == before


@pytest.mark.long
def test_new_node_has_hash_of_empty_input(daemon: Daemon) -> None:
    with daemon.channel() as channel:
        assert Maintenance(channel).hash() == fnv1(b"")
        assert Maintenance(channel).reset().HasField("header")
        assert Maintenance(channel).hash() == fnv1(b"")


@pytest.mark.long
@pytest.mark.parametrize("operation", [ResetRequest.NODE, ResetRequest.CLUSTER])
@pytest.mark.parametrize("member", [0, 1])
def test_reset_empties_every_table(
    maintenance: Maintenance, calls: KV, operation: int, member: int
) -> None:
    maintenance.reset(operation=operation, member_id=member)
    assert maintenance.hash() == fnv1(b"")
    for name in FILLED:
        assert Table(calls, name).pairs() == {}


@pytest.mark.smoke
def test_reset_with_a_table_empties_only_that_table(maintenance: Maintenance, calls: KV) -> None:
    assert refusal(maintenance.reset, table=b"")[0] == "INVALID_ARGUMENT"
    assert refusal(maintenance.reset, table=b"missing") == ("NOT_FOUND", "table not found")
    assert maintenance.hash() == hash_of(FILLED)
    maintenance.reset(table=b"a")
    assert {name: Table(calls, name).pairs() for name in FILLED} == FILLED | {b"a": {}}


@pytest.mark.long
def test_tables_accept_writes_after_reset(maintenance: Maintenance, calls: KV) -> None:
    table = Table(calls, b"a")
    last = table.put(b"k1", b"v1").header
    maintenance.reset()
    again = table.put(b"k1", b"v1").header
    assert again.shard_id == last.shard_id
    assert again.revision == last.revision + 2  # the reset is a write
    assert table.range(b"k1").kvs[0].create_revision == again.revision
    fill(calls)
    assert maintenance.hash() == hash_of(FILLED)


@pytest.mark.long
def test_reset_survives_kill_9(daemon: Daemon) -> None:
    with daemon.channel() as channel:
        fill(KV(channel))
        Maintenance(channel).reset()
    daemon.kill_9()
    daemon.start()
    with daemon.channel() as channel:
        assert Maintenance(channel).hash() == fnv1(b"")


@pytest.mark.long
def test_reset_of_unknown_member_is_rejected_and_deletes_nothing(
    maintenance: Maintenance,
) -> None:
    before = maintenance.hash()
    for operation in (ResetRequest.NODE, ResetRequest.CLUSTER):
        code, text = refusal(maintenance.reset, operation=operation, member_id=7)
        assert (code, text) == ("NOT_FOUND", "member_id 7 is not in this cluster")
    assert maintenance.hash() == before


@pytest.mark.long
def test_unknown_reset_operation_is_rejected_and_deletes_nothing(maintenance: Maintenance) -> None:
    before = maintenance.hash()
    assert refusal(maintenance.reset, operation=2) == (
        "INVALID_ARGUMENT",
        "unknown operation 2",
    )
    assert maintenance.hash() == before
