"""The services as seen by common clients, over real sockets."""

import asyncio
import json
from collections.abc import Awaitable, Callable
from contextlib import asynccontextmanager

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

from regatta.base.http2 import Call
from regatta.pb import regatta_pb2
from regatta.server.api.rest import USE_POST, no_such_path
from regatta.server.api.rest_routes import ROUTES
from regatta.server.api.standard import with_standard_services
from regatta.server.net import listen
from testing.prerequisites import grpcurl_path, needs_curl
from testing.program import output_of
from testing.waiting import wait_until_async
from tests.unit.server.api.peer import router_of
from tests.unit.server.api.services import Store, Upkeep


class Node:
    """A listener with the services behind it."""

    def __init__(self) -> None:
        self.store = Store()
        services, self.health = with_standard_services([self.store, Upkeep()], reflection=True)
        self.router = router_of(*services)

    async def open(self) -> None:
        """Listen on a free port, without TLS."""

        def connect(peer: str) -> Callable[[Call], None]:
            return self.router.connection(peer)

        self.listener = await listen("127.0.0.1", 0, None, None, connect)
        host, port = self.listener.addresses[0]
        self.address = f"{host}:{port}"

    async def close(self) -> None:
        """Stop, and check that no calls remain."""
        self.router.end_endless_calls()
        await self.listener.stop(1)
        await self.router.close()
        assert not self.router.exchanges


@asynccontextmanager
async def running():
    node = Node()
    await node.open()
    try:
        yield node
    finally:
        await node.close()


@pytest.fixture(scope="module")
def grpcurl() -> Callable[..., Awaitable[str]]:
    """A function that runs grpcurl, which is prepared before the test's timeout starts."""
    path = grpcurl_path()

    async def run(*arguments: str) -> str:
        return (await output_of(path, "-plaintext", *arguments)).decode()

    return run


@pytest.mark.long
async def test_grpcurl_lists_the_services(grpcurl):
    async with running() as node:
        assert (await grpcurl(node.address, "list")).split() == [
            "grpc.health.v1.Health",
            "grpc.reflection.v1.ServerReflection",
            "grpc.reflection.v1alpha.ServerReflection",
            "regatta.v1.KV",
            "regatta.v1.Maintenance",
        ]


@pytest.mark.parametrize(
    ("symbol", "line"),
    [
        ("regatta.v1.KV", "rpc IterateRange ( .regatta.v1.RangeRequest ) returns ( stream"),
        ("grpc.reflection.v1.ServerReflection", "rpc ServerReflectionInfo ( stream .grpc.ref"),
        ("grpc.reflection.v1alpha.ServerReflection", "rpc ServerReflectionInfo ( stream"),
        ("grpc.health.v1.Health", "rpc Watch ( .grpc.health.v1.HealthCheckRequest )"),
        ("mvcc.v1.KeyValue", "int64 create_revision = 2;"),
    ],
)
@pytest.mark.long
async def test_grpcurl_describes_served_symbols(grpcurl, symbol, line):
    async with running() as node:
        assert line in await grpcurl(node.address, "describe", symbol)


@pytest.mark.long
async def test_grpcurl_reads_back_its_put(grpcurl):
    async with running() as node:
        pair = {"table": "dGFibGVfMQ==", "key": "a2V5XzE="}
        put = json.dumps(pair | {"value": "dGFibGVfMXZhbHVlXzE="})
        await grpcurl("-d", put, node.address, "regatta.v1.KV/Put")
        for method in ("Range", "IterateRange"):
            response = json.loads(
                await grpcurl("-d", json.dumps(pair), node.address, f"regatta.v1.KV/{method}")
            )
            assert response["kvs"] == [{"key": pair["key"], "value": "dGFibGVfMXZhbHVlXzE="}]


async def test_grpcio_reflection_client_finds_services():
    async with running() as node:

        def find() -> list[str]:
            with grpc.insecure_channel(node.address) as channel:
                database = ProtoReflectionDescriptorDatabase(channel)
                file = database.FindFileContainingSymbol("regatta.v1.KV")
                assert file.name == "regatta/pb/regatta.proto"
                return list(database.get_services())

        assert "regatta.v1.KV" in await asyncio.to_thread(find)


async def test_grpcio_health_client_checks_and_watches():
    async with running() as node, grpc.aio.insecure_channel(node.address) as channel:
        stub = health_pb2_grpc.HealthStub(channel)
        request = health_pb2.HealthCheckRequest(service="regatta.v1.KV")
        watch = stub.Watch(request)
        assert (await watch.read()).status == health_pb2.HealthCheckResponse.NOT_SERVING
        node.health.set_serving(True)
        assert (await watch.read()).status == health_pb2.HealthCheckResponse.SERVING
        assert (await stub.Check(request)).status == health_pb2.HealthCheckResponse.SERVING
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await stub.Check(health_pb2.HealthCheckRequest(service="other"))
        assert caught.value.code() == grpc.StatusCode.NOT_FOUND
        node.router.end_endless_calls()
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await watch.read()
        assert caught.value.code() == grpc.StatusCode.UNAVAILABLE


async def test_grpcio_deadline_and_cancellation_end_call():
    async with running() as node, grpc.aio.insecure_channel(node.address) as channel:
        transact = channel.unary_unary(
            "/regatta.v1.KV/Txn",
            request_serializer=regatta_pb2.TxnRequest.SerializeToString,
            response_deserializer=regatta_pb2.TxnResponse.FromString,
        )
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await transact(regatta_pb2.TxnRequest(), timeout=0.05)
        assert caught.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
        await wait_until_async(lambda: not node.router.exchanges)
        call = transact(regatta_pb2.TxnRequest())
        await wait_until_async(lambda: node.router.exchanges)
        call.cancel()
        await wait_until_async(lambda: not node.router.exchanges)


async def test_grpcio_receives_codes_and_messages():
    async with running() as node, grpc.aio.insecure_channel(node.address) as channel:

        async def failure(path: str, request: bytes) -> tuple[grpc.StatusCode, str]:
            with pytest.raises(grpc.aio.AioRpcError) as caught:
                await channel.unary_unary(path)(request)
            return caught.value.code(), caught.value.details()

        table = regatta_pb2.RangeRequest(table="é".encode()).SerializeToString()
        unknown = (grpc.StatusCode.NOT_FOUND, "table not found")
        assert await failure("/regatta.v1.KV/Range", table) == unknown
        undecodable = "cannot decode regatta.v1.RangeRequest: the tag at byte 0: truncated"
        assert await failure("/regatta.v1.KV/Range", b"\xff") == (
            grpc.StatusCode.INVALID_ARGUMENT,
            undecodable,
        )
        assert await failure("/regatta.v2.KV/Range", b"") == (
            grpc.StatusCode.UNIMPLEMENTED,
            "unknown service regatta.v2.KV",
        )


def error(code: int, text: str, reason: str) -> str:
    """Return the JSON body of a REST error."""
    details = f'"reason":"{reason}","outcome":"NOT_APPLIED"'
    return f'{{"error":"{text}","code":{code},"message":"{text}",{details}}}'


SERVED = {path: route for path, route in ROUTES.items() if "/history/" not in path}


@needs_curl
@pytest.mark.parametrize("version", ["--http1.1", "--http2-prior-knowledge"])
@pytest.mark.parametrize(
    ("arguments", "status", "response"),
    [
        (["-d", "{}", "maintenance/reset"], 200, "{}"),
        (["kv/range"], 405, error(12, USE_POST, "UNKNOWN_METHOD")),
        (["-d", "", "kv/other"], 404, error(5, no_such_path(SERVED), "UNKNOWN_METHOD")),
        (
            ["-d", '{"table":"dA==","key":"aw=="}', "kv/range"],
            404,
            error(5, "table not found", "NOT_FOUND"),
        ),
        (
            ["-d", '{"limit":"a"}', "kv/range"],
            400,
            error(3, "limit: not an integer", "INVALID_ARGUMENT"),
        ),
    ],
)
@pytest.mark.quick_cases(2)
async def test_curl_gets_same_response_over_http1_and_http2(version, arguments, status, response):
    async with running() as node:
        *options, path = arguments
        url = f"http://{node.address}/v1/{path}"
        output = await output_of("curl", "-s", version, "-w", "|%{http_code}", *options, url)
        assert output.decode() == f"{response}|{status}"
