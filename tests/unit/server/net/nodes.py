"""Certificates, and a listener whose calls and REST requests the test itself handles."""

import asyncio
import datetime
import ssl
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import uvloop
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from regatta.base.http1._session import Http1Call
from regatta.base.http2 import Call, live_streams
from regatta.server.net import Bounds, Hosts, Listener, listen
from regatta.server.net.listener import DEFAULT_BOUNDS
from testing import virtual_time
from testing.waiting import TIMEOUT_S


def write_certificate(folder: Path) -> tuple[Path, Path]:
    """Create a self-signed certificate for localhost; return the certificate and key files."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "localhost")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=30))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    cert_file, key_file = folder / "cert.pem", folder / "key.pem"
    cert_file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    key_file.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )
    return cert_file, key_file


@dataclass
class Node:
    """A listener, and the calls that it has received."""

    listener: Listener
    calls: list[Call] = field(default_factory=list)

    @property
    def port(self) -> int:
        return self.listener.addresses[0][1]


def echo(call: Call) -> None:
    """Echo a call: gRPC messages one by one, a plain body once it is complete."""

    def go_on() -> None:
        if call.is_grpc:
            while (message := call.next_message()) is not None:
                call.send_message(message)
            if call.ended:
                call.finish()
        elif call.ended and not call.cancelled:
            version = b"h1:" if isinstance(call, Http1Call) else b"h2:"
            headers = [
                (b"content-type", b"text/plain"),
                (b"x-path", call.method + b" " + call.path),
            ]
            call.respond(200, headers, version + call.take_body())

    call.listener = go_on
    go_on()


@asynccontextmanager
async def node(
    tls: ssl.SSLContext | None = None,
    host: str = "127.0.0.1",
    on_call: Callable[[Call], None] = echo,
    hosts: Hosts | None = None,
    bounds: Bounds = DEFAULT_BOUNDS,
) -> AsyncIterator[Node]:
    before = live_streams()
    listener = await listen(host, 0, tls, None, lambda peer: on_call, hosts=hosts, bounds=bounds)
    try:
        yield Node(listener)
    finally:
        await listener.stop(0.5)
    assert listener.connection_count == 0
    assert live_streams() == before


def run_on_virtual_time(scenario: Coroutine[Any, Any, None]) -> None:
    """Run a scenario whose clients are on the same event loop or in its executor."""
    virtual_time.run(asyncio.wait_for(scenario, TIMEOUT_S))


class PatientLoop(uvloop.Loop):
    """A uvloop on which timers of a second or more fire only if the test hangs."""

    def call_later(self, delay: float, *args: Any, **options: Any) -> asyncio.TimerHandle:
        return super().call_later(delay if delay < 1 else max(delay, TIMEOUT_S), *args, **options)


def run_without_timeouts(scenario: Coroutine[Any, Any, None]) -> None:
    """Run a scenario on uvloop in real time, without the server's timeouts."""
    uvloop.run(asyncio.wait_for(scenario, TIMEOUT_S), loop_factory=PatientLoop)
