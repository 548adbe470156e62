"""A node that cannot catch up from other nodes' logs receives a snapshot of each table."""

from contextlib import suppress

import grpc
import pytest

from regatta.pb.regatta_pb2 import (
    CompactRequest,
    CompactResponse,
    DeleteTableRequest,
    DeleteTableResponse,
    ListTablesRequest,
    ListTablesResponse,
    PutRequest,
    RaiseRevisionRequest,
    RaiseRevisionResponse,
    RangeRequest,
    ResetRequest,
    ResetResponse,
)
from testing.daemon import KV, Daemon, unary
from testing.nodes import hash_of
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon import filling
from tests.integration.daemon.filling import TABLE, fill, stop_during_copy, writing
from tests.unit.storage.storage import damage

pytestmark = pytest.mark.long
nodes = filling.nodes


def is_copying(node: Daemon) -> bool:
    return node.stderr.count("copying group") > node.stderr.count("installed snapshot")


def count_anew(node: Daemon) -> int:
    return node.stderr.count("with a snapshot at entry")


def is_equal(nodes: list[Daemon]) -> bool:
    return len({hash_of(node) for node in nodes}) == 1


def test_new_node_receives_snapshot_after_log_compaction(nodes: list[Daemon]) -> None:
    fill(nodes[0], 3000, 1000)
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")
    assert "copying group" in nodes[2].stderr
    # From now on the node is updated from the log.
    fill(nodes[2], 100, 100)
    wait_until(lambda: is_equal(nodes), "equal hashes after more writes")
    nodes[2].kill_9()
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes after a crash")


def test_snapshot_transfer_works_during_writes(nodes: list[Daemon]) -> None:
    """Chunks are read at different times; the log entries in between make them consistent."""
    fill(nodes[0], 3000, 6000)
    with writing(nodes[0]):
        nodes[2].start()
        nodes[2].wait_for_line("installed snapshot")
    wait_until(lambda: is_equal(nodes), "equal hashes")


def test_snapshot_transfer_keeps_raised_revisions(nodes: list[Daemon]) -> None:
    def raise_revision(above: int) -> bool:
        with nodes[0].channel() as channel, suppress(grpc.RpcError):
            call = unary(channel, "regatta.v1.Tables", "RaiseRevision", RaiseRevisionResponse)
            return bool(
                call(RaiseRevisionRequest(name=TABLE.decode(), above=above), timeout=TIMEOUT_S)
            )
        return False

    nodes[2].start()
    fill(nodes[0], 1, 6)
    wait_until(lambda: raise_revision(1), "the versions of all members")
    nodes[2].stop()
    copy_count = nodes[2].stderr.count("installed snapshot")
    fill(nodes[0], 3000, 6000)
    assert raise_revision(10**9)
    with writing(nodes[0]):
        nodes[2].start()
        wait_until(lambda: nodes[2].stderr.count("installed snapshot") > copy_count, "a snapshot")
    found = []
    for node in nodes[2], nodes[0]:
        with node.channel() as channel:
            stub = KV(channel)
            written = stub.put(PutRequest(table=TABLE, key=b"last"), timeout=TIMEOUT_S)
            assert written.header.revision > 10**9
            keys = RangeRequest(table=TABLE, key=b"0", range_end=b"1", keys_only=True)
            found.append(
                {pair.key: pair.mod_revision for pair in stub.range(keys, timeout=TIMEOUT_S).kvs}
            )
    assert found[0] == found[1]
    assert max(found[0].values()) > 10**9


def test_reset_node_rebuilds_its_tables_from_snapshots(nodes: list[Daemon]) -> None:
    """This includes the leader; reads and writes continue meanwhile."""
    fill(nodes[0], 3000, 2000, tables=3)
    fill(nodes[0], 3000, 2000)
    nodes[2].start()
    wait_until(lambda: not is_copying(nodes[2]), "the initial snapshot transfers")
    with writing(nodes[1]), writing(nodes[2]):
        for node in nodes:
            with node.channel() as channel:
                reset = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
                reset(ResetRequest(), timeout=TIMEOUT_S)
            wait_until(lambda node=node: count_anew(node) == 4, "a log line for each table")
    wait_until(lambda: is_equal(nodes), "equal hashes")
    with nodes[2].channel() as channel:
        assert (
            KV(channel).range(RangeRequest(table=TABLE, key=b"001000"), timeout=TIMEOUT_S).count
            == 1
        )
    for node in nodes:
        node.kill_9()
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_serving()
    wait_until(lambda: is_equal(nodes), "equal hashes after a crash")


def test_table_can_be_deleted_while_it_is_rebuilt(nodes: list[Daemon]) -> None:
    fill(nodes[0], 6000, 6000)
    fill(nodes[0], 10, 10, tables=2)
    with nodes[0].channel() as channel:
        reset = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
        asked = reset.future(ResetRequest(), timeout=TIMEOUT_S)
        nodes[0].wait_for_line("copying group")
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name=TABLE.decode()), timeout=TIMEOUT_S)
        asked.result()
    wait_until(lambda: is_equal(nodes[:2]), "equal hashes")


def test_corrupt_table_is_rebuilt_from_snapshot(nodes: list[Daemon]) -> None:
    fill(nodes[0], 3000, 1000)
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")
    assert nodes[2].stop() == 0
    damage(nodes[2].environments()[1], b"1234" * 100)
    nodes[2].start()
    nodes[2].wait_for_line("table table is damaged")
    nodes[2].wait_for_line("table table is no longer damaged")
    wait_until(lambda: is_equal(nodes), "equal hashes")


def test_snapshot_transfer_resumes_after_crashes(nodes: list[Daemon]) -> None:
    fill(nodes[0], 6000, 6000)
    for wait_s in (0.7, 0.8, 0.9, 1.0, 1.1) * 2:
        nodes[2].launch()
        nodes[2].is_running(wait_s)
        nodes[2].kill_9()
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")


def test_snapshot_transfer_resumes_from_another_node(nodes: list[Daemon]) -> None:
    fill(nodes[0], 6000, 6000)
    nodes[2].launch()
    nodes[2].wait_for_line("copying group 10001 from another node")
    with nodes[0].channel() as channel:
        header = KV(channel).put(PutRequest(table=TABLE, key=b"k"), timeout=TIMEOUT_S).header
    sender, other = nodes[header.raft_leader_id - 1], nodes[2 - header.raft_leader_id]
    sender.kill_9()
    nodes[2].wait_for_line("installed snapshot of group 10001")
    wait_until(lambda: is_equal([other, nodes[2]]), "equal hashes")
    assert nodes[2].stderr.count("copying group 10001 from another node") == 1


def test_node_can_stop_during_stalled_snapshot_transfer(nodes: list[Daemon]) -> None:
    stop_during_copy(nodes)


def test_many_tables_are_transferred_two_at_a_time(nodes: list[Daemon]) -> None:
    fill(nodes[0], 300, 1000, tables=20)
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")


def test_returning_node_learns_of_created_and_deleted_tables(
    nodes: list[Daemon],
) -> None:
    fill(nodes[0], 50, 100, tables=5)
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")
    nodes[2].kill_9()
    with nodes[0].channel() as channel:
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        for number in (0, 3):
            delete(DeleteTableRequest(name=f"table {number}"), timeout=TIMEOUT_S)
    fill(nodes[1], 1000, 1000, tables=7)  # compacts these changes out of every log
    with nodes[0].channel() as channel:
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name="table 5"), timeout=TIMEOUT_S)
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")
    wait_until(lambda: tables_of(nodes[2]) == tables_of(nodes[0]), "the same tables")
    assert "copying group 1000 from" in nodes[2].stderr


def count_secrets(node: Daemon, **fields: int) -> int:
    with node.channel() as channel:
        try:
            request = RangeRequest(table=b"secrets", key=b"key", **fields)
            return KV(channel).range(request, timeout=TIMEOUT_S).count
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.NOT_FOUND:
                raise
            return 0


def put_and_delete_secret(node: Daemon, *witnesses: Daemon) -> int:
    """Return the revision of the put, which *node* and the *witnesses* keep in their history."""
    with node.channel() as channel:
        put = KV(channel).put(PutRequest(table=b"secrets", key=b"key"), timeout=TIMEOUT_S)
        for witness in witnesses:
            assert count_secrets(witness, linearizable=True) == 1
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name="secrets"), timeout=TIMEOUT_S)
    assert count_secrets(node, revision=put.header.revision) == 1
    return put.header.revision


def compact_secrets(node: Daemon) -> None:
    with node.channel() as channel:
        compact = unary(channel, "regatta.v1.Tables", "Compact", CompactResponse)
        compact(CompactRequest(name="secrets"), timeout=TIMEOUT_S)


def test_returning_node_drops_deleted_table_that_was_compacted(nodes: list[Daemon]) -> None:
    nodes[2].start()
    revision = put_and_delete_secret(nodes[2], nodes[0])
    nodes[2].stop()
    compact_secrets(nodes[0])
    fill(nodes[1], 1000, 1000, tables=7)  # compacts that entry out of every log
    nodes[2].start()
    wait_until(lambda: is_equal(nodes), "equal hashes")
    assert "copying group 1000 from" in nodes[2].stderr
    assert count_secrets(nodes[2], revision=revision) == 0


def test_node_that_missed_a_deletion_compacts_the_table_on_the_others(nodes: list[Daemon]) -> None:
    revision = put_and_delete_secret(nodes[0], nodes[1])
    nodes[2].start()
    with pytest.raises(grpc.RpcError) as caught:
        compact_secrets(nodes[2])
    assert caught.value.code() == grpc.StatusCode.NOT_FOUND
    wait_until(
        lambda: not any(count_secrets(node, revision=revision) for node in nodes),
        "no node has the deleted value",
    )


def tables_of(node: Daemon) -> list[tuple[str, str]]:
    """Return the name and group ID of each table."""
    with node.channel() as channel:
        every = unary(channel, "regatta.v1.Tables", "List", ListTablesResponse)
        return [
            (table.name, table.id) for table in every(ListTablesRequest(), timeout=TIMEOUT_S).tables
        ]
