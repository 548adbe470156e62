"""The two directions of a stream, whatever carries it: gRPC, JSON, or a call within the node."""

import asyncio
import struct
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Protocol

from google.protobuf.message import Message

from regatta.base import limits

PREFIX = struct.Struct(">xI")  # of a gRPC message that is not compressed


class Outlet(Protocol):
    """Takes the responses of a stream. A Call is one."""

    @property
    def unsent_bytes(self) -> int:
        """The size of the responses that the client has not received yet."""

    @property
    def writable(self) -> bool:
        """Whether it has received all of them. If not, the stream is notified when it has."""

    @property
    def buffer_full(self) -> bool:
        """Whether the client's connection takes no more responses."""

    def send_data(self, data: bytes, *, encoded: bool) -> None:
        """Send messages, each with gRPC's prefix."""


class Duplex:
    """A stream whose requests are all known at its start. One task serves it."""

    def __init__(self, outlet: Outlet, requests: Iterable[bytes] = ()) -> None:
        self.outlet = outlet
        self.received_count = self.sent_count = 0
        self._requests = deque(requests)
        self._woken: asyncio.Future[None] | None = None
        self._is_due = False  # `wake` was called while nobody waited
        self._awaits_output = False
        self.on_wake: Callable[[], None] | None = None  # for a stream that no task waits on

    def take(self) -> bytes | None:
        """Return the next request, or None if there is none now."""
        return self._requests.popleft() if self._requests else None

    @property
    def has_ended(self) -> bool:
        """Whether no further request will arrive, once `take` has returned None."""
        return True

    @property
    def is_full(self) -> bool:
        """Whether the client should read before more is sent. If so, its reading wakes the task."""
        outlet = self.outlet
        is_behind = outlet.unsent_bytes > limits.etcd_unsent_bytes_max and not outlet.writable
        self._awaits_output = is_behind or outlet.buffer_full
        return self._awaits_output

    def send(self, response: Message) -> None:
        """Send a response."""
        self.send_encoded([response.SerializeToString()])

    def send_encoded(self, responses: list[bytes]) -> None:
        """Send encoded responses."""
        self.sent_count += len(responses)
        self.outlet.send_data(b"".join(map(framed, responses)), encoded=False)

    def wake(self) -> None:
        """End the current or the next `wait`."""
        if self.on_wake is not None:
            self.on_wake()
        elif self._woken is None or self._woken.done():
            self._is_due = True
        else:
            self._woken.set_result(None)

    def on_change(self) -> None:
        """Wake the task if it waits for the client; the transport calls this."""
        if self._awaits_output:
            self.wake()

    async def wait(self) -> None:
        """Wait until there may be something to do."""
        if self._is_due:
            self._is_due = False
            await asyncio.sleep(0)
            return
        self._woken = asyncio.get_running_loop().create_future()
        await self._woken


class QueueOutlet:
    """Keeps responses for a reader within the node."""

    writable = buffer_full = False

    def __init__(self) -> None:
        self.unsent_bytes = 0
        self._queue: asyncio.Queue[bytes] = asyncio.Queue()

    def send_data(self, data: bytes, *, encoded: bool) -> None:
        """Queue messages."""
        for message in messages_in(data):
            self.unsent_bytes += len(message)
            self._queue.put_nowait(message)

    async def get(self) -> bytes:
        """Wait for the next message, and return it."""
        message = await self._queue.get()
        self.unsent_bytes -= len(message)
        return message


def framed(message: bytes) -> bytes:
    """Return a message with gRPC's prefix."""
    return PREFIX.pack(len(message)) + message


def messages_in(data: bytes) -> Iterator[bytes]:
    """Yield the messages in *data* without their prefixes."""
    at = 0
    while at < len(data):
        (size,) = PREFIX.unpack_from(data, at)
        at += PREFIX.size + size
        yield data[at - size : at]
