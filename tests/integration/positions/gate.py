"""A TCP proxy that pauses a reader after a given number of bytes.

Unlike the lines of testing/network.py, it buffers almost nothing. So the node that sends a small
table has to pause as well.
"""

import math
import socket
import threading
from contextlib import suppress

from testing.daemon import free_port

BUFFER_BYTES = 16 * 1024


class Gate:
    """Forwards connections to a local port. It counts and holds back only the responses."""

    def __init__(self, target: int) -> None:
        self.port = free_port()
        self.passed_bytes = 0
        self._target = target
        self._limit_bytes = math.inf
        self._changed = threading.Condition()
        self._sockets: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def is_holding(self) -> bool:
        """Whether responses and new connections have to wait."""
        return self.passed_bytes >= self._limit_bytes

    def hold(self, after_bytes: float = 0) -> None:
        """Hold back the responses once *after_bytes* more have passed. Connections stay open."""
        with self._changed:
            self._limit_bytes = self.passed_bytes + after_bytes
            self._changed.notify_all()

    def shut(self) -> None:
        """Break all connections, and make new ones wait."""
        with self._changed:
            self.hold()
            for sock in self._sockets:
                disconnect(sock)

    def open(self) -> None:
        """Resume forwarding, starting with the responses that were held back."""
        self.hold(math.inf)

    def close(self) -> None:
        """Break all connections, and accept no more."""
        disconnect(self._listener)
        self.shut()
        self.open()

    def _accept(self) -> None:
        with self._listener, suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._forward, args=(client,), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        with client, socket.socket() as server:
            self._pass(0, client, server)
            server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
            for one in client, server:
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if not server.connect_ex(("127.0.0.1", self._target)):
                requests = threading.Thread(target=copy, args=(client, server), daemon=True)
                requests.start()
                with suppress(OSError):
                    while data := server.recv(BUFFER_BYTES):
                        self._pass(len(data))
                        client.sendall(data)
                disconnect(client)
                requests.join()
            with self._changed:
                self._sockets -= {client, server}

    def _pass(self, size: int, *new_sockets: socket.socket) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self.is_holding)
            self.passed_bytes += size
            self._sockets.update(new_sockets)


def copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(BUFFER_BYTES):
            target.sendall(data)
    disconnect(target)


def disconnect(connection: socket.socket) -> None:
    """Wake the threads that wait for a socket, which closing it would not do."""
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
