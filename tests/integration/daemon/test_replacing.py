"""A replacement and a quota survive the loss of nodes."""

from pathlib import Path

import pytest

from regatta_client import Client, ResourceExhausted
from testing.daemon import Daemon
from testing.nodes import cluster, hash_of
from testing.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.long
SHORT_LOG = "--raft.log-kept-bytes=1", "--raft.snapshot-entries=20", "--raft.compaction-overhead=10"


def client_of(*nodes: Daemon) -> Client:
    addresses = [f"localhost:{node.port}" for node in nodes]
    authority = nodes[0].certificate.certificate_path
    return Client(addresses, ca=authority, timeout_s=TIMEOUT_S, linearizable=True)


def part(number: int, count: int) -> dict[bytes, bytes]:
    return {b"%d/%d" % (number, key): b"new" for key in range(count)}


def wait_until_equal(nodes: list[Daemon]) -> None:
    wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal replicas")


@pytest.mark.parametrize("count", [10, 20_000], ids=["differences", "swap"])
def test_replacement_continues_while_each_node_is_killed(tmp_path: Path, count: int) -> None:
    with cluster(tmp_path, short_elections=False) as nodes, client_of(*nodes) as client:
        table, expected = client.table("table"), {}
        table.put("old", "1")
        with table.stage() as staging:
            for number, node in enumerate(nodes):
                node.kill_9()
                staging.put_many(part(number, count))
                expected |= part(number, count)
                assert list(table.keys()) == [b"old"]
                node.start()
            staging.commit(force=True)
        for node in nodes:
            node.kill_9()
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_until_serving()
        assert dict(table.items()) == expected
        wait_until_equal(nodes)


def test_quota_arrives_with_a_snapshot(tmp_path: Path) -> None:
    with cluster(tmp_path, 3, *SHORT_LOG) as nodes, client_of(*nodes[:2]) as client:
        table = client.table("table")
        table.put("a", "1")
        nodes[2].kill_9()
        wait_until(lambda: table.get("a"), "a leader")
        client.tables.set_quota("table", max_bytes=1000, max_keys=1)
        for _ in range(500):
            table.put("a", "2")
        nodes[2].start()
        with client_of(nodes[2]) as lagging:
            with pytest.raises(ResourceExhausted, match="quota of 1 keys"):
                lagging.table("table").put("b", "1")
            assert lagging.tables.quotas() == client.tables.quotas()
        wait_until_equal(nodes)
