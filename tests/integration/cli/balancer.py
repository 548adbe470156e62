"""A TCP load balancer that passes each new connection to the next node."""

import socket
import socketserver
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import cycle


def pass_on(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


@contextmanager
def round_robin(ports: Sequence[int]) -> Iterator[int]:
    """Balance connections across local *ports*, starting with the first. Yield the own port."""
    turns = cycle(ports)

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", next(turns))) as node:
                responses = threading.Thread(target=pass_on, args=(node, self.request))
                responses.start()
                pass_on(self.request, node)
                responses.join()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
