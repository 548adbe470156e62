"""TLS for a link, on memory buffers."""

import socket
import ssl
from collections.abc import Callable
from functools import lru_cache

from regatta_client.address import Address
from regatta_client.openssl_forks import guards
from regatta_client.pem import in_memory
from regatta_client.settings import Settings
from regatta_client.trust import context_trusting, system_roots

RECORD_BYTES = 16 << 10  # the maximum payload of a TLS record


class Tls:
    """The client side of a TLS connection. Its methods raise OSError."""

    def __init__(self, context: ssl.SSLContext, host: str) -> None:
        self._received, self._unsent = ssl.MemoryBIO(), ssl.MemoryBIO()
        name = host.encode("ascii")  # a str would load the IDNA codec
        self._guard = guards.new_lock()
        with self._guard:
            self._tls = context.wrap_bio(self._received, self._unsent, server_hostname=name)

    def shake_hands(self, connected: socket.socket, left_s: Callable[[], float]) -> None:
        """Do the handshake on a blocking socket. Its last message is sent with the first data."""
        while True:
            try:
                with self._guard:
                    self._tls.do_handshake()
                break
            except ssl.SSLWantReadError:
                connected.settimeout(left_s())
                connected.sendall(self._unsent.read(), socket.MSG_NOSIGNAL)
            if not self._received.write(connected.recv(RECORD_BYTES)):
                raise ConnectionResetError
        if self._tls.selected_alpn_protocol() != "h2":
            raise ConnectionError("the server does not support HTTP/2")

    def encrypt(self, data: bytes) -> bytes:
        """Return the TLS records for *data*."""
        with self._guard:
            self._tls.write(data)
        return self._unsent.read()

    def decrypt(self, received: bytes, take: Callable[[bytes], object]) -> None:
        """Pass the plaintext of all complete records to *take*."""
        self._received.write(received)
        try:
            while self._received.pending:
                with self._guard:
                    data = self._tls.read(RECORD_BYTES)
                if not data:
                    raise ConnectionResetError  # close_notify
                take(data)
        except ssl.SSLWantReadError:
            pass


def context_for(settings: Settings, address: Address) -> ssl.SSLContext:
    """Return a context that trusts the same certificates as the gRPC channel. Raises OSError."""
    if settings.insecure:
        with guards.new_lock():
            from regatta_client.insecure import certificate_of  # rarely needed

        ca = certificate_of(address)[0]
    else:
        ca = settings.ca or system_roots()
    if ca is None:
        raise ssl.SSLError("no CA certificates found; only gRPC can use its own")
    with guards.new_lock():
        return make_context(ca, settings.cert, settings.key, checks_name=not settings.insecure)


@lru_cache(maxsize=8)  # loading the system's CA certificates takes up to 100 ms
def make_context(
    ca: bytes, cert: bytes | None, key: bytes | None, *, checks_name: bool
) -> ssl.SSLContext:
    """Return a context for certificates and a key in PEM. Raises OSError."""
    context = context_trusting(ca)
    context.check_hostname = checks_name
    context.set_alpn_protocols(["h2"])
    if cert and key:
        with in_memory([cert.decode(), key.decode()]) as path:
            context.load_cert_chain(path)
    return context
