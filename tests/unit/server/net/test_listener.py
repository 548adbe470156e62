"""Opening and closing the port."""

import asyncio
import contextlib
import random
import socket
import time
from pathlib import Path

import grpc
import ngh2
import pytest
import uvloop

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.http2 import Call
from regatta.node.ports import connection_age
from regatta.server.net import listen, listener as listener_module, tls_context
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import echo, node, run_on_virtual_time, write_certificate

DRAIN_TIMEOUT_S = 1.0  # for the response to the ping after the first GOAWAY, or a last request


def test_port_in_use_gives_one_line_error() -> None:
    async def scenario() -> None:
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", 0))
            taken.listen()
            port = taken.getsockname()[1]
            with pytest.raises(StartError) as caught:
                await listen("127.0.0.1", port, None, None, lambda peer: echo)
        assert str(caught.value) == f"cannot listen on 127.0.0.1:{port}: Address already in use"

    uvloop.run(scenario())


@pytest.mark.parametrize("host", ["no-such-host.invalid", "bad host name"])
def test_unknown_host_gives_one_line_error(host: str) -> None:
    async def scenario() -> None:
        with pytest.raises(StartError, match=f"^cannot resolve {host}: [^\n]+$"):
            await listen(host, 0, None, None, lambda peer: echo)

    uvloop.run(scenario())


def test_non_local_address_gives_one_line_error() -> None:
    async def scenario() -> None:
        with pytest.raises(StartError, match=r"^cannot listen on 192\.0\.2\.1:8443: [^\n]+$"):
            await listen("192.0.2.1", 8443, None, None, lambda peer: echo)

    uvloop.run(scenario())


def test_localhost_binds_all_its_addresses_on_one_port() -> None:
    async def scenario() -> None:
        found = await asyncio.get_running_loop().getaddrinfo("localhost", 0)
        async with node(host="localhost") as n:
            addresses = n.listener.addresses
            assert "127.0.0.1" in [host for host, _ in addresses]
            assert {host for host, _ in addresses} <= {address[0] for *_, address in found}
            assert len({port for _, port in addresses}) == 1
            for host, port in addresses:
                _, writer = await asyncio.open_connection(host, port)
                writer.close()

    uvloop.run(scenario())


def test_error_names_invalid_certificate_file(
    tmp_path: Path, certificate: tuple[Path, Path]
) -> None:
    cert_file, key_file = certificate
    other = tmp_path / "other"
    other.mkdir()
    _, other_key = write_certificate(other)
    junk = tmp_path / "junk.pem"
    junk.write_text("not a certificate")
    for cert, key, problem in (
        (tmp_path / "none.pem", key_file, f"cannot read {tmp_path}/none.pem: No such file"),
        (cert_file, tmp_path / "none.pem", f"cannot read {tmp_path}/none.pem: No such file"),
        (tmp_path, key_file, f"cannot read {tmp_path}: Is a directory"),
        (cert_file, other_key, f"the key {other_key} does not match the certificate"),
        (junk, key_file, f"{junk} is not a PEM certificate"),
        (cert_file, junk, f"{junk} is not a PEM private key"),
        (key_file, cert_file, f"{key_file} is a private key, where the certificate should be"),
    ):
        with pytest.raises(StartError) as caught:
            tls_context(cert, key)
        assert str(caught.value).startswith(problem)
        assert "\n" not in str(caught.value)


def test_stop_lets_a_call_in_flight_finish() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with node(on_call=calls.append) as n:
            port = n.port
            async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
                pending = asyncio.ensure_future(channel.unary_unary("/t/Slow")(b"x"))
                await wait_until_async(lambda: calls)
                stopping = asyncio.ensure_future(n.listener.stop(TIMEOUT_S))
                await asyncio.sleep(0.1)
                assert not stopping.done()
                with pytest.raises(OSError, match="refused"):
                    await asyncio.open_connection("127.0.0.1", port)
                calls[0].send_message(b"y")
                calls[0].finish()
                assert await pending == b"y"
                await asyncio.wait_for(stopping, TIMEOUT_S)

    uvloop.run(scenario())


def test_stop_aborts_calls_that_do_not_finish_in_time() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with (
            node(on_call=calls.append) as n,
            grpc.aio.insecure_channel(f"127.0.0.1:{n.port}") as channel,
        ):
            pending = asyncio.ensure_future(channel.unary_unary("/t/Slow")(b"x"))
            await wait_until_async(lambda: calls)
            start = time.monotonic()
            await n.listener.stop(0.3)
            assert time.monotonic() - start > 0.25
            assert calls[0].cancelled
            with pytest.raises(grpc.aio.AioRpcError):
                await pending

    uvloop.run(scenario())


def test_stop_sends_connection_close_to_http1_clients() -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            assert b"connection: close" not in (await reader.readuntil(b"h1:")).lower()
            stopping = asyncio.ensure_future(n.listener.stop(10))
            await asyncio.sleep(0.99 * DRAIN_TIMEOUT_S)
            start = clock.monotonic()
            writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            response = await reader.read()
            assert response.startswith(b"HTTP/1.1 200 OK\r\n")
            assert b"connection: close\r\n" in response.lower()
            writer.close()
            await stopping
            assert clock.monotonic() == start

    run_on_virtual_time(scenario())


def test_stop_soon_closes_idle_http1_and_undecided_connections() -> None:
    async def scenario() -> None:
        async with node() as n:
            kept, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            assert await kept.readuntil(b"h1:")
            silent, _ = await asyncio.open_connection("127.0.0.1", n.port)
            await wait_until_async(lambda: n.listener.connection_count >= 2)
            start = clock.monotonic()
            stopping = asyncio.ensure_future(n.listener.stop(10))
            assert await silent.read() == b""
            assert await kept.read() == b""
            writer.close()
            await stopping
            assert clock.monotonic() - start == pytest.approx(DRAIN_TIMEOUT_S)

    run_on_virtual_time(scenario())


def test_stop_lets_a_busy_http1_connection_finish() -> None:
    async def scenario() -> None:
        calls: list[Call] = []
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: calls.append)
        reader, writer = await asyncio.open_connection(*listener.addresses[0])
        writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await wait_until_async(lambda: calls)
        stopping = asyncio.ensure_future(listener.stop(10))
        await asyncio.sleep(9.9)
        assert not stopping.done()
        calls[0].respond(200, [], b"done")
        assert (await reader.read()).endswith(b"\r\n\r\ndone")
        await asyncio.wait_for(stopping, TIMEOUT_S)
        writer.close()

    run_on_virtual_time(scenario())


def test_rest_handler_exception_returns_500(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario() -> None:
        def broken(call: Call) -> None:
            raise RuntimeError("a fault")

        listener = await listen("127.0.0.1", 0, None, None, lambda peer: broken)
        reader, writer = await asyncio.open_connection(*listener.addresses[0])
        writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        assert (await reader.readline()) == b"HTTP/1.1 500 Internal Server Error\r\n"
        writer.close()
        await listener.stop(1)

    uvloop.run(scenario())
    assert [record.name for record in caplog.records] == ["server"]


class UnresponsiveClient:
    """A client that sends its preface and requests, and never acknowledges anything."""

    def __init__(self, port: int) -> None:
        self.client = ngh2.Connection(ngh2.Role.CLIENT)
        self.client.initiate_connection()
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_S)

    def ask(self, path: bytes = b"/t/Call") -> None:
        self.client.send_request(
            [
                (b":method", b"POST"),
                (b":scheme", b"http"),
                (b":authority", b"localhost"),
                (b":path", path),
                (b"content-type", b"application/grpc"),
            ],
            end_stream=True,
        )

    def send(self) -> None:
        self.socket.sendall(self.client.data_to_send())


def test_peer_that_ignores_ping_does_not_block_stop() -> None:
    async def scenario() -> None:
        async with node() as n:
            unresponsive = UnresponsiveClient(n.port)
            unresponsive.send()
            await wait_until_async(lambda: n.listener.connection_count >= 1)
            start = clock.monotonic()
            await n.listener.stop(30)
            assert clock.monotonic() - start == pytest.approx(
                DRAIN_TIMEOUT_S + listener_module.close_notify_s
            )
            unresponsive.socket.close()

    run_on_virtual_time(scenario())


def test_call_of_peer_that_ignores_ping_still_finishes() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with node(on_call=calls.append) as n:
            unresponsive = UnresponsiveClient(n.port)
            unresponsive.ask()
            unresponsive.send()
            await wait_until_async(lambda: calls)
            stopping = asyncio.ensure_future(n.listener.stop(30))
            await asyncio.sleep(29.9)
            assert not stopping.done()
            calls[0].send_message(b"the answer")
            calls[0].finish()
            await asyncio.wait_for(stopping, TIMEOUT_S)
            assert not calls[0].cancelled
            assert b"the answer" in b"".join(iter(lambda: unresponsive.socket.recv(1 << 16), b""))
            unresponsive.socket.close()

    run_on_virtual_time(scenario())


def test_stop_cuts_off_a_call_at_the_end_of_the_grace_period() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with node(on_call=calls.append) as n:
            unresponsive = UnresponsiveClient(n.port)
            unresponsive.ask()
            unresponsive.send()
            await wait_until_async(lambda: calls)
            start = clock.monotonic()
            await n.listener.stop(30)
            assert clock.monotonic() - start == pytest.approx(30)
            assert calls[0].cancelled
            unresponsive.socket.close()

    run_on_virtual_time(scenario())


@pytest.mark.long
def test_stop_lets_a_stream_in_flight_finish() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with (
            node(on_call=calls.append) as n,
            grpc.aio.insecure_channel(f"127.0.0.1:{n.port}") as channel,
        ):
            stream = channel.unary_stream("/t/Stream")(b"x")
            await wait_until_async(lambda: calls)
            calls[0].send_message(b"0")
            assert await stream.read() == b"0"
            stopping = asyncio.ensure_future(n.listener.stop(TIMEOUT_S))
            for number in range(1, 20):
                await asyncio.sleep(0.1)
                calls[0].send_message(b"%d" % number)
                assert await stream.read() == b"%d" % number
            assert not stopping.done()
            calls[0].finish()
            assert await stream.read() == grpc.aio.EOF
            await asyncio.wait_for(stopping, TIMEOUT_S)

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.long
def test_old_connection_is_drained_and_its_calls_finish() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: calls.append, lambda: 0.3)
        port = listener.addresses[0][1]
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
            responses = []
            # Repeat until a call arrives on a new connection, while the first one stays open.
            while listener.connection_count < 2:
                responses.append(channel.unary_unary(f"/t/{len(responses)}")(b"x"))
                await wait_until_async(lambda: len(calls) >= len(responses))
                await asyncio.sleep(0.5)
            for call in calls:
                call.send_message(call.path)
                call.finish()
            assert await asyncio.gather(*responses) == [b"/t/%d" % n for n in range(len(responses))]
            await wait_until_async(lambda: not listener.connection_count)
        await listener.stop(1)

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.parametrize(("pause_s", "call_count"), [(9.9, 1), (10.1, 0)])
def test_old_connection_accepts_calls_of_a_paused_peer(pause_s: float, call_count: int) -> None:
    async def scenario() -> None:
        calls: list[Call] = []
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: calls.append, lambda: 30)
        paused = UnresponsiveClient(listener.addresses[0][1])
        paused.send()
        await asyncio.sleep(30 + pause_s)
        paused.ask()
        paused.send()
        await asyncio.sleep(1)
        assert len(calls) == call_count
        paused.socket.close()
        await listener.stop(1)

    run_on_virtual_time(scenario())


def test_old_connection_waits_for_its_first_bytes() -> None:
    async def scenario() -> None:
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: echo, lambda: 1)
        reader, writer = await asyncio.open_connection(*listener.addresses[0])
        await asyncio.sleep(5.5)
        writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        start = clock.monotonic()
        assert (await reader.read()).startswith(b"HTTP/1.1 200 OK\r\n")
        assert clock.monotonic() - start == pytest.approx(0.5 + DRAIN_TIMEOUT_S)
        writer.close()
        await listener.stop(1)

    run_on_virtual_time(scenario())


@pytest.mark.parametrize("stop_s", [29.5, 30.5])
def test_old_connection_does_not_delay_stop(stop_s: float) -> None:
    async def scenario() -> None:
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: echo, lambda: 30)
        unresponsive = UnresponsiveClient(listener.addresses[0][1])
        unresponsive.send()
        await asyncio.sleep(stop_s)
        start = clock.monotonic()
        await listener.stop(30)
        assert clock.monotonic() - start == pytest.approx(
            DRAIN_TIMEOUT_S + listener_module.close_notify_s
        )
        unresponsive.socket.close()

    run_on_virtual_time(scenario())


def test_old_http1_connection_is_closed_after_its_response() -> None:
    async def scenario() -> None:
        calls: list[Call] = []
        listener = await listen("127.0.0.1", 0, None, None, lambda peer: calls.append, lambda: 30)
        address = listener.addresses[0]
        busy, writer = await asyncio.open_connection(*address)
        writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await wait_until_async(lambda: calls)
        await asyncio.sleep(60)
        assert listener.connection_count == 1
        calls[0].respond(200, [], b"done")
        assert (await busy.read()).endswith(b"\r\n\r\ndone")
        writer.close()
        start = clock.monotonic()
        idle, writer = await asyncio.open_connection(*address)
        writer.write(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await wait_until_async(lambda: len(calls) == 2)
        calls[1].respond(200, [], b"done")
        assert (await idle.read()).endswith(b"\r\n\r\ndone")
        assert clock.monotonic() - start == pytest.approx(30 + DRAIN_TIMEOUT_S)
        writer.close()
        await asyncio.wait_for(listener.stop(10), TIMEOUT_S)

    run_on_virtual_time(scenario())


def test_connection_ages_vary_by_up_to_ten_percent() -> None:
    assert connection_age(0, random.Random(1)) is None
    age = connection_age(100, random.Random(1))
    assert age is not None
    ages = [age() for _ in range(1000)]
    assert 90 <= min(ages) < 91
    assert 109 < max(ages) <= 110


@pytest.mark.parametrize("hello", [b"", b"PRI * HTTP"])
def test_peer_that_sends_nothing_is_disconnected(hello: bytes) -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(hello)
            start = clock.monotonic()
            with contextlib.suppress(ConnectionResetError):
                assert await reader.read() == b""
            assert clock.monotonic() - start == pytest.approx(listener_module.first_bytes_timeout_s)
            writer.close()

    run_on_virtual_time(scenario())


@pytest.mark.long
def test_peer_that_stops_reading_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(listener_module, "keepalive_s", 2)

    async def scenario() -> None:
        async with node() as n:
            _, writer = await asyncio.open_connection("127.0.0.1", n.port, limit=1024)
            request = b"POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 8000000\r\n\r\n"
            await wait_until_async(lambda: n.listener.connection_count)
            start = time.monotonic()  # the kernel measures this timeout
            writer.write(request + bytes(8_000_000))
            await wait_until_async(lambda: not n.listener.connection_count)
            assert time.monotonic() - start > 1.5
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))
