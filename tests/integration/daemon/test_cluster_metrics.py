"""Metrics about other nodes, under the names that alerting rules use."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from regatta.pb.peer_pb2 import ChunkRequest
from regatta.pb.regatta_pb2 import PutRequest, ResetRequest, ResetResponse
from regatta.tables.snapshots.sender import Sender
from testing.daemon import KV, Daemon, unary
from testing.nodes import cluster, hash_of
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import scrape

pytestmark = pytest.mark.long

TRANSPORT = "dragonboat_transport_"
SENT, RECEIVED = "snapshot_send_success_total", "received_snapshot_total"


def counts(nodes: list[Daemon], name: str) -> list[float]:
    return [scrape(node)(TRANSPORT + name) for node in nodes]


def test_metrics_count_members_snapshots_and_failed_connections(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        with nodes[0].channel() as channel:
            KV(channel).put(
                PutRequest(table=b"table", key=b"key", value=b"value"), timeout=TIMEOUT_S
            )
        # A node that starts after the others have formed the cluster copies the catalogue.
        wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal replicas")
        sent_before, received_before = counts(nodes, SENT), counts(nodes, RECEIVED)
        with nodes[1].channel() as channel:
            reset = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
            reset(ResetRequest(operation=ResetRequest.NODE), timeout=TIMEOUT_S)
        sent = counts(nodes, SENT)
        assert counts(nodes, RECEIVED)[1] > received_before[1]
        assert sent[1] == sent_before[1]
        assert sum(sent) > sum(sent_before)

        before = scrape(nodes[0])
        assert before("regatta_members", role="voter") == 3
        assert before(f"{TRANSPORT}message_connections") == 2
        assert [before("regatta_member_unfinished_tables", member=id_) for id_ in "123"] == [0] * 3
        nodes[2].kill_9()
        failed = f"{TRANSPORT}failed_message_connection_attempt_total"
        wait_until(lambda: scrape(nodes[0])(failed) > before(failed), "a failed connection")
        assert scrape(nodes[0])(f"{TRANSPORT}message_connections") == 1


def test_failed_snapshot_chunk_request_is_counted() -> None:
    nothing: Any = SimpleNamespace(handler=SimpleNamespace(by_group={}))
    sender = Sender(nothing, nothing, nothing, nothing)
    asyncio.run(sender.respond(ChunkRequest(group=10001).SerializeToString()))
    assert (sender.sent_count, sender.failed_count) == (0, 1)
