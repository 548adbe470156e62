"""Limits the long-lived streams of the etcd port, and how many of them end at once.

HTTP/2's own limit would make a client queue its further calls, also its reads. So a connection may
have more streams than this limit, and a stream that exceeds it is refused.
"""

import asyncio
from collections import deque

from regatta.base import limits
from regatta.base.errors import Reason, ResourceExhausted
from regatta.base.http2 import memory_state

cancelled_together_max = 128  # in one iteration of the event loop, 15 us each


class StreamLimit:
    """Counts the long-lived streams of a process."""

    def __init__(self) -> None:
        self._count = 0
        fitting = memory_state()["max"] // limits.etcd_stream_bytes
        self._count_max = min(fitting, limits.etcd_streams_max)

    def add(self) -> None:
        """Count a new stream. Raises ResourceExhausted."""
        if self._count >= self._count_max:
            raise ResourceExhausted(
                f"this node has {self._count:,} streams of watches, renewals and locks: let "
                "watches share a stream, use another node, or raise --memory.max-bytes",
                reason=Reason.OVERLOADED,
            )
        self._count += 1

    def remove(self) -> None:
        """Stop counting a stream that has ended."""
        self._count -= 1


class Cancellations:
    """Cancels tasks a few at a time, since a connection may close with very many streams."""

    def __init__(self) -> None:
        self._tasks = deque[asyncio.Task[None]]()

    def add(self, task: asyncio.Task[None]) -> None:
        """Cancel a task soon."""
        if not self._tasks:
            asyncio.get_running_loop().call_soon(self._cancel_some)
        self._tasks.append(task)

    def _cancel_some(self) -> None:
        for _ in range(min(len(self._tasks), cancelled_together_max)):
            self._tasks.popleft().cancel()
        if self._tasks:
            asyncio.get_running_loop().call_soon(self._cancel_some)
