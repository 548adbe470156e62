"""Connections that accept any certificate, for `insecure=True`.

gRPC always verifies certificates. So the node's own certificate is passed to gRPC as trusted, and
one of its names as the expected name. An expired certificate is still rejected.
"""

import encodings.idna  # noqa: F401  # a socket would import it while the program may fork
import socket
import ssl
from contextlib import closing, suppress
from selectors import EVENT_READ, EVENT_WRITE, DefaultSelector
from typing import Any

from regatta_client import clock
from regatta_client.address import Address
from regatta_client.openssl_forks import guards
from regatta_client.trust import context_trusting

handshake_timeout_s = 5.0


def certificate_of(address: Address) -> tuple[bytes | None, list[tuple[str, Any]]]:
    """Return a node's certificate as PEM, and a gRPC option with one of its names.

    If the certificate cannot be fetched, the call itself fails later, with gRPC's error.
    """
    pem, names = "", []
    with suppress(OSError):
        pem = ssl.DER_cert_to_PEM_cert(handshake(address, None)[0])
        names = handshake(address, pem)[1]
    return pem.encode() or None, [("grpc.ssl_target_name_override", name) for name in names[:1]]


def handshake(address: Address, trusted: str | None) -> tuple[bytes, list[str]]:
    """Return the certificate that a node presents, and its names if it is *trusted*.

    Raises OSError.
    """
    guard = guards.new_lock()
    with closing(connected(address)) as plain, DefaultSelector() as selector:
        deadline_s = clock.monotonic() + handshake_timeout_s
        plain.setblocking(False)  # a fork must not wait for the network
        with guard:
            encrypted = context_for(trusted).wrap_socket(plain, do_handshake_on_connect=False)
        with encrypted:
            selector.register(encrypted, EVENT_READ)
            while True:
                try:
                    with guard:
                        return certificate_and_names(encrypted)
                except ssl.SSLWantReadError:
                    selector.modify(encrypted, EVENT_READ)
                except ssl.SSLWantWriteError:
                    selector.modify(encrypted, EVENT_WRITE)
                if (left_s := deadline_s - clock.monotonic()) <= 0 or not selector.select(left_s):
                    raise TimeoutError("timed out")


def context_for(trusted: str | None) -> ssl.SSLContext:
    """Return a context that accepts one certificate under any name, or all certificates."""
    if trusted is None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    else:
        context = context_trusting(trusted.encode())
        context.check_hostname = False
    return context


def certificate_and_names(encrypted: ssl.SSLSocket) -> tuple[bytes, list[str]]:
    """Continue a handshake, and return its result. Raises OSError, also if it has to wait."""
    encrypted.do_handshake()
    found = encrypted.getpeercert() or {}
    names = [str(entry[1]) for entry in found.get("subjectAltName", ())]
    return encrypted.getpeercert(binary_form=True) or b"", names


def connected(address: Address) -> socket.socket:
    """Return a connection to a node. Raises OSError."""
    if not address.is_socket:
        return socket.create_connection((address.host, int(address.port)), handshake_timeout_s)
    made = socket.socket(socket.AF_UNIX)
    try:
        made.settimeout(handshake_timeout_s)
        made.connect(address.target.removeprefix("unix:"))
    except OSError:
        made.close()
        raise
    return made
