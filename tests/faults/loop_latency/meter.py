"""Measures the CPU time of each event loop callback."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager

from regatta.server.net._protocol import Connection

# uvloop recognizes a buffered protocol by its methods, but asyncio calls isinstance().
asyncio.protocols.BufferedProtocol = (asyncio.BufferedProtocol, Connection)  # type: ignore


class Meter:
    """Tracks the longest callback of a loop. CPU time of other threads does not count."""

    def __init__(self) -> None:
        self.longest_s = 0.0
        self.what = ""

    def note(self, handle: asyncio.Handle, taken_s: float) -> None:
        """Record the duration of one callback."""
        if taken_s > self.longest_s:
            self.longest_s, self.what = taken_s, repr(handle)


@contextmanager
def metered() -> Iterator[Meter]:
    """Measure the callbacks of the standard asyncio loop while the context is active."""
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
