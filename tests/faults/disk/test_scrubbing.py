"""A running node scrubs its data, rejects requests to damaged tables, and can be repaired."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from testing.daemon import KV, Certificate
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch
from tests.integration.workers.processes import Node
from tests.unit.storage.storage import damage

DAMAGED = "pages of this table are damaged: delete all its keys, or restore the node from a backup"


@pytest.fixture(params=[0, 1])
def node(
    tmp_path: Path, certificate: Certificate, request: pytest.FixtureRequest
) -> Iterator[Node]:
    """A single node, without and with a reader process."""
    made = Node(tmp_path, certificate, f"--api.workers={request.param}")
    yield made
    made.kill_9()


def data_dir(node: Node) -> Path:
    (path,) = node.directory.glob("state-machine*")
    return path


def error_of(call: grpc.UnaryUnaryMultiCallable, request: object) -> str:
    """Return the code and text of an RPC's error, or "" if it succeeds."""
    try:
        call(request, timeout=TIMEOUT_S)
    except grpc.RpcError as error:
        return f"{error.code().name}: {error.details()}"
    return ""


@pytest.mark.long
def test_damage_during_downtime_is_found_and_repaired(node: Node) -> None:
    node.start()
    with node.channel() as channel:
        calls = KV(channel)
        for table in (b"first", b"second", b"third"):
            for number in range(100):
                pair = PutRequest(table=table, key=b"%s-%05d" % (table, number), value=bytes(200))
                calls.put(pair, timeout=TIMEOUT_S)
    assert node.stop() == 0
    # The damage changes a key, so a read of the original key would find nothing.
    damage(data_dir(node), b"second-00050")
    node.start()
    with node.channel() as channel:
        calls = KV(channel)
        lost = RangeRequest(table=b"second", key=b"second-00050")
        wait_until(lambda: "regatta_damaged_tables 1.0\n" in fetch(node, "/metrics").text)
        reported = error_of(calls.range, lost)
        assert reported == f"DATA_LOSS: {DAMAGED}"
        everything = RangeRequest(table=b"second", key=b"\0", range_end=b"\0")
        assert error_of(calls.range, everything) == reported
        with pytest.raises(grpc.RpcError):
            list(calls.iterate_range(everything, timeout=TIMEOUT_S))
        put = PutRequest(table=b"second", key=b"key", value=b"value")
        assert error_of(calls.put, put) == reported
        assert error_of(calls.txn, TxnRequest(table=b"second")) == reported
        one = DeleteRangeRequest(table=b"second", key=b"key")
        assert error_of(calls.delete_range, one) == reported
        for table in (b"first", b"third"):
            sound = RangeRequest(table=table, key=b"\0", range_end=b"\0")
            assert calls.range(sound, timeout=TIMEOUT_S).count == 100
            other = PutRequest(table=table, key=b"key", value=b"value")
            assert error_of(calls.put, other) == ""
        assert "1 tables are damaged" in fetch(node, "/readyz").text
        wait_until(lambda: "table second is damaged" in node.stderr)
        status = subprocess.run(node.asking("status"), capture_output=True, text=True)
        assert "\nDAMAGED: table second: " in status.stdout
    # The error is the same in every process.
    for _ in range(8):
        with node.channel() as channel:
            assert error_of(KV(channel).range, lost) == reported
    with node.channel() as channel:
        calls = KV(channel)
        whole = DeleteRangeRequest(table=b"second", key=b"\0", range_end=b"\0", count=True)
        assert calls.delete_range(whole, timeout=TIMEOUT_S).deleted == 100
        assert error_of(calls.put, put) == ""
        assert error_of(calls.range, lost) == ""
        assert "regatta_damaged_tables 0.0\n" in fetch(node, "/metrics").text
    # The records on the damaged page stay in place, now and after a restart.
    assert node.stop() == 0
    node.start()
    with node.channel() as channel:
        assert error_of(KV(channel).put, put) == ""
    assert node.stop() == 0
