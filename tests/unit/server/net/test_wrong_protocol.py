"""Plain HTTP on a TLS port, and TLS on a plain one."""

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import pytest

from regatta.server.net import tls_context, wrong_protocol
from regatta.server.net.wrong_protocol import lines_max
from testing.waiting import wait_until_async
from tests.unit.server.net.nodes import node, run_without_timeouts

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
GET = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
POST = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n" + bytes(1_000_000)


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    run_without_timeouts(scenario())


@pytest.mark.parametrize("request_bytes", [GET, POST, PREFACE])
def test_plain_http_on_tls_port_gets_hint_to_use_https(
    certificate: tuple[Path, Path], request_bytes: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "regatta.server")

    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            own_port = writer.get_extra_info("sockname")[1]
            writer.write(request_bytes)
            response = await reader.read()
            assert response.startswith(b"HTTP/1.1 400 Bad Request\r\n")
            assert response.endswith(
                b"This port serves HTTPS: the address must begin with https://\n"
            )
            writer.close()
            await wait_until_async(lambda: not n.listener.slots.count)
            assert f"127.0.0.1:{own_port} sent plain HTTP to an HTTPS port" in caplog.text

    run(scenario)


def test_tls_on_plain_port_fails_and_is_logged(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    caplog.set_level(logging.DEBUG, "regatta.server")
    monkeypatch.setattr(wrong_protocol, "interval_s", 600.0)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)

    async def scenario() -> None:
        async with node() as n:
            for _ in range(lines_max + 5):
                # A well-known error, which users can search for.
                with pytest.raises(ssl.SSLError, match=r"(?i)wrong.version.number"):
                    await asyncio.open_connection("127.0.0.1", n.port, ssl=context)

    run(scenario)
    assert len(caplog.messages) == lines_max  # rate-limited, since any client can cause them
    assert "attempted TLS on a plain HTTP port" in caplog.messages[0]


def refuse_certificate(port: int) -> None:
    """Connect and reject the certificate, sending an alert with the reason as most clients do."""
    with (
        socket.create_connection(("127.0.0.1", port)) as plain,
        pytest.raises(ssl.SSLCertVerificationError),
    ):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(plain, server_hostname="localhost")


def test_client_that_distrusts_certificate_is_logged(
    certificate: tuple[Path, Path], caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "regatta.server")

    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            await asyncio.to_thread(refuse_certificate, n.port)
            await wait_until_async(lambda: not n.listener.slots.count)

    run(scenario)
    assert "TLS handshake with 127.0.0.1:" in caplog.text
