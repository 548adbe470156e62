"""A new table appears complete or not at all, on every node."""

from pathlib import Path
from queue import SimpleQueue

import pytest

from regatta.pb.maintenance_pb2 import RestoreMessage
from regatta_client import Client, NotFound, RegattaError
from regatta_client.blocking.restore import METHOD
from testing.daemon import Certificate, Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.filling import FLAGS

pytestmark = pytest.mark.long


def client_of(node: Daemon) -> Client:
    authority = node.certificate.certificate_path
    return Client(f"localhost:{node.port}", ca=authority, timeout_s=TIMEOUT_S)


def observe(client: Client, revision: int) -> list[object]:
    """Return the results of requests that do not create the table."""
    table, results = client.table("table"), []
    for request in (
        lambda: table.get("old"),
        lambda: table.get("old", linearizable=True),
        lambda: table.get("old", at=revision),
        lambda: list(table.keys()),
        lambda: table.delete("old"),
        lambda: table.set_retention(60),
        lambda: client.tables.set_quota("table", max_keys=1),
        lambda: client.hash("table"),
        lambda: client.history_status().tables,
        lambda: client.status().tables,
        client.tables.list,
        client.hash,
    ):
        try:
            results.append(request())
        except RegattaError as error:
            results.append((type(error), error.reason))
    return results


@pytest.mark.parametrize("count", [0, 10, 20_000], ids=["empty", "differences", "swap"])
def test_hidden_table_is_like_a_deleted_one(
    tmp_path: Path, certificate: Certificate, count: int
) -> None:
    keys = {b"%d" % number: b"new" for number in range(count)}
    with Daemon(tmp_path, certificate, "--api.workers=1") as node, client_of(node) as client:
        table = client.table("table")
        table.put("old", "1")
        table.set_retention(3600)
        revision = client.history_status().tables[0].revision
        with table.mirror() as mirror:
            client.tables.delete("table")
            expected = observe(client, revision)
            for commits in False, True:
                assert observe(client, revision) == expected
                with table.stage(copy=not commits) as staging:
                    staging.put_many(keys)
                    staging.commit(dry_run=True)
                    assert observe(client, revision) == expected
                    assert len(mirror) == 1
                    assert [one.name for one in client.tables.list(hidden=True)] == ["table"]
                    done = staging.commit(dry_run=not commits)
                assert not client.tables.list(hidden=True)
            assert bool(table.get("0")) == bool(count)
            wait_until(lambda: len(mirror) == count, "the mirror")
        assert table.get("old", at=revision).value == b"1"
        assert table.get("0", at=done.previous_revision) is None


def test_snapshots_keep_a_table_hidden_and_other_nodes_can_undelete_it(tmp_path: Path) -> None:
    requests: SimpleQueue[RestoreMessage | None] = SimpleQueue()
    requests.put(RestoreMessage(info={"table": b"table"}))
    with (
        cluster(tmp_path, 3, *FLAGS, "--raft.log-kept-bytes=1") as nodes,
        client_of(nodes[0]) as client,
        client_of(nodes[2]) as lagging,
        nodes[0].channel() as channel,
    ):
        lagging.table("table").put("old", "1")
        client.tables.delete("table")  # a node that misses the table's last entry cannot undelete
        wait_until(lambda: not lagging.tables.list(), "the deletion")
        nodes[2].stop()
        restore = channel.stream_unary(METHOD, RestoreMessage.SerializeToString)
        stalled = restore.future(iter(requests.get, None))
        wait_until(lambda: client.tables.list(hidden=True), "the hidden table")
        for _ in range(40):
            client.tables.create("other")
            client.tables.delete("other")
        nodes[2].start()
        nodes[2].wait_for_line("installed snapshot")
        assert not lagging.tables.list()
        stalled.cancel()
        requests.put(None)
        wait_until(lambda: not client.tables.list(hidden=True), "the end of the restore")
        with pytest.raises(NotFound, match="try another node"):  # it may have missed a compaction
            lagging.undelete_table("table")
        client.undelete_table("table")
        assert lagging.table("table").get("old", linearizable=True).value == b"1"


def test_hidden_table_survives_crashes_and_appears_on_all_nodes(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes, client_of(nodes[0]) as client:
        with client.table("table").stage() as staging:
            staging.put_many({"key": "1"})
            for node in nodes[1:]:
                node.kill_9()
                node.start()
                with client_of(node) as other, pytest.raises(NotFound):
                    other.table("table").get("key")
            staging.commit()
        for node in nodes:
            with client_of(node) as other:
                assert [one.name for one in other.tables.list()] == ["table"]
                assert other.table("table")["key"] == b"1"
