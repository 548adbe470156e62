"""Checks that the replicas of a cluster stay equal while its nodes run different versions."""

import grpc
import pytest

from regatta.pb import regatta_pb2 as pb
from testing.waiting import wait_until
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.replication.clusters import SHORT_LOG, Site
from tests.integration.upgrade.nodes import (
    Records,
    backup,
    call,
    compact,
    create_table,
    delete_table,
    elect,
    equal_records,
    group_of,
    records,
    restore,
    stages,
    start_cluster,
    start_from_snapshot,
    start_node,
    table_at,
    upgrade,
)
from tests.integration.upgrade.releases import NEW, V0_6, runs
from tests.integration.upgrade.writes import HOUR_MS, REFUSALS, TABLE, State, Workload, state_of

pytestmark = pytest.mark.long


def states(found: Records | None) -> dict[bytes, State]:
    assert found is not None, "the table is missing"
    return {key: state_of(record) for key, record in found.items()}


def test_every_write_at_every_node(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    workload.write_everything(*nodes)
    for _ in stages(nodes, TABLE):
        workload.write_everything(*nodes)
        if workload.has_ttl:
            workload.expire_keys()
        workload.check()


def test_table_operations_at_every_node(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    Workload(nodes)
    reset = pb.ResetRequest(operation="CLUSTER")
    for _ in stages(nodes, TABLE):
        for node in nodes:
            create_table(node, "t")
            assert equal_records(nodes, b"t") == {}
            with table_at(node, b"t") as table:
                table.put(b"key", b"1")
            assert states(equal_records(nodes, b"t")) == {b"key": (b"1", 0)}
            restore(node, TABLE, backup(node, b"t"))
            assert states(equal_records(nodes, TABLE)) == {b"key": (b"1", 0)}
            delete_table(node, "t")
            assert equal_records(nodes, b"t") is None
            call(node, "Maintenance/Reset", reset, pb.ResetResponse)
            assert equal_records(nodes, TABLE) == {}


def test_restore_with_ttls_at_every_node(site: Site, release: str) -> None:
    source = start_node(site, "source", NEW)
    with table_at(source, TABLE) as table:
        table.put(b"plain", b"1")
        table.put(b"expires", b"1", ttl_ms=HOUR_MS)
        table.put(b"touched", b"1", ttl_ms=HOUR_MS)
        full = backup(source, TABLE)
        backups = [(full, states(records(source, TABLE)))]
        table.touch(b"touched", ttl_ms=2 * HOUR_MS)
        table.increment(b"plain")
        incremental = full + backup(source, TABLE, since=full[-1])
        backups.append((incremental, states(records(source, TABLE))))
    source.kill_9()

    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    for _ in stages(nodes, TABLE):
        for node in nodes:
            workload.wait_until_ready(node)
            for chunks, expected in backups:
                before = equal_records(nodes, TABLE)
                try:
                    restore(node, TABLE, chunks)
                except grpc.RpcError as error:
                    if workload.has_ttl or error.code().name not in REFUSALS:
                        raise
                    assert equal_records(nodes, TABLE) == before
                    continue
                without_ttls = {key: (value, 0) for key, (value, _) in expected.items()}
                allowed = [expected, without_ttls] if runs(node, V0_6) else [expected]
                assert states(equal_records(nodes, TABLE)) in allowed


def test_kafka_ingestion_continues(site: Site, release: str) -> None:
    broker = MockCluster()
    broker.produce("topic", [(b"0", b"1")])
    flags = [f"--kafka.brokers={broker.address}", "--kafka.topics=topic"]
    flags += [] if release == V0_6 else ["--kafka.ttl=topic=1h"]
    nodes = start_cluster(site, [release] * 3, *flags)
    state = (b"1", 0 if release == V0_6 else 1)
    wait_until(lambda: records(nodes[0], b"topic"), "the first record")
    expected = equal_records(nodes, b"topic")
    for number, _ in enumerate(stages(nodes, b"topic"), 1):
        key = b"%d" % number
        broker.produce("topic", [(b"deleted", b"1"), (b"deleted", None), (key, b"1")])
        wait_until(lambda key=key: key in records(nodes[0], b"topic"), "the next record")
        found = equal_records(nodes, b"topic")
        assert state_of(found[key]) == state
        # A record that was consumed twice would have a new revision.
        expected[key] = found[key]
        assert found == expected


def test_rolling_upgrade_under_writes(site: Site, release: str, shutdown: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    with workload.in_background() as wait_for_progress:
        for node in nodes:
            elect(nodes, node, TABLE)
            wait_for_progress()
            upgrade(node, shutdown)
        wait_for_progress()
    workload.write_everything(*nodes)
    workload.check()


def test_kill_9_of_old_and_new_nodes_under_writes(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3)
    workload = Workload(nodes)
    upgrade(nodes[0])
    with workload.in_background() as wait_for_progress:
        for victims in nodes[:1], nodes[1:2], nodes:
            elect(nodes, victims[0], TABLE)
            wait_for_progress()
            for node in victims:
                node.kill_9()
            wait_for_progress()
            site.start(*victims)
    workload.write_everything(*nodes)
    workload.check()


def test_snapshot_transfer_in_both_directions(site: Site, release: str) -> None:
    nodes = start_cluster(site, [release] * 3, *SHORT_LOG)
    workload = Workload(nodes)
    group = group_of(nodes[0], TABLE)
    # First the only new node lags, and then the only old one.
    for upgraded, behind in (nodes[0], nodes[0]), (nodes[1], nodes[2]):
        upgrade(upgraded)
        others = [node for node in nodes if node is not behind]
        elect(nodes, others[0], TABLE)
        assert behind.stop() == 0
        workload.write_everything(*others)
        compact(others, TABLE, writer=others[0])
        start_from_snapshot(behind, group)
        workload.check()
        elect(nodes, behind, TABLE)
        workload.write_everything(behind)
        workload.check()
