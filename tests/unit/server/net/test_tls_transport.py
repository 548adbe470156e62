"""The TLS transport without sockets: fragments, floods of records, flow control, and closing."""

import asyncio
import ctypes
import ctypes.util
import random
import ssl
import weakref
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from regatta.server.net._tls_transport import TlsTransport
from regatta.server.net.tls import tls_context

Files = tuple[Path, Path]


class Plain:
    """The transport below, and the loop: a test decides when callbacks and timers run."""

    def __init__(self) -> None:
        self.sent = ssl.MemoryBIO()
        self.write = self.sent.write
        self.soon: list[Callable[[], None]] = []
        self.call_soon = self.soon.append
        self.timers: list[tuple[float, Callable[[], None]]] = []
        self.is_paused, self.ends = False, []

    def create_future(self) -> asyncio.Future:
        return asyncio.Future(loop=SimpleNamespace(get_debug=bool))

    def call_later(self, delay_s: float, callback: Callable[[], None]) -> SimpleNamespace:
        self.timers.append((delay_s, callback))
        return SimpleNamespace(cancel=self.timers.clear)

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False

    def get_write_buffer_size(self) -> int:
        return 0

    def is_closing(self) -> bool:
        return False

    def write_eof(self) -> None:
        self.ends.append("eof")

    def close(self) -> None:
        self.ends.append("close")

    def abort(self) -> None:
        self.ends.append("abort")


class Unbuffered(asyncio.Protocol):
    """Records the data of each call."""

    def __init__(self) -> None:
        self.parts: list[bytes] = []
        self.data_received = self.parts.append
        self.ends = []

    def eof_received(self) -> None:
        self.ends.append("eof")

    def connection_lost(self, exc: Exception | None) -> None:
        self.ends.append(exc)


class Buffered(Unbuffered):
    view = memoryview(bytearray(128 * 1024))

    def get_buffer(self, sizehint: int) -> memoryview:
        return self.view

    def buffer_updated(self, nbytes: int) -> None:
        self.parts.append(bytes(self.view[:nbytes]))


class Link:
    """A transport with a client."""

    def __init__(self, certificate: Files, kind: type = Buffered, version: str = "TLSv1_3") -> None:
        self.plain, self.protocol, self.wire = Plain(), kind(), ssl.MemoryBIO()
        self.tls = TlsTransport(self.plain, tls_context(*certificate), lambda: self.protocol)
        self.tls.connection_made(self.plain)
        context = ssl._create_unverified_context()
        context.maximum_version = ssl.TLSVersion[version]
        self.client = context.wrap_bio(self.plain.sent, self.wire)

    def shake_hands(self) -> "Link":
        """Complete the client's handshake. With TLS 1.3, its last records are not delivered yet."""
        while True:
            with suppress(ssl.SSLWantReadError):
                self.client.do_handshake()
                return self
            self.deliver(self.wire.read())

    def send(self, data: bytes) -> None:
        while data:
            data = data[self.client.write(data) :]

    def deliver(self, data: bytes, size: Callable[[], int] = lambda: 1 << 20) -> bytes:
        """Pass bytes as the event loop does; return those left while reading stays paused."""
        while self.plain.soon or (data and not self.plain.is_paused):
            if self.plain.soon:
                self.plain.soon.pop(0)()
                continue
            buffer = self.tls.get_buffer(-1)
            part = data[: min(size(), len(buffer))]
            buffer[: len(part)], data = part, data[len(part) :]
            self.tls.buffer_updated(len(part))
        return data


@pytest.mark.parametrize("kind", [Buffered, Unbuffered])
@pytest.mark.parametrize("version", ["TLSv1_2", "TLSv1_3"])
@pytest.mark.parametrize("sizes", [(1, 2, 3, 4, 5, 6, 1009), (1, 16_000, 1 << 20), (1 << 20,)])
@pytest.mark.quick_cases(2)
def test_all_data_arrives_however_it_is_split(
    certificate: Files, kind: type, version: str, sizes: tuple[int, ...]
) -> None:
    link, chance = Link(certificate, kind, version).shake_hands(), random.Random(0)
    parts = [chance.randbytes(size) for size in (*range(1, 400), 300_000, 1, 16_384, 200_000)]
    for part in parts:
        link.send(part)
    assert not link.deliver(link.wire.read(), lambda: chance.choice(sizes))
    assert link.tls.opened.result() is None
    assert b"".join(link.protocol.parts) == b"".join(parts)
    link.tls.writelines(parts)
    received = bytearray()
    while link.plain.sent.pending:
        received += link.client.read(1 << 16)
    assert received == b"".join(parts)


def test_tiny_records_do_not_block_the_event_loop(certificate: Files) -> None:
    link = Link(certificate).shake_hands()
    for _ in range(2000):
        link.send(b"x")
    link.deliver(link.wire.read())
    assert sum(map(len, link.protocol.parts)) == 2000
    assert max(map(len, link.protocol.parts)) < 300


def test_paused_protocol_gets_no_data_until_it_resumes(certificate: Files) -> None:
    link = Link(certificate).shake_hands()
    link.deliver(link.wire.read())
    link.protocol.parts = parts = Pausing(link.tls)
    for _ in range(10_000):
        link.send(b"x")
    left, count = link.wire.read(), 0
    while sum(map(len, parts)) < 10_000:
        left, count = link.deliver(left), count + 1
        assert len(parts) == count
        assert link.plain.is_paused
        link.tls.resume_reading()


class Pausing(list):
    """Pauses a transport whenever data is added."""

    def __init__(self, tls: TlsTransport) -> None:
        self._tls = tls

    def append(self, part: bytes) -> None:
        super().append(part)
        self._tls.pause_reading()


def test_data_before_close_notify_is_delivered(certificate: Files) -> None:
    link = Link(certificate).shake_hands()
    link.send(b"last")
    with pytest.raises(ssl.SSLWantReadError):
        link.client.unwrap()
    link.deliver(link.wire.read() + b"ignored")
    assert (link.protocol.parts, link.protocol.ends) == ([b"last"], ["eof"])
    assert link.plain.ends == ["close"]
    link.client.unwrap()


class Responding(Buffered):
    """Continues to write after the end of the input."""

    def eof_received(self) -> bool:
        super().eof_received()
        return True


def notify_close(link: Link) -> bytes:
    """Return the client's undelivered records, with a close_notify at their end."""
    with suppress(ssl.SSLWantReadError):
        link.client.unwrap()
    return link.wire.read()


@pytest.mark.parametrize(
    ("version", "ends"),
    [("TLSv1_3", "notify"), ("TLSv1_3", "notify fin"), ("TLSv1_3", "fin"), ("TLSv1_2", "fin")],
)
def test_protocol_writes_after_half_close(certificate: Files, version: str, ends: str) -> None:
    link = Link(certificate, Responding, version).shake_hands()
    link.send(b"request")
    link.deliver(notify_close(link) + b"ignored" if "notify" in ends else link.wire.read())
    if "fin" in ends:
        assert link.tls.eof_received()
    link.tls.pause_reading()
    link.tls.resume_reading()
    assert (link.protocol.parts, link.protocol.ends) == ([b"request"], ["eof"])
    assert (link.plain.ends, link.plain.is_paused) == ([], True)
    link.tls.write(b"response")
    link.tls.close()
    assert link.client.read() == b"response"
    link.client.unwrap()
    assert link.plain.ends == ["close"]


def test_close_notify_of_tls_1_2_ends_both_directions(certificate: Files) -> None:
    link = Link(certificate, Responding, "TLSv1_2").shake_hands()
    link.deliver(notify_close(link))
    link.client.unwrap()
    assert (link.plain.ends, link.tls.is_closing()) == (["close"], True)


def test_paused_protocol_learns_of_half_close_once_it_resumes(certificate: Files) -> None:
    link = Link(certificate, Responding).shake_hands()
    link.protocol.parts = Pausing(link.tls)
    link.send(b"request")
    link.deliver(notify_close(link))
    assert (link.protocol.parts, link.protocol.ends) == ([b"request"], [])
    link.tls.resume_reading()
    link.deliver(b"")
    assert link.protocol.ends == ["eof"]


def test_close_sends_all_data_and_waits_a_limited_time(certificate: Files) -> None:
    link = Link(certificate).shake_hands()
    link.deliver(link.wire.read())
    link.tls.pause_reading()
    link.tls.write(b"last")
    link.tls.close()
    link.tls.write(b"too late")
    link.send(b"ignored")
    assert not link.deliver(link.wire.read())
    assert (link.client.read(), link.client.read()) == (b"last", b"")
    assert (link.protocol.parts, link.plain.ends, link.tls.is_closing()) == ([], ["eof"], True)
    ((delay_s, callback),) = link.plain.timers
    callback()
    assert (delay_s, link.plain.ends) == (10, ["eof", "abort"])


def test_corrupt_record_ends_connection_with_its_error(certificate: Files) -> None:
    link = Link(certificate).shake_hands()
    link.send(b"first")
    link.send(b"second")
    wire = link.wire.read()
    link.deliver(wire[:-1] + bytes([wire[-1] ^ 1]))
    link.tls.connection_lost(None)
    assert (link.protocol.parts, link.plain.ends) == ([b"first"], ["abort"])
    assert [type(end) for end in link.protocol.ends] == [ssl.SSLError]


def test_failed_handshake_sends_alert_and_creates_no_protocol(certificate: Files) -> None:
    link = Link(certificate)
    link.deliver(b"\x16\x03\x01\x00\x05\x01\x00\x00\x01x")
    assert (link.plain.sent.read()[0], link.plain.ends) == (21, ["eof"])
    state = weakref.ref(link.tls.get_extra_info("ssl_object"))
    link.tls.connection_lost(None)
    assert isinstance(link.tls.opened.result(), ssl.SSLError)
    assert state() is None
    assert link.protocol.ends == []


@pytest.mark.long
def test_peer_that_only_sends_key_updates_is_disconnected(certificate: Files) -> None:
    name = ctypes.util.find_library("ssl")
    if name is None:
        pytest.skip("needs OpenSSL as a library")
    link, client = Link(certificate), KeyChanger(ctypes.CDLL(name))
    for _ in range(3):
        link.deliver(client.shake_hands(link.plain.sent.read()))
    link.deliver(client.change_keys(50))
    assert not link.plain.ends
    link.deliver(client.change_keys(100))
    link.tls.connection_lost(None)
    assert link.plain.ends == ["abort"]
    assert "too many records without data" in str(link.protocol.ends[0])


class KeyChanger:
    """A TLS client that sends key updates, which Python's ssl module cannot do."""

    def __init__(self, lib: ctypes.CDLL) -> None:
        for function in ("TLS_client_method", "SSL_CTX_new", "SSL_new", "BIO_new", "BIO_s_mem"):
            getattr(lib, function).restype = ctypes.c_void_p
        self._lib = lib
        context = ctypes.c_void_p(lib.SSL_CTX_new(ctypes.c_void_p(lib.TLS_client_method())))
        self._tls = ctypes.c_void_p(lib.SSL_new(context))
        memory = ctypes.c_void_p(lib.BIO_s_mem())
        self._in, self._out = (ctypes.c_void_p(lib.BIO_new(memory)) for _ in range(2))
        lib.SSL_set_bio(self._tls, self._in, self._out)

    def shake_hands(self, received: bytes) -> bytes:
        """Continue the handshake, and return the bytes to send next."""
        self._lib.BIO_write(self._in, received, len(received))
        self._lib.SSL_connect(self._tls)
        return self._sent()

    def change_keys(self, times: int) -> bytes:
        """Return the records of *times* key updates."""
        for _ in range(times):
            assert self._lib.SSL_key_update(self._tls, 0) == 1
            assert self._lib.SSL_do_handshake(self._tls) == 1
        return self._sent()

    def _sent(self) -> bytes:
        buffer = ctypes.create_string_buffer(1 << 20)
        size = self._lib.BIO_read(self._out, buffer, len(buffer))
        return buffer.raw[: max(size, 0)]
