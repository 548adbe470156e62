"""TCP between virtual processes, with latency, partitions and resets."""

import asyncio
import errno
import socket
from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum
from typing import Any, Self

from tests.faults.system.machines import Route
from tests.faults.system.virtual.scheduler import Process, latency_s

LATENCY_S, SYN_RETRY_S = 0.0004, 0.25
LOOPBACK = "127.0.0.1"


class Ending(Enum):
    EOF, CLOSE, RESET = range(3)


class ListeningSocket:
    """A bound socket, and also the server that accepts its connections."""

    family = socket.AF_INET

    def __init__(self, process: Process, port: int) -> None:
        self.process, self._port, self.socket = process, port, self
        self.descriptor_count = 1
        self._make_protocol: Callable[[], asyncio.BaseProtocol] | None = None
        self._backlog: list[End] = []

    def getsockname(self) -> tuple[str, int]:
        return LOOPBACK, self._port

    def dup(self) -> Self:
        self.descriptor_count += 1
        return self

    def serve(self, make_protocol: Callable[[], asyncio.BaseProtocol]) -> Self:
        self._make_protocol = make_protocol
        self.accept()
        return self

    def accept(self, *ends: "End") -> None:
        self._backlog += ends
        while self._backlog and (self._make_protocol or self.descriptor_count <= 0):
            self._backlog.pop(0).open(self._make_protocol)

    def close(self) -> None:
        self._make_protocol = None
        self.descriptor_count -= 1
        self.accept()


class Network:
    """All ports and connections."""

    def __init__(self) -> None:
        self.hosts: dict[int, str] = {}  # by port
        self.blocked: set[Route] = set()
        self.ends: dict[End, None] = {}
        self._sockets: dict[int, ListeningSocket] = {}

    def bind(self, process: Process, port: int) -> ListeningSocket:
        self._sockets[port] = ListeningSocket(process, port)
        return self._sockets[port]

    def is_listening(self, port: int) -> bool:
        found = self._sockets.get(port)
        return found is not None and found.descriptor_count > 0 and not found.process.is_dead

    async def connect(self, process: Process, make_protocol: Any, port: int) -> tuple["End", Any]:
        route = process.host, self.hosts[port]
        await asyncio.sleep(latency_s(2 * LATENCY_S))
        while route in self.blocked or route[::-1] in self.blocked:
            await asyncio.sleep(SYN_RETRY_S)
        if not self.is_listening(port):
            raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused")
        server = self._sockets[port]
        near, far = End(self, process), End(self, server.process)
        near.other, far.other = far, near
        server.process.call_soon(server.accept, far)
        near.open(make_protocol)
        return near, near.protocol

    def block(self, routes: Iterable[Route]) -> None:
        self.blocked = set(routes)
        for end in self.ends:
            end.deliver_later()

    def reset(self, routes: Iterable[Route]) -> None:
        routes = set(routes)
        for end in [end for end in self.ends if {end.route, end.route[::-1]} & routes]:
            end.lose(ConnectionResetError(errno.ECONNRESET, "Connection reset by peer"))


class End(asyncio.Transport):
    """One end of a connection. Its buffers have no limit."""

    def __init__(self, network: Network, process: Process) -> None:
        super().__init__({"peername": (LOOPBACK, 40_000)})
        self._network, self.process = network, process
        self.other: End
        self.protocol: Any = None
        self._incoming: deque[bytes | Ending] = deque()
        self._is_closed = self._is_paused = self._is_scheduled = False
        network.ends[self] = None
        process.at_exit.append(self.abort)

    @property
    def route(self) -> Route:
        """The route of the incoming data."""
        return self.other.process.host, self.process.host

    def open(self, make_protocol: Any) -> None:
        if make_protocol is None or self._is_closed:
            self.abort()
        else:
            self.protocol = make_protocol()
            self.protocol.connection_made(self)
            self.deliver_later()

    def write(self, data: Any) -> None:
        self._send(bytes(data))

    def write_eof(self) -> None:
        self._send(Ending.EOF)

    def close(self) -> None:
        self._send(Ending.CLOSE)
        self.lose(None)

    def abort(self) -> None:
        self._send(Ending.RESET)
        self.lose(None)

    def lose(self, error: OSError | None) -> None:
        if not self._is_closed:
            self._is_closed = True
            del self._network.ends[self]
            if self.protocol is not None:
                self.process.call_soon(self.protocol.connection_lost, error)

    def _send(self, data: bytes | Ending) -> None:
        if data and not self._is_closed:
            self.other._incoming.append(data)
            self.other.deliver_later()

    def deliver_later(self) -> None:
        if self._incoming and not self._is_scheduled and self.route not in self._network.blocked:
            self._is_scheduled = True
            self.process.call_later(latency_s(LATENCY_S), self._deliver)

    def _deliver(self) -> None:
        self._is_scheduled = False
        if self.protocol is None or self.route in self._network.blocked:
            return
        while self._incoming and not (self._is_closed or self._is_paused):
            data = self._incoming.popleft()
            if data is Ending.RESET:
                self.lose(ConnectionResetError(errno.ECONNRESET, "Connection reset by peer"))
            elif isinstance(data, Ending):
                if not self.protocol.eof_received() or data is Ending.CLOSE:
                    self.close()
            elif hasattr(self.protocol, "get_buffer"):
                buffer = self.protocol.get_buffer(len(data))
                size = min(len(buffer), len(data))
                buffer[:size] = data[:size]
                if size < len(data):
                    self._incoming.appendleft(data[size:])
                self.protocol.buffer_updated(size)
            else:
                self.protocol.data_received(data)

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        self._is_paused = False
        self.deliver_later()

    def is_closing(self) -> bool:
        return self._is_closed

    def can_write_eof(self) -> bool:
        return True

    def get_write_buffer_size(self) -> int:
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        pass
