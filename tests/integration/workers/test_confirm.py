"""Linearizable reads of reader processes in a cluster."""

import asyncio
from pathlib import Path
from typing import cast
from urllib.request import urlopen

import grpc
import pytest

from regatta.base.errors import RegattaError
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest
from regatta.server.workers.confirm import ReadConfirmer
from regatta.tables.kv._read import SessionRead
from testing.daemon import KV, Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until_async

pytestmark = pytest.mark.long
TABLE, KEY = b"table", b"key"


class Read:
    """A fake read that waits for confirmation."""

    is_wanted = True

    def __init__(self, table: bytes) -> None:
        self.message = RangeRequest(table=table, key=KEY, linearizable=True).SerializeToString()
        self.reported: list[RegattaError | None] = []

    def begin(self) -> None:
        self.reported.append(None)

    def fail(self, error: RegattaError) -> None:
        self.reported.append(error)


def reads_of(node: Daemon) -> int:
    """Return how many reads a node has served."""
    with urlopen(f"http://127.0.0.1:{node.rest_port}/metrics", timeout=TIMEOUT_S) as response:
        lines = response.read().decode().splitlines()
    begin = 'grpc_server_started_total{grpc_method="Range"'
    return sum(int(float(line.rpartition(" ")[2])) for line in lines if line.startswith(begin))


def test_reads_see_writes_made_through_another_node(tmp_path: Path) -> None:
    with cluster(tmp_path, 3, "--api.workers=1") as nodes, nodes[0].channel() as first:
        channels = [nodes[2].channel() for _ in range(8)]
        for number in range(200):
            value = b"%d" % number
            KV(first).put(PutRequest(table=TABLE, key=KEY, value=value), timeout=TIMEOUT_S)
            wanted = RangeRequest(table=TABLE, key=KEY, linearizable=True)
            wanted.keys_only = number % 4 == 1
            found = KV(channels[number % 8]).range(wanted, timeout=TIMEOUT_S)
            assert [pair.value for pair in found.kvs] == [b"" if wanted.keys_only else value]
        for channel in channels:
            channel.close()


def test_one_request_confirms_all_reads_of_one_loop_iteration(tmp_path: Path) -> None:
    async def confirm(node: Daemon) -> list[Read]:
        (place,) = node.directory.rglob("workers.sock")
        confirmer = ReadConfirmer(place)
        reads = [Read(TABLE) for _ in range(100)]
        for read in reads:
            confirmer.add(1, cast("SessionRead", read))
        await wait_until_async(lambda: all(read.reported for read in reads))
        confirmer.close()
        return reads

    with cluster(tmp_path, 3, "--api.workers=1") as nodes:
        with nodes[1].channel() as channel:
            KV(channel).put(PutRequest(table=TABLE, key=KEY, value=b"1"), timeout=TIMEOUT_S)
        before = reads_of(nodes[1])
        assert all(read.reported == [None] for read in asyncio.run(confirm(nodes[1])))
        assert reads_of(nodes[1]) == before + 1
        for node in (nodes[0], nodes[2]):
            node.kill_9()
        reported = [error for read in asyncio.run(confirm(nodes[1])) for error in read.reported]
        assert {error.code for error in reported if error is not None} == {
            grpc.StatusCode.UNAVAILABLE.value[0]  # the table has no leader
        }
