"""A scan is retried if its node hangs after the only page. A real node rarely stops just there."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from regatta.pb.regatta_pb2 import RangeResponse
from regatta_client import AsyncClient, Client
from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long


@pytest.fixture
def address():
    has_hung, is_over = threading.Event(), threading.Event()

    def scan(_request, _context):
        hangs = not has_hung.is_set()
        has_hung.set()
        yield RangeResponse(kvs=[{"key": b"first" if hangs else b"retried"}]).SerializeToString()
        if hangs:
            is_over.wait(TIMEOUT_S)

    methods = {"IterateRange": grpc.unary_stream_rpc_method_handler(scan)}
    with ThreadPoolExecutor(2) as threads:
        server = grpc.server(
            threads, [grpc.method_handlers_generic_handler("regatta.v1.KV", methods)]
        )
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        yield f"http://127.0.0.1:{port}"
        is_over.set()
        server.stop(None).wait()


def test_blocking_scan_is_retried(address):
    with Client(address, timeout_s=0.5) as db:
        assert [pair.key for pair in db.table("table").scan()] == [b"retried"]


def test_asyncio_scan_is_retried(address):
    async def keys():
        async with AsyncClient(address, timeout_s=0.5) as db:
            return [pair.key async for pair in db.table("table").scan()]

    assert asyncio.run(keys()) == [b"retried"]
