"""Tests that bench/watch runs and detects wrong or missing events."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from bench.load.pairs import Family
from bench.watch.__main__ import watched
from bench.watch.servers import TABLE, Regatta, client_module, encoded_headers, varint
from regatta.pb.regatta_pb2 import DeleteTableRequest, DeleteTableResponse, PutRequest
from testing.daemon import KV, unary
from testing.waiting import TIMEOUT_S

# Run in one worker, because other workers would only wait for the client to compile.
pytestmark = [pytest.mark.xdist_group("watch client"), pytest.mark.long]
PAIR = Family(b"key-", 1, 100)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Regatta]:
    made = Regatta(tmp_path)
    made.command_prefix = ()
    with made, watched(made, 0) as client:
        client.run(TIMEOUT_S, puts=1)
        yield made


def put(server: Regatta, value: bytes) -> None:
    with server.channel() as channel:
        KV(channel).put(PutRequest(table=TABLE, key=PAIR.key(0), value=value))


def test_every_watcher_receives_every_put_once(server: Regatta) -> None:
    begun_s = time.monotonic()
    with watched(server, 2, 3) as client:
        client.run(TIMEOUT_S, puts=100)
        client.finish(TIMEOUT_S)
        assert (client.puts, client.changes) == (100, 600)
        assert 0 <= client.latency_s(0.5) <= client.latency_s(0.99) < time.monotonic() - begun_s
        with pytest.raises(client_module().WatchFault, match="received 100 of 101 events"):
            client.expect(101, client.revision_sum)
        with pytest.raises(client_module().WatchFault, match="received 100 of 100 events"):
            client.expect(100, client.revision_sum + 1)


def test_unexpected_value_is_detected(server: Regatta) -> None:
    with watched(server, 1, 1) as client:
        put(server, PAIR.value(0))
        client.run(TIMEOUT_S, changes=1)
        put(server, PAIR.value(1))
        with pytest.raises(client_module().WatchFault, match="wrong key or value"):
            client.run(TIMEOUT_S, changes=2)


def test_end_of_watch_is_reported_with_status(server: Regatta) -> None:
    with watched(server, 1, 1) as client:
        with server.channel() as channel:
            delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
            delete(DeleteTableRequest(name=TABLE.decode()))
        with pytest.raises(client_module().WatchFault, match=r"ended \(grpc-status 5, "):
            client.run(TIMEOUT_S, changes=1)


def test_headers_are_encoded_as_literals_then_as_indexes() -> None:
    first, later = encoded_headers(b"/a")
    assert first.startswith(b"\x40\x07:method\x04POST\x40\x07:scheme")
    assert later == bytes([0xC3, 0xC2, 0xC1, 0xC0, 0xBF, 0xBE])
    assert varint(300) == b"\xac\x02"


def test_every_measurement_prints_row() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bench.watch", "--server=regatta", "--scale=0.002"],
        capture_output=True, text=True, timeout=300, env=os.environ,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\nregatta ") == 9
