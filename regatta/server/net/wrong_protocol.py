"""Responds to clients that use plain HTTP on a TLS port, or TLS on a plaintext port."""

import asyncio
import logging
import socket
import ssl
import time
from contextlib import suppress

from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name
from regatta.server.net.tls import reason_of

lines_max, interval_s = 10, 10.0  # for log lines that clients can cause
close_s = 2.0  # for a peer to close the connection
READ_BYTES = 64 * 1024
READS_MAX = 64  # reads of data that the peer sends meanwhile

USE_HTTPS = "This port serves HTTPS: the address must begin with https://"
USE_HTTP = "This port serves plain HTTP: the address must begin with http://"


def http_response(text: str) -> bytes:
    """Return the response to a request that is not parsed."""
    body = f"{text}\n".encode()
    head = (
        "HTTP/1.1 400 Bad Request\r\nServer: regatta\r\nConnection: close\r\n"
        f"Date: {time.strftime('%a, %d %b %Y %H:%M:%S GMT', time.gmtime())}\r\n"
        f"Content-Type: text/plain; charset=utf-8\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    return head.encode() + body


class WrongProtocol:
    """Responds to clients with the wrong protocol, and logs them, for one port."""

    def __init__(self) -> None:
        self._log = PacedLog(logging.getLogger("regatta.server"), lines_max, interval_s)

    @property
    def use_http_response(self) -> bytes:
        """The response for TLS clients. Their "wrong version number" is easy to search for."""
        return http_response(USE_HTTP)

    async def respond_to_http(self, accepted: socket.socket, peer: str) -> bool:
        """Ask a peer that sends plain HTTP to use TLS; return False if it does not send HTTP.

        Called once the peer has sent something.
        """
        if not accepted.recv(1, socket.MSG_PEEK).isalpha():  # TLS begins with the byte 22
            return False
        self._log.debug("%s sent plain HTTP to an HTTPS port", client_name(peer))
        await send_and_close(accepted, http_response(USE_HTTPS))
        return True

    def log_tls(self, peer: str) -> None:
        """Log a peer that attempts TLS on a plaintext port."""
        self._log.debug("%s attempted TLS on a plain HTTP port", client_name(peer))

    def log_malformed(self, peer: str, fault: str) -> None:
        """Log a peer whose HTTP/1.1 request was rejected."""
        self._log.debug("malformed request from %s: %s", client_name(peer), fault)

    def log_failure(self, error: OSError, peer: str) -> None:
        """Log a failed handshake, unless the peer simply disconnected."""
        if isinstance(error, ssl.SSLError):
            self._log.debug("TLS handshake with %s failed: %s", client_name(peer), reason_of(error))


async def send_and_close(accepted: socket.socket, data: bytes) -> None:
    """Send *data*, close our side, and wait for the peer to close its own."""
    with suppress(OSError):  # such as TimeoutError
        accepted.send(data)
        accepted.shutdown(socket.SHUT_WR)
        async with asyncio.timeout(close_s):
            await discard_input(accepted)


async def discard_input(accepted: socket.socket) -> None:
    """Read until the peer closes: closing earlier could lose the response by a reset."""
    loop = asyncio.get_running_loop()
    for _ in range(READS_MAX):
        if not await loop.sock_recv(accepted, READ_BYTES):
            return
