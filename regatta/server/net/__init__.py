"""Sockets and TLS: one port for gRPC, REST over HTTP/2 and REST over HTTP/1.1.

The protocol, HTTP/2 or HTTP/1.1, is detected by ALPN, or without it by the first bytes. listen()
opens a port for one process, bind_shares() and serve_sockets() for several. tls_context() loads the
certificate.
"""

from regatta.server.net.acceptor import Acceptor
from regatta.server.net.client_certificates import RequiredNames
from regatta.server.net.listener import Bounds, Listener, bind_shares, listen, serve_sockets
from regatta.server.net.loop import Loop
from regatta.server.net.origin import Hosts
from regatta.server.net.served_certificate import Validity, validity
from regatta.server.net.tls import tls_context
from regatta.server.net.unix_socket import SocketFile

__all__ = [
    "Acceptor",
    "Bounds",
    "Hosts",
    "Listener",
    "Loop",
    "RequiredNames",
    "SocketFile",
    "Validity",
    "bind_shares",
    "listen",
    "serve_sockets",
    "tls_context",
    "validity",
]
