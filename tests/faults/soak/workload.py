"""The soak workload: well-behaved and misbehaving clients, each running until a deadline."""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from random import Random

import aiohttp
import ngh2
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, RangeResponse, TxnRequest
from testing import h2peer, http2_frames, misbehaviours
from testing.daemon import Daemon
from testing.hostile_http2 import Connection, Endpoint, shut_down
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.faults.soak.model_clients import Api, GrpcApi, ModelClient, RestApi, check
from tests.fuzz.frames import READING_SEEDS, changed_conversation
from tests.integration.daemon.raw_http2 import H2

SHARED, QUIET, FIXED, LEFT = b"shared", b"quiet", b"fixed", b"left"
FIXED_KEYS, FIXED_VALUE_BYTES = 400, 32_768  # exceeds a stalled client's windows and our buffers
TABLES = (SHARED, QUIET, FIXED, LEFT)
BALLAST, BALLAST_BYTES = 50, 2 << 20  # per table; more than a Raft log retains
# Ten keys for each of the 4,096 pages in the cache of recent changes (_recent_changes.pyx).
OVERWRITTEN_KEYS, TXN_KEYS = 40_960, 4096
BATCH = 32
INVALID_ARGUMENT = 3
WINDOW_BYTES = 1 << 20

GRPC_HEADERS = ((b"content-type", b"application/grpc"), (b"te", b"trailers"))
EVERY_FIXED_PAIR = RangeRequest(table=FIXED, key=b"\0", range_end=b"\0").SerializeToString()
# An invalid wire type, a length past the end, and an unterminated varint.
MALFORMED_MESSAGES = (b"\x0f\x01", b"\x0a\x7fx", b"\x20" + b"\xff" * 11)
MALFORMED_JSON = (b"{", b"[]", b'{"table":1}', b'{"key":"*"}', b"\xff", b'{"limit":"1e30"}')


def fixed_value(number: int) -> bytes:
    """Return the value of a key in the table FIXED."""
    return Random(number).randbytes(FIXED_VALUE_BYTES)


def fixed_key(number: int) -> bytes:
    """Return a key of the table FIXED."""
    return b"fixed/%04d" % number


class Workload:
    """The workload of one daemon: its long-lived connections, model clients and counters."""

    def __init__(self, daemon: Daemon, seed: int, first_keeper: int = 0) -> None:
        """Number the model clients from *first_keeper*. Numbers must be unique in a cluster."""
        self.daemon = daemon
        self._first_keeper = first_keeper
        self.chance = Random(seed)
        self.done: Counter[str] = Counter()
        self.channel = daemon.aio_channel()
        self.grpc = GrpcApi(self.channel)
        self.endpoint = Endpoint.of(daemon)
        self.h2: H2
        keeper = self._keeper
        self.grpc_keepers = [keeper(SHARED, n, large=n == 0) for n in range(10)]
        self.http1_keepers = [keeper(SHARED, n) for n in (10, 11)] + [keeper(QUIET, 12)]
        self.http2_keepers = [keeper(SHARED, n) for n in (13, 14)] + [keeper(QUIET, 15)]
        self.fixed_values = [fixed_value(number) for number in range(FIXED_KEYS)]

    def _keeper(self, table: bytes, number: int, *, large: bool = False) -> ModelClient:
        name = b"keeper%02d" % (self._first_keeper + number)
        return ModelClient(table, name, Random(self.chance.random()), large=large)

    @property
    def keepers(self) -> list[ModelClient]:
        """All model clients."""
        return [*self.grpc_keepers, *self.http1_keepers, *self.http2_keepers]

    async def begin(self) -> None:
        """Fill the tables, and open the long-lived connection."""
        await self.fill_change_cache()
        await self.make_ballast()
        await self.fill()
        await self.arrive()

    async def arrive(self) -> None:
        """Open the long-lived HTTP/2 connection. The tables must already be filled."""
        self.h2 = H2(self.daemon)
        self.h2.client.update_settings({ngh2.Setting.INITIAL_WINDOW_SIZE: WINDOW_BYTES})
        self.h2.client.set_local_window_size(8 * WINDOW_BYTES)
        self.h2.poll()
        await self.send_unknown_host()

    async def send_unknown_host(self) -> None:
        """Make the node load its certificate parser, which takes 3 MiB.

        Otherwise the first mutated `:authority` header would do so, in any round.
        """
        url, tls = f"https://localhost:{self.daemon.port}", self.endpoint.tls("http/1.1")
        async with (
            aiohttp.ClientSession(headers={"Host": "unknown.invalid"}) as session,
            session.post(url + "/v1/kv/range", ssl=tls) as response,
        ):
            check(response.status, 403, "the status for an unknown host")

    async def fill_change_cache(self) -> None:
        """Overwrite enough keys to make the whole cache of recent changes resident.

        The rounds would take minutes to touch its 16 MiB, which looks like a leak.
        """
        for first in range(0, OVERWRITTEN_KEYS, TXN_KEYS):
            for value in (b"old", b"new"):
                puts = [
                    RequestOp(request_put=RequestOp.Put(key=b"%d" % number, value=value))
                    for number in range(first, first + TXN_KEYS)
                ]
                await self.grpc.kv.txn(TxnRequest(table=LEFT, success=puts), timeout=TIMEOUT_S)
        await self.grpc.delete(LEFT, b"\0", b"\0")

    async def make_ballast(self) -> None:
        """Grow both LMDB files to their steady-state size, with free pages inside.

        Values of 2 MiB need contiguous pages, so a new file grows slowly for a long time. The logs
        of quiet tables would also take long to reach their full size.
        """
        for number in range(BALLAST):
            for table in TABLES:
                await self.grpc.put(table, b"%d" % number, bytes(BALLAST_BYTES))
        for table in TABLES:
            await self.grpc.delete(table, b"\0", b"\0")

    async def fill(self) -> None:
        """Fill the table FIXED, and store one key in each other table."""
        for number, value in enumerate(self.fixed_values):
            await self.grpc.put(FIXED, fixed_key(number), value)
        for table in (SHARED, QUIET, LEFT):
            await self.grpc.put(table, b"there", b"")

    async def end(self) -> None:
        """Close the long-lived connections."""
        self.h2.client.terminate_connection()
        with self.h2.socket as connection:
            connection.sendall(self.h2.client.data_to_send())
            shut_down(connection)
        await self.channel.close()

    def begin_range(self, message: bytes) -> h2peer.Response:
        """Queue a Range request on the long-lived connection."""
        return self.h2.begin("/regatta.v1.KV/Range", h2peer.frame(message), *GRPC_HEADERS)

    async def finish(self, *responses: h2peer.Response) -> None:
        """Send the queued requests, and wait until *responses* are complete."""
        await wait_until_async(lambda: self.h2.poll(*responses), "responses over HTTP/2")

    async def post(self, path: str, body: bytes) -> tuple[int, bytes]:
        """Send a REST request on the long-lived connection; return the status and the body."""
        response = self.h2.begin(path, body)
        await self.finish(response)
        return int(response.headers[b":status"]), bytes(response.body)

    async def keep(self, name: str, keeper: ModelClient, api: Api, deadline_s: float) -> None:
        """Run a model client until the deadline."""
        while time.monotonic() < deadline_s:
            await keeper.step(api)
            self.done[name] += 1

    async def keep_by_grpc(self, deadline_s: float) -> None:
        """Run model clients over the long-lived gRPC channel."""
        async with asyncio.TaskGroup() as group:
            for keeper in self.grpc_keepers:
                group.create_task(self.keep("gRPC", keeper, self.grpc, deadline_s))

    async def keep_by_http1(self, deadline_s: float) -> None:
        """Run model clients over new HTTP/1.1 connections."""
        url, tls = f"https://localhost:{self.daemon.port}", self.endpoint.tls("http/1.1")
        async with aiohttp.ClientSession() as session, asyncio.TaskGroup() as group:

            async def post(path: str, body: bytes) -> tuple[int, bytes]:
                async with session.post(url + path, data=body, ssl=tls) as response:
                    return response.status, await response.read()

            for keeper in self.http1_keepers:
                group.create_task(self.keep("REST/1.1", keeper, RestApi(post), deadline_s))

    async def keep_by_http2(self, deadline_s: float) -> None:
        """Run model clients over REST on the long-lived HTTP/2 connection."""
        async with asyncio.TaskGroup() as group:
            for keeper in self.http2_keepers:
                group.create_task(self.keep("REST/2", keeper, RestApi(self.post), deadline_s))

    async def read_natively(self, deadline_s: float) -> None:
        """Send batches of single-key reads, which the daemon serves without Python."""
        while time.monotonic() < deadline_s:
            numbers = [self.chance.randrange(FIXED_KEYS) for _ in range(BATCH)]
            requests = [RangeRequest(table=FIXED, key=fixed_key(number)) for number in numbers]
            responses = [self.begin_range(r.SerializeToString()) for r in requests]
            await self.finish(*responses)
            for number, response in zip(numbers, responses, strict=True):
                message = RangeResponse.FromString(response.messages[0])
                check(message.kvs[0].value, self.fixed_values[number], "a native read")
                check(response.status, 0, "a native read's status")
            self.done["native reads"] += BATCH
            await asyncio.sleep(0.02)

    async def scan(self, deadline_s: float) -> None:
        """Scan the table FIXED, and sometimes cancel after a page."""
        request = RangeRequest.FromString(EVERY_FIXED_PAIR)
        while time.monotonic() < deadline_s:
            pages, count = self.grpc.kv.iterate_range(request, timeout=TIMEOUT_S), 0
            async for page in pages:
                count += len(page.kvs)
                if self.chance.random() < 0.2:
                    pages.cancel()
                    break
            else:
                check(count, FIXED_KEYS, "keys in a scan")
            self.done["scans"] += 1
            await asyncio.sleep(0.2)

    def stall(self) -> tuple[str, int]:
        """Request a full scan, read nothing, then disconnect in one of three ways."""
        with Connection(self.endpoint) as connection:
            body = h2peer.frame(EVERY_FIXED_PAIR)
            calls = misbehaviours.many_calls(connection, 4, misbehaviours.ITERATE, body)
            connection.send(calls, reads=False)
            time.sleep(self.chance.uniform(0.05, 1.0))
            if self.chance.random() < 0.3:
                connection.send(http2_frames.reset(1), reads=False)
            if self.chance.random() < 0.3:
                connection.shut_down()
        return "stalled scans", 4

    def cancel(self) -> tuple[str, int]:
        """Start calls and cancel them. It is unknown whether the writes take effect."""
        with Connection(self.endpoint, WINDOW_BYTES) as connection:
            for _ in range(20):
                put = PutRequest(table=LEFT, key=b"%d" % self.chance.randrange(50), value=bytes(99))
                path, message = misbehaviours.PUT, put.SerializeToString()
                if self.chance.random() < 0.5:
                    path, message = misbehaviours.RANGE, EVERY_FIXED_PAIR
                end = self.chance.random() < 0.8
                connection.send(connection.call(path, h2peer.frame(message), end=end))
                connection.listen(self.chance.choice((0, 0, 0.002)))
                connection.send(http2_frames.reset(connection.last_stream))
            connection.shut_down()
        return "cancelled calls", 20

    def come_and_go(self) -> tuple[str, int]:
        """Open a connection, with or without TLS, and send little or nothing that is valid."""
        choice = self.chance.choice
        protocol, data = choice(("h2", "http/1.1", None)), choice(misbehaviours.JUNK)
        misbehaviours.send_junk(
            self.endpoint, protocol, data, choice((0, 0.01)), choice((False, True))
        )
        time.sleep(0.02)
        return "connections", 1

    def send_nonsense(self) -> tuple[str, int]:
        """Send a mutated HTTP/2 conversation."""
        data = changed_conversation(self.chance, READING_SEEDS)
        misbehaviours.send_junk(self.endpoint, "h2", data, wait_s=0.05)
        return "nonsense", 1

    async def misbehave(self, deadline_s: float) -> None:
        """Repeat each blocking client in a thread. Each returns a counter name and a count."""
        visitors = (self.stall, self.stall, self.cancel, self.come_and_go, self.send_nonsense)

        async def repeat(visitor: Callable[[], tuple[str, int]]) -> None:
            while time.monotonic() < deadline_s:
                name, count = await asyncio.wrap_future(threads.submit(visitor))
                self.done[name] += count

        # The default executor has too few threads for the clients of several nodes.
        with ThreadPoolExecutor(len(visitors)) as threads:
            async with asyncio.TaskGroup() as group:
                for visitor in visitors:
                    group.create_task(repeat(visitor))

    async def err(self, deadline_s: float) -> None:
        """Send malformed messages and JSON bodies on the long-lived connection."""
        while time.monotonic() < deadline_s:
            calls = [self.begin_range(message) for message in MALFORMED_MESSAGES]
            posts = [self.h2.begin("/v1/kv/range", body) for body in MALFORMED_JSON]
            await self.finish(*calls, *posts)
            for response in calls:
                check(response.status, INVALID_ARGUMENT, "the status of a malformed message")
            for response in posts:
                check(response.headers[b":status"], b"400", "the status of malformed JSON")
            self.done["malformed requests"] += len(calls) + len(posts)
            await asyncio.sleep(0.05)

    async def look_around(self, deadline_s: float) -> None:
        """Send health checks, health watches and reflection requests."""
        health = health_pb2_grpc.HealthStub(self.channel)
        reflection = reflection_pb2_grpc.ServerReflectionStub(self.channel)
        request = reflection_pb2.ServerReflectionRequest(list_services="")
        while time.monotonic() < deadline_s:
            response = await health.Check(health_pb2.HealthCheckRequest(), timeout=TIMEOUT_S)
            check(response.status, health_pb2.HealthCheckResponse.SERVING, "health")
            watch = health.Watch(health_pb2.HealthCheckRequest())
            check((await watch.read()).status, response.status, "watched health")
            watch.cancel()
            listing = reflection.ServerReflectionInfo(iter([request]), timeout=TIMEOUT_S)
            found = await listing.read()
            check(len(found.list_services_response.service) >= 4, True, "reflected services")
            listing.cancel()
            self.done["health and reflection"] += 3
            await asyncio.sleep(0.05)

    @property
    def all(self) -> list[Callable[[float], Awaitable[None]]]:
        """All clients. Each takes a deadline in seconds of time.monotonic()."""
        return [
            *(self.keep_by_grpc, self.keep_by_http1, self.keep_by_http2, self.read_natively),
            *(self.scan, self.misbehave, self.err, self.look_around),
        ]

    async def round(self, seconds: float) -> None:
        """Run all clients concurrently for *seconds*."""
        deadline_s = time.monotonic() + seconds
        async with asyncio.timeout(seconds + TIMEOUT_S), asyncio.TaskGroup() as group:
            for visitor in self.all:
                group.create_task(visitor(deadline_s))  # type: ignore[arg-type]

    async def verify(self) -> None:
        """Compare the models of all clients with the stored data."""
        for keeper in self.keepers:
            await keeper.verify(self.grpc)

    async def reset(self) -> None:
        """Empty every table, check the result, and fill the tables again."""
        _, body = await self.post("/v1/maintenance/reset", b'{"operation":"CLUSTER"}')
        check(body, b"{}", "the response to a reset")
        for table in TABLES:
            check(await self.grpc.pairs(table, b"\0", b"\0"), {}, f"{table!r} after a reset")
        self.forget()
        self.done["resets"] += 1
        await self.fill()

    def forget(self) -> None:
        """Clear the models after all tables were emptied."""
        for keeper in self.keepers:
            keeper.pairs.clear()
