"""How the client handles responses that come from a proxy instead of a node."""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from regatta_client import (
    AsyncClient,
    Cancelled,
    Client,
    DeadlineExceeded,
    Internal,
    NoConnection,
    PermissionDenied,
    RegattaError,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
    Unimplemented,
    clock,
    tries,
)
from regatta_client.address import parse_address
from regatta_client.errors import NotAccepted
from testing import virtual_time
from testing.waiting import TIMEOUT_S
from tests.integration.python_client.scripted_server import (
    BEGIN,
    Script,
    ScriptedServer,
    go_away,
    grpc_status,
    headers,
    no_trailers,
    page,
    reset,
)

IN_DOUBT = "a write may still take effect"
LOST: dict[str, Script] = {
    **{f"HTTP {status}": page(status) for status in (408, 499, 500, 502, 503, 504, 520)},
    **{f"reset {code}": reset(code) for code in (0, 1, 2, 7, 8, 11, 12, 99)},
    "reset after the headers": reset(2, has_begun=True),
    "no message": no_trailers(b""),
    "half a message": no_trailers(b"\0\0\0\0\5ab"),
    "only headers": lambda stream: headers(stream, BEGIN, is_last=True),
    "closed": lambda _: None,
    "status of a proxy": grpc_status(14, "upstream connect error"),
    "status on an error page": grpc_status(14, "unavailable", http_status=502),
}

Call = Callable[..., Any]


@pytest.fixture(autouse=True)
def _short_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tries, "first_wait_s", 0.001)
    monkeypatch.setattr(tries, "resend_wait_s_max", 0.001)


@pytest.fixture(params=["blocking", "asyncio"])
def call(request: pytest.FixtureRequest) -> Call:
    """Calls a method of a table with a new client."""

    def blocking(address: str, name: str, *arguments: Any, timeout_s: float = TIMEOUT_S) -> Any:
        with Client(address, timeout_s=timeout_s) as db:
            found = getattr(db.table("table"), name)(*arguments)
            return list(found) if isinstance(found, Iterator) else found

    async def use(address: str, name: str, *arguments: Any, timeout_s: float = TIMEOUT_S) -> Any:
        async with AsyncClient(address, timeout_s=timeout_s) as db:
            found = getattr(db.table("table"), name)(*arguments)
            return [pair async for pair in found] if name == "scan" else await found

    if request.param == "blocking":
        return blocking
    return lambda *arguments, **options: asyncio.run(use(*arguments, **options))


def silence(_: int) -> bytes:
    return b""


@pytest.mark.parametrize("failure", LOST)
@pytest.mark.quick_cases(9)
def test_lost_response_is_retried_except_for_writes(call: Call, failure: str) -> None:
    with ScriptedServer(LOST[failure]) as server:
        with pytest.raises(Unavailable, match=IN_DOUBT):
            call(server.address, "put", "key", "value")
        assert server.request_count == 1
        for safe in ("get", "key"), ("renew", "key", 10, 1), ("scan",):
            server.scripts, server.request_count = [LOST[failure]], 0
            assert not call(server.address, *safe)
            assert server.request_count == 2


def test_read_gets_more_retries_behind_proxy_and_error_mentions_no_write(call: Call) -> None:
    with ScriptedServer(then=page(502)) as server:
        with pytest.raises(Unavailable) as caught:
            call(server.address, "get", "key")
        assert caught.value.text == "a proxy got no response from a node (HTTP 502)"
        assert server.request_count == tries.rounds_max + tries.proxy_rounds_max


@pytest.mark.parametrize(
    ("status", "kind", "words"),
    [
        (301, RegattaError, "redirects"),
        (400, Internal, "client certificate"),
        (401, Unauthenticated, "credentials"),
        (403, PermissionDenied, "denied"),
        (404, Unimplemented, "no route"),
        (413, ResourceExhausted, "too large .*client_max_body_size"),
        (415, RegattaError, "does not accept gRPC"),
        (421, RegattaError, "host name"),
        (429, Unavailable, "rate"),
        (431, ResourceExhausted, "headers are too large"),
    ],
)
@pytest.mark.quick_cases(4)
def test_proxy_rejection_has_remedy(call: Call, status: int, kind: type, words: str) -> None:
    with ScriptedServer(page(status)) as server, pytest.raises(kind, match=words) as caught:
        call(server.address, "put", "key", "value")
    assert caught.value.text.endswith(f"(HTTP {status}): nothing was written")
    assert caught.value.remedy


def test_read_is_retried_while_proxy_has_no_routes(call: Call) -> None:
    with ScriptedServer(page(404), page(404)) as server:
        assert call(server.address, "get", "key") is None


@pytest.mark.parametrize(("code", "kind"), [(1, Cancelled), (2, RegattaError), (13, Internal)])
def test_node_error_keeps_its_class(call: Call, code: int, kind: type) -> None:
    text = "leader error: Received RST_STREAM with error code 2"
    with ScriptedServer(grpc_status(code, text)) as server, pytest.raises(RegattaError) as caught:
        call(server.address, "get", "key")
    assert (type(caught.value), caught.value.text) == (kind, text)


@pytest.mark.parametrize(
    ("code", "text"),
    [
        (14, "system is too busy try again later"),
        (14, "the table is being deleted: nothing was written"),
        (4, "context deadline exceeded: the write may still take effect"),
        (4, "the write has taken effect at the leader as revision 7"),
        (3, "key must be set"),
    ],
)
def test_write_outcome_stated_by_node_is_not_changed(call: Call, code: int, text: str) -> None:
    with ScriptedServer(grpc_status(code, text)) as server, pytest.raises(RegattaError) as caught:
        call(server.address, "put", "key", "value")
    assert caught.value.text == text


@pytest.mark.long
def test_timed_out_write_is_in_doubt(call: Call) -> None:
    with ScriptedServer(silence) as server, pytest.raises(DeadlineExceeded) as caught:
        call(server.address, "put", "key", "value", timeout_s=0.5)
    assert caught.value.text.endswith(IN_DOUBT) or not server.request_count


@pytest.mark.long
def test_idempotent_calls_are_retried_if_proxy_picks_hanging_node(call: Call) -> None:
    with ScriptedServer() as server:
        for address, safe, timeout_s in (
            (server.address, ("scan",), 0.3),
            (server.address, ("renew", "key", 10, 1), 3.0),
            ([server.address] * 2, ("get", "key"), 3.0),
        ):
            server.scripts = [silence]
            assert not call(address, *safe, timeout_s=timeout_s)
            assert not server.scripts


def test_proxy_without_http2_is_reported(call: Call) -> None:
    with ScriptedServer() as server:
        server.greeting = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"
        with pytest.raises(NoConnection, match="A proxy must enable HTTP/2"):
            call(server.address, "put", "key", "value")


def test_write_is_resent_until_server_accepts_it(call: Call) -> None:
    count = 30
    with ScriptedServer(*[lambda _: go_away(0)] * count) as server:
        call(server.address, "put", "key", "value")
        assert server.request_count == count + 1


@pytest.mark.parametrize("last_bytes", [b"", b"\xff" * 40], ids=["closed", "invalid frame"])
def test_accepted_write_is_not_resent_after_goaway(call: Call, last_bytes: bytes) -> None:
    def accept_and_close(stream: int) -> None:
        server.connections[-1].sendall(go_away(stream) + last_bytes)

    with ScriptedServer(accept_and_close) as server:
        with pytest.raises(RegattaError, match="may still take effect"):
            call(server.address, "put", "key", "value")
        assert server.request_count == 1


@pytest.mark.usefixtures("frozen_time")
@pytest.mark.parametrize("has_dead_node", [False, True])
def test_resending_backs_off_and_stops_at_timeout(
    monkeypatch: pytest.MonkeyPatch, has_dead_node: bool
) -> None:
    monkeypatch.setattr(tries, "resend_wait_s_max", 0.1)
    nodes = [tries.Node(parse_address(f"localhost:{port}")) for port in range(1, 2 + has_dead_node)]
    write, begun_s, waits_s = tries.Tries(nodes, 10, is_read=False), clock.monotonic(), []

    def resend() -> None:
        while len(waits_s) < 1000:
            kind = NotAccepted if write.node is nodes[0] else NoConnection
            waits_s.append(write.wait_s(kind("no connection")))
            virtual_time.advance(waits_s[-1])

    with pytest.raises(NoConnection):
        resend()
    assert clock.monotonic() - begun_s == pytest.approx(10, abs=0.11)
    assert waits_s[0] == 0
    assert len(waits_s) < 110 * len(nodes)
