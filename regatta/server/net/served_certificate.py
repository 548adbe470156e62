"""Determines the validity period of a port's certificate, using an in-memory handshake.

The file may already hold a newer certificate than the port serves. Parsing the file with
`cryptography` would also cost each node 10 MB and 75 ms.
"""

import ssl
from contextlib import suppress
from typing import NamedTuple

ROUNDS = 4  # of messages; no handshake needs more
NO_CHECK_TIME = 0x200000  # OpenSSL's X509_V_FLAG_NO_CHECK_TIME


class Validity(NamedTuple):
    """The period of validity, in Unix time."""

    begin_s: float
    end_s: float


def validity(server: ssl.SSLContext) -> Validity:
    """Return the validity of the certificate that *server* sends. Raises ssl.SSLError."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = False
    client.verify_mode = ssl.CERT_NONE
    client_side, _ = shake_hands(client, server)
    # ssl only returns the fields of trusted certificates.
    client.load_verify_locations(cadata=client_side.getpeercert(binary_form=True) or b"")
    client.verify_mode = ssl.CERT_REQUIRED
    client.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN | NO_CHECK_TIME
    client_side, _ = shake_hands(client, server)
    found = client_side.getpeercert() or {}
    begin, end = (ssl.cert_time_to_seconds(str(found[key])) for key in ("notBefore", "notAfter"))
    return Validity(begin, end)


def shake_hands(
    client: ssl.SSLContext, server: ssl.SSLContext
) -> tuple[ssl.SSLObject, ssl.SSLObject]:
    """Do a handshake in memory until the client has accepted the server; return both sides.

    After that, the server's do_handshake() raises an error if it does not accept the client. Raises
    ssl.SSLError.
    """
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    client_side = client.wrap_bio(to_client, to_server)
    server_side = server.wrap_bio(to_server, to_client, server_side=True)
    for _ in range(ROUNDS):
        try:
            client_side.do_handshake()
            break
        except ssl.SSLWantReadError:
            with suppress(ssl.SSLWantReadError):
                server_side.do_handshake()
    return client_side, server_side
