"""Writes enough data that a lagging replica needs a snapshot."""

import os
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest
from testing.daemon import KV, Daemon
from testing.nodes import make_nodes
from testing.waiting import TIMEOUT_S

TABLE = b"table"
# Retain almost no log entries.
FLAGS = (
    "--raft.log-kept-bytes=100000",
    "--raft.log-max-bytes=100000",
    "--raft.snapshot-entries=10",
    "--raft.compaction-overhead=10",
)


def fill(node: Daemon, count: int, size: int, *, tables: int = 1) -> None:
    """Write *count* keys with values of *size* bytes to each table, and delete some of them."""
    with node.channel() as channel:
        stub = KV(channel)
        for number in range(tables):
            table = TABLE if tables == 1 else b"table %d" % number
            calls = [
                stub.put.future(
                    PutRequest(table=table, key=b"%06d" % key, value=b"%d" % key * (size // 6)),
                    timeout=TIMEOUT_S,
                )
                for key in range(count)
            ]
            for call in calls:
                call.result()
            gone = DeleteRangeRequest(table=table, key=b"000010", range_end=b"000020")
            stub.delete_range(gone, timeout=TIMEOUT_S)


@contextmanager
def writing(node: Daemon) -> Iterator[None]:
    """Put and delete keys continuously in the background."""
    stop = threading.Event()

    def write() -> None:
        with node.channel() as channel:
            stub = KV(channel)
            number = 0
            while not stop.is_set():
                number += 1
                key = b"%06d" % (number * 7919 % 4000)
                try:
                    if number % 5:
                        stub.put(PutRequest(table=TABLE, key=key, value=key * 100), timeout=10)
                    else:
                        stub.delete_range(DeleteRangeRequest(table=TABLE, key=key), timeout=10)
                except grpc.RpcError:
                    continue

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    """Three nodes; the last one has never been started."""
    nodes = make_nodes(tmp_path, 3, *FLAGS)
    try:
        for node in nodes[:2]:
            node.launch()
        for node in nodes[:2]:
            node.wait_until_serving()
        yield nodes
    finally:
        for node in nodes:
            node.kill_9()


def stop_during_copy(nodes: list[Daemon]) -> float:
    """Stop two nodes while the third is suspended in a snapshot transfer; return the duration."""
    fill(nodes[0], 6000, 6000)
    nodes[2].launch()
    nodes[2].wait_for_line("copying group 10001 from another node")
    os.kill(nodes[2].process_id, signal.SIGSTOP)
    begin_s = time.monotonic()
    assert [node.stop() for node in nodes[:2]] == [0, 0]
    return time.monotonic() - begin_s
