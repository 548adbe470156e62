"""How long each turn of the event loop takes its thread, in time of the processor."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager

from regatta.server.net._protocol import Connection

# uvloop tells by the methods what takes its input in a buffer of its own, asyncio by the class.
asyncio.protocols.BufferedProtocol = (asyncio.BufferedProtocol, Connection)  # type: ignore


class Meter:
    """The callbacks of a loop; what other threads take of the machine does not count."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        self.what = ""

    def note(self, handle: asyncio.Handle, taken_s: float) -> None:
        """Note one callback."""
        if taken_s > self.longest_s:
            self.longest_s, self.what = taken_s, repr(handle)


@contextmanager
def metered() -> Iterator[Meter]:
    """Measure the callbacks of asyncio's own loop meanwhile."""
    meter, run = Meter(), asyncio.Handle._run  # type: ignore[attr-defined]

    def measured(handle: asyncio.Handle) -> None:
        begun_s = time.thread_time()
        run(handle)
        meter.note(handle, time.thread_time() - begun_s)

    asyncio.Handle._run = measured  # type: ignore[attr-defined]
    try:
        yield meter
    finally:
        asyncio.Handle._run = run  # type: ignore[attr-defined]
