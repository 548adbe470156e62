"""The port with real sockets, TLS and clients: curl, grpcio, and bare sockets."""

import asyncio
import contextlib
import gzip
import ssl
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import grpc
import ngh2
import pytest
import uvloop

from regatta.base.http2 import Call
from regatta.base.limits import MIB
from regatta.server.net import tls_context
from testing.prerequisites import needs_curl
from testing.program import output_of
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import Node, node, run_on_virtual_time, run_without_timeouts

Scenario = Callable[[], Coroutine[Any, Any, None]]
preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
settings = b"\0\0\0\4\0\0\0\0\0"
CLOSE_TIMEOUT_S = 2.0  # for a peer to close its side


def run(scenario: Scenario) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


async def curl(*arguments: str) -> bytes:
    return await output_of("curl", "-sk", *arguments)


@needs_curl
@pytest.mark.parametrize("encrypted", [True, False])
def test_curl_speaks_http2_and_http1_on_one_port(
    certificate: tuple[Path, Path], encrypted: bool
) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            url = f"{'https' if encrypted else 'http'}://127.0.0.1:{n.port}/v1/x?y=1"
            http2 = "--http2" if encrypted else "--http2-prior-knowledge"
            shown = ("-w", " %{http_version} %{http_code}", "-d", "hello")
            assert await curl(url, *shown, http2) == b"h2:hello 2 200"
            assert await curl(url, *shown, "--http1.1") == b"h1:hello 1.1 200"
            headers = await curl(url, "--http1.1", "-D", "-", "-o", "/dev/null")
            assert b"X-Path: GET /v1/x?y=1\r\n" in headers
            assert b"Server: regatta\r\n" in headers

    run(scenario)


@needs_curl
@pytest.mark.parametrize("version", ["--http2", "--http1.1"])
@pytest.mark.parametrize(
    ("size", "status"), [(8 * MIB, b"200"), (8 * MIB + 1, b"413"), (20 * MIB, b"413")]
)
@pytest.mark.quick_cases(1)
def test_body_is_limited_to_8_mib(
    certificate: tuple[Path, Path], tmp_path: Path, version: str, size: int, status: bytes
) -> None:
    async def scenario() -> None:
        body = tmp_path / "body"
        body.write_bytes(bytes(size))
        async with node(tls_context(*certificate)) as n:
            for more in ([], ["-H", "transfer-encoding: chunked"]):
                output = await curl(
                    f"https://127.0.0.1:{n.port}/",
                    *(version, "--data-binary", f"@{body}", "-o", "/dev/null"),
                    *("-w", "%{http_code}", "-H", "expect:"),
                    *(more if version == "--http1.1" else []),
                )
                assert output == status

    run(scenario)


async def dial(n: Node, certificate: tuple[Path, Path]) -> grpc.aio.Channel:
    credentials = grpc.ssl_channel_credentials(certificate[0].read_bytes())
    options = [
        ("grpc.ssl_target_name_override", "localhost"),
        ("grpc.max_receive_message_length", -1),
        ("grpc.http2.bdp_probe", 0),  # or the client's window grows by an amount that varies
    ]
    return grpc.aio.secure_channel(f"127.0.0.1:{n.port}", credentials, options)


def test_grpc_client_makes_calls_of_all_four_kinds(certificate: tuple[Path, Path]) -> None:
    async def scenario() -> None:
        async def requests() -> Any:
            for message in (b"a", b"b" * MIB, b"c"):
                yield message

        async with node(tls_context(*certificate)) as n, await dial(n, certificate) as channel:
            expected = [b"a", b"b" * MIB, b"c"]
            assert await channel.unary_unary("/t/Unary")(b"x" * (4 * MIB)) == b"x" * (4 * MIB)
            assert [m async for m in channel.unary_stream("/t/Stream")(b"one")] == [b"one"]
            assert [m async for m in channel.stream_stream("/t/Both")(requests())] == expected
            responses = await asyncio.gather(
                *(channel.unary_unary("/t/U")(b"%d" % i) for i in range(500))
            )
            assert responses == [b"%d" % i for i in range(500)]

    run(scenario)


def test_grpc_client_sees_status_text_and_trailers(certificate: tuple[Path, Path]) -> None:
    def respond(call: Call) -> None:
        call.finish(5, "100 % fehlt: ä", [(b"x-more", b"yes")])

    async def scenario() -> None:
        async with (
            node(tls_context(*certificate), on_call=respond) as n,
            await dial(n, certificate) as channel,
        ):
            with pytest.raises(grpc.aio.AioRpcError) as caught:
                await channel.unary_unary("/t/Unary")(b"x")
            assert caught.value.code() == grpc.StatusCode.NOT_FOUND
            assert caught.value.details() == "100 % fehlt: ä"
            assert ("x-more", "yes") in tuple(caught.value.trailing_metadata())

    run(scenario)


def test_oversized_grpc_request_gets_resource_exhausted(certificate: tuple[Path, Path]) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n, await dial(n, certificate) as channel:
            for _ in range(20):
                with pytest.raises(grpc.aio.AioRpcError) as caught:
                    await channel.unary_unary("/t/Unary")(bytes(5 * MIB))
                assert caught.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
                assert "(5242880 vs. 4194304)" in (caught.value.details() or "")

    run(scenario)


def test_cancelled_grpc_calls_leak_nothing(certificate: tuple[Path, Path]) -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with (
            node(tls_context(*certificate), on_call=calls.append) as n,
            await dial(n, certificate) as channel,
        ):
            waiting = [asyncio.ensure_future(channel.unary_unary("/t/U")(b"x")) for _ in range(50)]
            await wait_until_async(lambda: len(calls) == 50)
            for call in waiting[:25]:
                call.cancel()
            await wait_until_async(lambda: sum(call.cancelled for call in calls) == 25)
            for call in calls:
                call.send_message(b"y")
                call.finish()
            responses = await asyncio.gather(*waiting, return_exceptions=True)
            assert responses[25:] == [b"y"] * 25

    run(scenario)


@pytest.mark.long
def test_stalled_stream_reader_costs_limited_memory(
    certificate: tuple[Path, Path],
) -> None:
    chunk, chunks_sent = bytes(64 * 1024), 0

    def produce(call: Call) -> None:
        def go_on() -> None:
            nonlocal chunks_sent
            while call.writable and not call.cancelled:
                call.send_message(chunk)
                chunks_sent += 1

        call.listener = go_on
        go_on()

    async def scenario() -> None:
        async with (
            node(tls_context(*certificate), on_call=produce) as n,
            await dial(n, certificate) as channel,
        ):
            stream = channel.unary_stream("/t/Endless")(b"go")
            assert len(await stream.read()) == len(chunk)
            before = 0
            while chunks_sent != before:  # the assertion fails if the producer never stalls
                before = chunks_sent
                await asyncio.sleep(0.25)
                assert chunks_sent * len(chunk) < 32 * MIB
            for _ in range(1000):
                assert len(await stream.read()) == len(chunk)
            assert chunks_sent > 1000
            stream.cancel()

    run(scenario)


def test_compressed_http1_body_is_not_decompressed() -> None:
    body = gzip.compress(b"hello")
    head = b"POST / HTTP/1.1\r\nhost: x\r\ncontent-encoding: gzip\r\nconnection: close\r\n"

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(head + b"content-length: %d\r\n\r\n" % len(body) + body)
            assert (await reader.read()).endswith(b"\r\n\r\nh1:" + body)
            writer.close()

    run(scenario)


def test_first_bytes_may_arrive_one_by_one() -> None:
    async def scenario() -> None:
        async with node() as n:
            for hello, response in (
                (preface + settings, b"\0\0"),
                (b"PROPFIND / HTTP/1.1\r\nhost: x\r\n\r\n", b"HTTP/1.1 200 OK"),
                (b"POST / HTTP/1.1\r\nhost: x\r\n\r\n", b"HTTP/1.1 200 OK"),
            ):
                reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
                for byte in hello:
                    writer.write(bytes([byte]))
                    await writer.drain()
                    await asyncio.sleep(0)
                assert (await reader.readexactly(len(response))) == response
                writer.close()

    run(scenario)


@pytest.mark.parametrize("encrypted", [True, False])
@pytest.mark.parametrize(
    "garbage", [b"", b"\0", b"\x16\x03\1", b"\xff" * 5000, b"GET", b"BREW / X\r\n\r\n", preface[:9]]
)
def test_lost_and_malformed_connections_leak_nothing(
    certificate: tuple[Path, Path],
    encrypted: bool,
    garbage: bytes,
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            for _ in range(5):
                _, writer = await asyncio.open_connection("127.0.0.1", n.port)
                writer.write(garbage)
                await writer.drain()
                await asyncio.sleep(0.01)
                writer.transport.abort()
            await wait_until_async(lambda: n.listener.connection_count == 0)

    run(scenario)
    assert [record for record in caplog.records if record.levelname in ("ERROR", "CRITICAL")] == []


def test_peer_disconnect_cancels_its_call(certificate: tuple[Path, Path]) -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        trusting = ssl.create_default_context(cafile=str(certificate[0]))
        trusting.set_alpn_protocols(["h2"])
        client = ngh2.Connection(ngh2.Role.CLIENT)
        client.initiate_connection()
        client.send_request(
            [
                (b":method", b"POST"),
                (b":scheme", b"https"),
                (b":authority", b"localhost"),
                (b":path", b"/t/Stream"),
                (b"content-type", b"application/grpc"),
            ]
        )
        async with node(tls_context(*certificate), on_call=calls.append) as n:
            _, writer = await asyncio.open_connection(
                "127.0.0.1", n.port, ssl=trusting, server_hostname="localhost"
            )
            writer.write(client.data_to_send())
            await wait_until_async(lambda: len(calls) == 1)
            assert n.listener.connection_count == 1
            writer.transport.abort()
            await wait_until_async(lambda: n.listener.connection_count == 0)
            assert calls[0].cancelled

    run(scenario)


def test_old_tls_is_rejected_and_alpn_is_negotiated(certificate: tuple[Path, Path]) -> None:
    assert tls_context(*certificate).minimum_version == ssl.TLSVersion.TLSv1_2

    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            for offered in ("h2", "http/1.1"):
                client = ssl.create_default_context(cafile=str(certificate[0]))
                client.set_alpn_protocols([offered])
                _, writer = await asyncio.open_connection(
                    "127.0.0.1", n.port, ssl=client, server_hostname="localhost"
                )
                chosen = writer.get_extra_info("ssl_object").selected_alpn_protocol()
                assert chosen == offered
                writer.close()

    run(scenario)


def test_without_alpn_protocol_is_detected_from_first_bytes(certificate: tuple[Path, Path]) -> None:
    async def scenario() -> None:
        client = ssl.create_default_context(cafile=str(certificate[0]))
        async with node(tls_context(*certificate)) as n:
            for hello, response in (
                (preface + settings, b"\0\0"),
                (b"GET / HTTP/1.1\r\nhost: x\r\n\r\n", b"HTTP/1.1 200 OK"),
            ):
                reader, writer = await asyncio.open_connection(
                    "127.0.0.1", n.port, ssl=client, server_hostname="localhost"
                )
                writer.write(hello)
                assert (await reader.readexactly(len(response))) == response
                writer.close()

    run(scenario)


@pytest.mark.parametrize(
    ("hello", "response"),
    [
        (b"INVALID CONNECTION PREFACE\r\n\r\n", b""),
        (b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n", b"HTTP/1.1 400 Bad Request\r\n"),
        (b"\r\nGET / HTTP/1.1\r\nHost: x\r\n\r\n", b"HTTP/1.1 200 OK\r\n"),
        (b"x" * 9000, b"HTTP/1.1 400 Bad Request\r\n"),
    ],
)
def test_unknown_protocol_gets_no_response(hello: bytes, response: bytes) -> None:
    async def scenario() -> None:
        async with node() as n:
            for cut in (0, 1, 7, 20):
                reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
                writer.write(hello[:cut])
                await asyncio.sleep(0.01)
                writer.write(hello[cut:])
                assert (await reader.readline()) == response
                writer.close()

    run(scenario)


def test_peer_that_keeps_sending_still_gets_goaway() -> None:
    async def scenario() -> None:
        async with node() as n:
            for _ in range(20):
                reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
                writer.write(preface + settings + b"\0\0\3\4\0\0\0\0\0abc")  # SETTINGS of 3 bytes
                with contextlib.suppress(ConnectionError):
                    for _ in range(20):
                        writer.write(bytes(10_000))
                        await asyncio.sleep(0.001)
                received = await reader.read()
                assert b"\0\0\0\6" in received  # FRAME_SIZE_ERROR
                writer.close()
            await wait_until_async(lambda: n.listener.connection_count == 0)

    run_without_timeouts(scenario())


def test_peer_may_send_a_last_frame_after_its_goaway() -> None:
    goaway = b"\0\0\x08\7\0\0\0\0\0" + bytes(8)
    ping = b"\0\0\x08\6\0\0\0\0\0" + bytes(8)

    async def scenario() -> None:
        async with node() as n:
            for _ in range(20):
                reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
                writer.write(preface + settings + goaway)
                await asyncio.sleep(0.005)
                writer.write(ping)
                await reader.read()  # ends with EOF, not with a reset
                writer.close()

    run_without_timeouts(scenario())


def test_peer_that_does_not_close_its_side_is_disconnected() -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(preface + settings + b"\0\0\3\4\0\0\0\0\0abc")
            await reader.read()
            await asyncio.sleep(CLOSE_TIMEOUT_S - 0.001)
            assert n.listener.connection_count == 1
            await asyncio.sleep(0.002)
            assert n.listener.connection_count == 0
            writer.close()

    run_on_virtual_time(scenario())


def test_peer_that_pings_too_often_is_disconnected() -> None:
    ping = b"\0\0\x08\6\0\0\0\0\0" + bytes(8)

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(preface + settings)
            with contextlib.suppress(ConnectionError):
                for _ in range(10):
                    writer.write(ping)
                    await asyncio.sleep(0.01)
            assert b"\0\0\0\x0btoo_many_pings" in await reader.read()  # ENHANCE_YOUR_CALM
            writer.close()
            await wait_until_async(lambda: n.listener.connection_count == 0)

    run_without_timeouts(scenario())
