"""Floods of TLS records that are tiny, or carry no data."""

import ctypes
import ctypes.util
import ssl
from pathlib import Path

import pytest

from regatta.server.net._tls_records import PacedTls
from regatta.server.net.tls import tls_context

Pipe = tuple[ssl.MemoryBIO, ssl.MemoryBIO]


def connect(certificate: tuple[Path, Path]) -> tuple[ssl.SSLObject, PacedTls, Pipe]:
    """Return both ends of a connection, and the buffers that carry bytes to and from the node."""
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = ssl._create_unverified_context().wrap_bio(back, there)
    server = tls_context(*certificate).wrap_bio(there, back, server_side=True)
    assert isinstance(server, PacedTls)
    for end in (client, server, client, server):
        try:
            end.do_handshake()
        except ssl.SSLWantReadError:
            continue
    return client, server, (there, back)


def test_all_data_arrives_however_it_is_split(certificate: tuple[Path, Path]) -> None:
    client, server, (there, _) = connect(certificate)
    said = b"".join(bytes([size % 251]) * size for size in range(1, 400))
    said += bytes(range(256)) * 1000
    for size in range(1, 400):
        client.write(bytes([size % 251]) * size)
    client.write(bytes(range(256)) * 1000)
    wire, received = there.read(), bytearray()
    buffer = memoryview(bytearray(1 << 17))
    for start in range(0, len(wire), 1009):
        there.write(wire[start : start + 1009])
        while server.pending() or there.pending:
            try:
                size = server.read(len(buffer), buffer)
            except ssl.SSLWantReadError:
                break
            assert isinstance(size, int)
            received += buffer[:size]
    assert received == said


def test_tiny_records_do_not_block_the_event_loop(certificate: tuple[Path, Path]) -> None:
    client, server, _ = connect(certificate)
    pauses = []
    server.on_more = lambda: pauses.append(None)
    for _ in range(2000):
        client.write(b"x")
    buffer = memoryview(bytearray(4096))
    total = longest = 0
    while total < 2000:
        size = 0
        try:
            while True:
                size += int(server.read(1, buffer))
        except ssl.SSLWantReadError:
            total, longest = total + size, max(longest, size)
    assert len(pauses) >= 5
    assert longest < 500


@pytest.mark.long
def test_peer_that_only_sends_key_updates_is_disconnected(certificate: tuple[Path, Path]) -> None:
    name = ctypes.util.find_library("ssl")
    if name is None:
        pytest.skip("needs OpenSSL as a library")
    server = tls_context(*certificate)
    wire = KeyChanger(ctypes.CDLL(name))
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    records = server.wrap_bio(there, back, server_side=True)
    for _ in range(3):
        there.write(wire.shake_hands(back.read()))
        try:
            records.do_handshake()
        except ssl.SSLWantReadError:
            continue
    there.write(wire.change_keys(50))
    with pytest.raises(ssl.SSLWantReadError):
        records.read()
    there.write(wire.change_keys(5000))
    with pytest.raises(ssl.SSLError, match="too many records without data"):
        records.read()
    assert records.pending() + there.pending > 4000 * 27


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
