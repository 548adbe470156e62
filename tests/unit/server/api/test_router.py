"""The router with real HTTP/2 sessions, whose bytes are passed in memory instead of a socket."""

import asyncio
import gc
import json
import logging
import weakref

import pytest

from regatta.base import clock, limits
from regatta.base.errors import Code, RegattaError
from regatta.base.http2 import live_streams
from regatta.pb import regatta_pb2
from regatta.server.api.service import Policy, methods_of
from regatta.server.api.standard import with_standard_services
from regatta.server.api.timeouts import tick_s
from testing.selection import mostly_long
from tests.unit.server.api.peer import Peer, Response, router_of
from tests.unit.server.api.services import Data, Kinds, Store, Upkeep

pytestmark = pytest.mark.usefixtures("frozen_time")


@pytest.fixture(autouse=True)
def _nothing_is_left():
    before = live_streams()
    yield
    assert live_streams() == before


@pytest.fixture
def kinds() -> Kinds:
    return Kinds()


def data(content: bytes = b"") -> bytes:
    return Data(data=content).SerializeToString()


async def settle() -> None:
    for _ in range(20):
        await asyncio.sleep(0)


def connected(*services) -> Peer:
    return Peer(router_of(Store(), Upkeep(), *services))


class Held:
    """A unary handler that waits until it is released, and counts its runs and cancellations."""

    def __init__(self, *, proposed: bool = False) -> None:
        self.proposed = proposed
        self.go = asyncio.Event()
        self.running = self.running_most = self.cancelled = 0

    async def __call__(self, request, context):
        context.proposed = self.proposed
        self.running += 1
        self.running_most = max(self.running_most, self.running)
        try:
            await self.go.wait()
        except asyncio.CancelledError:
            self.cancelled += 1
            raise
        finally:
            self.running -= 1
        return request


# The four kinds of call


async def test_unary_call_has_one_response(kinds):
    peer = connected(kinds)
    response = await peer.call("/tests.Kinds/Unary", data(b"x")).end()
    assert (response.status, response.messages) == ((0, ""), [data(b"x")])
    peer.close()


async def test_serialized_response_is_sent_unchanged():
    peer = connected()
    request = regatta_pb2.PutRequest(table=b"t", key=b"k", value=b"v").SerializeToString()
    response = await peer.call("/regatta.v1.KV/Put", request).end()
    assert regatta_pb2.PutResponse.FromString(response.messages[0]).header.shard_id == 10001
    peer.close()


@pytest.mark.parametrize("count", [0, 1, 5])
async def test_server_stream_sends_all_responses_in_order(kinds, count):
    peer = connected(kinds)
    response = await peer.call("/tests.Kinds/ServerStream", data(bytes([count]))).end()
    assert response.status == (0, "")
    assert response.messages == [data(bytes([number])) for number in range(count)]
    peer.close()


@pytest.mark.parametrize("count", [0, 1, 5])
async def test_client_stream_receives_all_requests_in_order(kinds, count):
    peer = connected(kinds)
    call = peer.call("/tests.Kinds/ClientStream", end=False)
    for number in range(count):
        call.send(data(bytes([number])))
        await settle()
    call.send(end=True)
    await call.end()
    assert (call.status, call.messages) == ((0, ""), [data(bytes(range(count)))])
    peer.close()


async def test_unknown_fields_are_discarded(kinds):
    peer = connected(kinds)
    unknown = b"\x7a\xa0\x8d\x06" + bytes(100_000)
    response = await peer.call("/tests.Kinds/Unary", unknown + data(b"x")).end()
    assert response.messages == [data(b"x")]
    response = await peer.call("/tests.Kinds/Unary", data(b"x") + b"\x78\x01" * 50_000).end()
    assert response.status == (3, "the request has too many unknown or duplicate fields")
    peer.close()


async def test_method_can_limit_request_size():
    peer = connected(Kinds(Unary=Policy(5, request_bytes_max=100)))
    assert (await peer.call("/tests.Kinds/Unary", data(bytes(98))).end()).status == (0, "")
    response = await peer.call("/tests.Kinds/Unary", data(bytes(99))).end()
    assert response.status == (3, "cannot decode tests.Data: the message is larger than 100 bytes")
    peer.close()


async def test_bidirectional_stream_responds_before_requests_end(kinds):
    peer = connected(kinds)
    call = peer.call("/tests.Kinds/BothStream", end=False)
    for number in range(3):
        call.send(data(b"%d" % number))
        await settle()
        assert call.messages == [data(b"%d" % index) for index in range(number + 1)]
    call.send(end=True)
    await call.end()
    assert (call.status, call.messages[-1]) == ((0, ""), data(b"end"))
    peer.close()


# Calls that cannot be served


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/other.Service/Range", "unknown service other.Service"),
        ("/regatta.v1.KV/range", "unknown method range for service regatta.v1.KV"),
        ("/regatta.v1.KV/", "unknown method  for service regatta.v1.KV"),
        ("/regatta.v1.KV", "malformed method name: /regatta.v1.KV"),
        ("/", "malformed method name: /"),
    ],
)
async def test_unknown_method_is_unimplemented(path, text):
    peer = connected()
    # The error arrives immediately, before the request has ended.
    call = await peer.call(path, end=False).end()
    assert call.status == (Code.UNIMPLEMENTED, text)
    peer.close()


@pytest.mark.parametrize("method", ["Unary", "ServerStream", "ClientStream", "BothStream"])
async def test_undecodable_message_is_invalid_argument(kinds, method):
    peer = connected(kinds)
    call = await peer.call(f"/tests.Kinds/{method}", b"\xff\xff").end()
    text = "cannot decode tests.Data: the tag at byte 0: truncated"
    assert call.status == (Code.INVALID_ARGUMENT, text)
    peer.close()


@pytest.mark.parametrize("method", ["Unary", "ServerStream"])
@pytest.mark.parametrize(("messages", "found"), [([], "none"), ([data(), data()], "more")])
async def test_unary_request_needs_exactly_one_message(kinds, method, messages, found):
    peer = connected(kinds)
    call = await peer.call(f"/tests.Kinds/{method}", *messages).end()
    text = f"/tests.Kinds/{method} takes one request message, got {found}"
    assert call.status == (Code.UNIMPLEMENTED, text)
    peer.close()


def test_service_without_handler_or_policy_is_rejected(kinds):
    kinds.policies.pop("Unary")
    with pytest.raises(TypeError, match=r"no policy for tests\.Kinds\.Unary"):
        methods_of([kinds])
    forgetful = type("Forgetful", (), {"descriptor": kinds.descriptor, "policies": {}})()
    with pytest.raises(TypeError, match=r"Forgetful has no handler for tests\.Kinds\.Unary"):
        methods_of([forgetful])


# Handler errors


@pytest.mark.parametrize("code", [code for code in Code if code != Code.OK])
async def test_error_reaches_client_with_code_and_message(kinds, code):
    async def fail(request, context):
        error = RegattaError("why: 100 % é")
        error.code = code
        raise error

    kinds.unary = fail
    peer = connected(kinds)
    call = await peer.call("/tests.Kinds/Unary", data()).end()
    assert (call.status, call.messages) == ((code, "why: 100 % é"), [])
    peer.close()


async def test_error_after_some_responses_ends_stream(kinds):
    async def fail_later(request, context):
        yield request
        raise RegattaError("later")

    kinds.server_stream = fail_later
    peer = connected(kinds)
    call = await peer.call("/tests.Kinds/ServerStream", data(b"x")).end()
    assert (call.status, call.messages) == ((Code.UNKNOWN, "later"), [data(b"x")])
    peer.close()


async def test_unexpected_exception_is_logged_once_and_hidden_from_client(kinds, caplog):
    async def fail(request, context):
        raise RuntimeError("secret")

    kinds.unary = fail
    peer = connected(kinds)
    call = await peer.call("/tests.Kinds/Unary", data()).end()
    assert call.status == (Code.INTERNAL, "internal error")
    [record] = caplog.records
    assert (record.name, record.levelno) == ("server.api", logging.ERROR)
    assert "/tests.Kinds/Unary" in record.getMessage()
    assert "secret" in caplog.text
    peer.close()


async def test_client_errors_are_not_logged(caplog):
    peer = connected()
    await peer.call("/other/Range").end()
    await peer.call("/regatta.v1.KV/Range", b"\xff").end()
    assert not caplog.records
    peer.close()


# Deadlines


async def ended_after(seconds: float, call: Response) -> Response:
    """Wait for a new call to end, which must happen within one tick after *seconds*."""
    begun_s = clock.monotonic()
    await call.end()
    assert 0 <= round(clock.monotonic() - begun_s - seconds, 6) <= tick_s
    return call


def timeout(text: str) -> tuple:
    return (("grpc-timeout", text),)


@pytest.mark.parametrize("method", ["Unary", "ClientStream"])
async def test_call_ends_at_client_deadline(kinds, method):
    kinds.unary = kinds.client_stream = held = Held()
    peer = connected(kinds)
    call = await ended_after(
        0.02, peer.call(f"/tests.Kinds/{method}", data(), headers=timeout("20m"))
    )
    assert call.status == (Code.DEADLINE_EXCEEDED, "context deadline exceeded")
    assert (held.running, held.cancelled) == (0, 1)
    peer.close()


async def test_call_ends_at_default_deadline_of_method():
    kinds = Kinds(Unary=Policy(0.02))
    kinds.unary = Held()
    peer = connected(kinds)
    call = await ended_after(0.02, peer.call("/tests.Kinds/Unary", data()))
    assert call.status == (Code.DEADLINE_EXCEEDED, "context deadline exceeded")
    peer.close()


async def test_proposed_write_may_take_effect_after_deadline(kinds):
    kinds.unary = Held(proposed=True)
    peer = connected(kinds)
    call = await ended_after(0.02, peer.call("/tests.Kinds/Unary", data(), headers=timeout("20m")))
    text = "context deadline exceeded: the write may still take effect"
    assert call.status == (Code.DEADLINE_EXCEEDED, text)
    peer.close()


async def test_deadline_applies_to_incomplete_request(kinds):
    peer = connected(kinds)
    call = await ended_after(
        0.02, peer.call("/tests.Kinds/Unary", end=False, headers=timeout("20m"))
    )
    assert call.status == (Code.DEADLINE_EXCEEDED, "context deadline exceeded")
    peer.close()


async def ticking(request, context):
    """Respond three times, with pauses longer than the timeout for the first response."""
    for _ in range(3):
        yield request
        await asyncio.sleep(0.05)


async def test_default_stream_deadline_covers_only_first_response():
    kinds = Kinds(ServerStream=Policy(0.03))
    kinds.server_stream = ticking
    peer = connected(kinds)
    call = await peer.call("/tests.Kinds/ServerStream", data()).end()
    assert (call.status, len(call.messages)) == ((0, ""), 3)
    peer.close()


async def test_client_deadline_covers_whole_stream(kinds):
    kinds.server_stream = ticking
    peer = connected(kinds)
    call = await ended_after(
        0.07, peer.call("/tests.Kinds/ServerStream", data(), headers=timeout("70m"))
    )
    assert call.status[0] == Code.DEADLINE_EXCEEDED
    assert len(call.messages) == 2
    peer.close()


async def test_stream_without_first_response_ends_at_default_deadline():
    async def silent(request, context):
        await asyncio.sleep(60)
        yield request

    kinds = Kinds(ServerStream=Policy(0.03))
    kinds.server_stream = silent
    peer = connected(kinds)
    call = await ended_after(0.03, peer.call("/tests.Kinds/ServerStream", data()))
    assert call.status[0] == Code.DEADLINE_EXCEEDED
    peer.close()


# Cancellation


@pytest.mark.parametrize("path", ["/tests.Kinds/Unary", "/tests.Kinds/ServerStream"])
async def test_cancelled_call_releases_resources_immediately(kinds, path):
    """Handlers hold read snapshots, which block page reuse if they wait for garbage collection."""
    held: list[weakref.ref[Held]] = []

    async def hold(request, context):
        snapshot = Held()
        held.append(weakref.ref(snapshot))
        await asyncio.sleep(60)

    async def hold_and_yield(request, context):
        await hold(request, context)
        yield request

    kinds.unary, kinds.server_stream = hold, hold_and_yield
    peer = connected(kinds)
    gc.disable()
    try:
        call = peer.call(path, data())
        await settle()
        assert held[0]() is not None
        call.reset()
        await settle()
        assert held[0]() is None
    finally:
        gc.enable()
    peer.close()


@pytest.mark.parametrize("leave", ["reset", "vanish"])
async def test_client_disconnect_cancels_handlers(kinds, leave):
    kinds.unary = held = Held()
    router = router_of(Store(), Upkeep(), kinds)
    peer = Peer(router)
    calls = [peer.call("/tests.Kinds/Unary", data()) for _ in range(3)]
    await settle()
    assert held.running == 3
    if leave == "reset":
        for call in calls:
            call.reset()
    else:
        peer.close()
    await settle()
    assert (held.running, held.cancelled) == (0, 3)
    assert not router.exchanges
    peer.close()


async def test_stream_is_closed_when_client_cancels(kinds):
    closed = asyncio.Event()

    async def endless(request, context):
        try:
            while True:
                yield request
                await asyncio.sleep(0)
        finally:
            closed.set()

    kinds.server_stream = endless
    peer = connected(kinds)
    call = peer.call("/tests.Kinds/ServerStream", data(b"x"))
    await settle()
    assert call.messages
    call.reset()
    await settle()
    assert closed.is_set()
    peer.close()


async def test_call_reset_before_task_starts_leaks_nothing(kinds):
    kinds.unary = held = Held()
    router = router_of(Store(), Upkeep(), kinds)
    peer = Peer(router)
    peer.call("/tests.Kinds/Unary", data()).reset()
    await settle()
    assert (held.running_most, len(router.exchanges)) == (0, 0)
    peer.close()


# Shutdown


async def test_close_ends_all_calls_and_rejects_new_ones(kinds):
    tasks = asyncio.all_tasks()
    kinds.unary = held = Held()
    router = router_of(Store(), Upkeep(), kinds)
    peer = Peer(router)
    calls = [peer.call("/tests.Kinds/Unary", data()), peer.call("/tests.Kinds/ClientStream")]
    rest = peer.http("POST", "/v1/maintenance/hash")
    late = peer.call("/tests.Kinds/Unary", data())
    await settle()
    assert held.running == 2
    await router.close()
    assert not router.exchanges
    assert asyncio.all_tasks() == tasks
    for call in [calls[0], late, peer.call("/tests.Kinds/Unary", data())]:
        assert (await call.end()).status == (Code.UNAVAILABLE, "the server is stopping")
    assert (await rest.end()).headers[":status"] == "200"  # it finished before close()
    assert (await peer.http("POST", "/v1/maintenance/hash").end()).headers[":status"] == "503"
    peer.close()


async def test_write_proposed_before_shutdown_may_still_take_effect(kinds):
    kinds.unary = Held(proposed=True)
    router = router_of(Store(), Upkeep(), kinds)
    peer = Peer(router)
    call = peer.call("/tests.Kinds/Unary", data())
    await settle()
    await router.close()
    text = "the server is stopping: the write may still take effect"
    assert (await call.end()).status == (Code.UNAVAILABLE, text)
    peer.close()


async def test_graceful_shutdown_ends_only_long_lived_streams(kinds):
    kinds.unary = held = Held()
    services, _ = with_standard_services([Store(), Upkeep(), kinds], reflection=True)
    router = router_of(*services)
    peer = Peer(router)
    short = peer.call("/tests.Kinds/Unary", data())
    endless = [
        peer.call("/grpc.health.v1.Health/Watch", b""),
        peer.call("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", end=False),
    ]
    await settle()
    router.end_endless_calls()
    for call in endless:
        assert (await call.end()).status == (Code.UNAVAILABLE, "the server is stopping")
    held.go.set()
    assert (await short.end()).status == (0, "")
    peer.close()


# Back-pressure


def pages(request) -> int:
    return limits.page_bytes_max


async def test_stream_builds_next_response_only_after_client_reads_previous(kinds):
    made = 0

    async def large(request, context):
        nonlocal made
        for _ in range(10):
            made += 1
            yield Data(data=bytes(1 << 20))

    kinds.server_stream = large
    peer = Peer(router_of(Store(), Upkeep(), kinds), window_bytes=1 << 16)
    call = peer.call("/tests.Kinds/ServerStream", data())
    for _ in range(5):
        await settle()
    assert made == 1
    message_bytes = 5 + len(data(bytes(1 << 20)))
    while not call.ended:
        call.read()
        await settle()
        assert made <= len(call.data) // message_bytes + 1
    assert (call.status, len(call.messages)) == ((0, ""), 10)
    peer.close()


@pytest.mark.parametrize("count", mostly_long([32, 256]))
@pytest.mark.parametrize("method", ["Unary", "ServerStream"])
async def test_large_responses_are_built_only_as_client_reads(method, count):
    page = bytes(1 << 20)
    making = making_most = made = 0

    async def make():
        nonlocal making, making_most, made
        making += 1
        making_most = max(making_most, making)
        await asyncio.sleep(0)
        making -= 1
        made += 1
        return Data(data=page)

    async def unary(request, context):
        return await make()

    async def server_stream(request, context):
        yield await make()

    kinds = Kinds(Unary=Policy(30, pages), ServerStream=Policy(30, pages))
    kinds.unary, kinds.server_stream = unary, server_stream
    peer = Peer(router_of(Store(), Upkeep(), kinds), window_bytes=0)
    calls = [peer.call(f"/tests.Kinds/{method}", data()) for _ in range(count)]
    for _ in range(20):
        await settle()
    # No response is built while the client's flow control window is closed.
    assert made == 0
    peer.client.update_settings({4: 1 << 24})
    peer.pump()
    for call in calls:
        assert (await call.end()).status == (0, "")
        assert len(call.messages[0]) > len(page)
        call.data.clear()

    assert (made, making_most) == (count, 1)
    peer.close()


async def test_small_responses_are_built_concurrently(kinds):
    kinds.unary = held = Held()
    peer = connected(kinds)
    calls = [peer.call("/tests.Kinds/Unary", data()) for _ in range(100)]
    for _ in range(3):
        await settle()
    assert held.running == 100
    held.go.set()
    for call in calls:
        assert (await call.end()).status == (0, "")
    peer.close()


async def test_connections_do_not_wait_for_each_other():
    kinds = Kinds(Unary=Policy(30, lambda request: limits.txn_response_bytes_max))
    kinds.unary = held = Held()
    router = router_of(Store(), Upkeep(), kinds)
    peers = [Peer(router) for _ in range(3)]
    calls = [peer.call("/tests.Kinds/Unary", data()) for peer in peers for _ in range(2)]
    await settle()
    assert held.running == 3
    held.go.set()
    for call in calls:
        assert (await call.end()).status == (0, "")
    for peer in peers:
        peer.close()


async def test_unread_stream_does_not_block_others():
    async def large(request, context):
        for _ in range(3):
            yield Data(data=bytes(1 << 20))

    kinds = Kinds(ServerStream=Policy(30, pages))
    kinds.server_stream = large
    peer = Peer(router_of(Store(), Upkeep(), kinds), window_bytes=1 << 16)
    stuck, *others = [peer.call("/tests.Kinds/ServerStream", data()) for _ in range(4)]
    while not all(call.ended for call in others):
        for call in others:
            call.read()
        await settle()
    assert not stuck.ended
    while not stuck.ended:
        stuck.read()
        await settle()
    assert len(stuck.messages) == 3
    peer.close()


async def test_unread_stream_expires():
    freed = asyncio.Event()

    async def large(request, context):
        try:
            for _ in range(3):
                yield Data(data=bytes(1 << 20))
        finally:
            freed.set()

    kinds = Kinds(ServerStream=Policy(5, pages, idle_s_max=0.05))
    kinds.server_stream = large
    peer = Peer(router_of(Store(), Upkeep(), kinds), window_bytes=1 << 16)
    call = peer.call("/tests.Kinds/ServerStream", data())
    begun_s = clock.monotonic()
    await freed.wait()
    assert 0 <= round(clock.monotonic() - begun_s - 0.05, 6) <= tick_s
    while not call.ended:
        call.read()
        await settle()
    assert call.status == (Code.RESOURCE_EXHAUSTED, "snapshot expired")
    assert len(call.messages) == 1
    peer.close()


# REST over HTTP/2


async def test_plain_http_goes_to_rest():
    peer = connected()
    response = await peer.http("POST", "/v1/maintenance/reset", b"{}").end()
    assert (response.headers[":status"], bytes(response.data)) == ("200", b"{}")
    assert response.headers["content-type"] == "application/json"
    response = await peer.http("GET", "/v1/maintenance/reset").end()
    assert (response.headers[":status"], response.headers["allow"]) == ("405", "POST")
    response = await peer.http("POST", "/").end()
    assert (response.headers[":status"], json.loads(response.data)["code"]) == ("404", 5)
    peer.close()


async def test_headers_and_peer_reach_the_handler():
    store, begun_s = Store(), clock.monotonic()
    peer = Peer(router_of(store, Upkeep()))
    request = regatta_pb2.PutRequest(table=b"t", key=b"k").SerializeToString()
    await peer.call("/regatta.v1.KV/Put", request, headers=(("client-api-version", "1"),)).end()
    named = (("grpc-metadata-client-api-version", "1"),)
    await peer.http("POST", "/v1/kv/put", b"{}", headers=named).end()
    for context in store.contexts:
        assert context.metadata("client-api-version") == "1"
        assert context.peer == "the peer"
        assert context.deadline_s == begun_s + limits.write_timeout_s
    assert len(store.contexts) == 2
    peer.close()


async def test_reset_http_request_is_cancelled():
    upkeep = Upkeep()
    upkeep.hash = held = Held()
    peer = Peer(router_of(Store(), upkeep))
    request = peer.http("POST", "/v1/maintenance/hash")
    await settle()
    assert held.running == 1
    request.reset()
    await settle()
    assert (held.running, held.cancelled) == (0, 1)
    peer.close()


async def test_http_request_with_incomplete_body_times_out():
    router = router_of(Store(), Upkeep())
    peer = Peer(router)
    call = peer.http("POST", "/v1/maintenance/hash", b"{", end=False)
    await asyncio.sleep(limits.write_timeout_s - tick_s)
    assert router.exchanges
    await asyncio.sleep(2.5 * tick_s)
    assert not router.exchanges
    peer.pump()
    assert call.headers[":status"] == "504"
    peer.close()
