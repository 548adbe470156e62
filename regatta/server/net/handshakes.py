"""A queue of TLS handshakes, since each takes as long as hundreds of reads."""

import asyncio
import select
import socket
from collections import deque


class HandshakeQueue:
    """Lets one handshake begin in each iteration of the event loop."""

    def __init__(self) -> None:
        """Begin with an empty queue."""
        self._loop = asyncio.get_running_loop()
        self._waiting: deque[asyncio.Future[None]] = deque()

    @property
    def is_empty(self) -> bool:
        """Whether no peer is waiting for its turn."""
        return not self._waiting

    async def wait(self, accepted: socket.socket, timeout_s: float | None = None) -> None:
        """Wait until the peer has sent something, and its handshake may begin.

        Raises TimeoutError if the peer is silent for *timeout_s*. Its time in the queue does not
        count, since that depends only on the node's load.
        """
        readable = self._loop.create_future()
        self._loop.add_reader(accepted, wake, readable)
        try:
            async with asyncio.timeout(timeout_s):
                await readable
        finally:
            self._loop.remove_reader(accepted)
        admitted = self._loop.create_future()
        self._waiting.append(admitted)
        if len(self._waiting) == 1:
            self._loop.call_soon(self._admit_next)
        await admitted

    def _admit_next(self) -> None:
        while self._waiting and not wake(self._waiting.popleft()):
            pass  # its connection was closed
        if self._waiting:
            self._loop.call_soon(self._admit_next)


def has_given_up(accepted: socket.socket) -> bool:
    """Return whether the peer has stopped sending, so that it cannot complete a handshake.

    An overloaded node that responded to such peers would reach each new one after its timeout too.
    """
    poll = select.poll()
    poll.register(accepted, select.POLLRDHUP)
    return bool(poll.poll(0))


def wake(waiting: "asyncio.Future[None]") -> bool:
    """Wake a waiting task; return whether there was one."""
    if waiting.done():
        return False
    waiting.set_result(None)
    return True
