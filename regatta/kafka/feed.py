"""Passes topic batches from the consumer's thread to the event loop, and returns their outcomes."""

import asyncio
import logging
from collections import deque
from collections.abc import Mapping
from functools import partial
from queue import Empty, SimpleQueue
from typing import NamedTuple

from regatta.base.errors import Internal, RegattaError, Unavailable
from regatta.kafka._topic_batch import TopicBatch
from regatta.tables.engine import Applied, Engine

log = logging.getLogger("regatta.consumer")

# Limits on batches in flight and on the bytes of their commands. They let fetching, logging and
# applying overlap. The data thread applies waiting batches together, which is faster with random
# keys. Doubling the limits gains nothing, and the additional outcomes would delay reads.
batches_max = 128
bytes_max = 32 * 1024 * 1024


class Outcome(NamedTuple):
    """The result of a batch."""

    batch: TopicBatch
    error: RegattaError | None  # None if the batch is applied


class Feed:
    """The batches in flight. Public methods are for the consumer's thread."""

    def __init__(
        self, engine: Engine, loop: asyncio.AbstractEventLoop, tables: Mapping[str, bytes]
    ) -> None:
        """*tables* has the names of the tables, by topic."""
        self._tables = tables
        self._engine = engine
        self._loop = loop
        self._outcomes: SimpleQueue[Outcome] = SimpleQueue()
        # Used by the event loop: batches that are not proposed yet, and the task that proposes
        # them.
        self._waiting: deque[TopicBatch] = deque()
        self._proposing: asyncio.Task[None] | None = None
        self._refused: dict[str, RegattaError] = {}  # by topic, until it is resumed
        self._count = 0
        self._bytes = 0

    @property
    def is_empty(self) -> bool:
        """Whether nothing is in flight."""
        return self._count == 0

    @property
    def is_full(self) -> bool:
        """Whether the limit is reached, so that outcomes must be taken before the next batch."""
        return self._count >= batches_max or self._bytes >= bytes_max

    def submit(self, batch: TopicBatch) -> None:
        """Pass a batch to the event loop."""
        self._count += 1
        self._bytes += len(batch.command)
        try:
            self._loop.call_soon_threadsafe(self._begin, batch)
        except RuntimeError:  # the loop is closed
            self._outcomes.put(Outcome(batch, Unavailable("the node has stopped")))

    def resume(self, topic: str) -> None:
        """Accept batches of a topic again after an error. None of them may be in flight."""
        self._refused.pop(topic, None)

    def take(self, wait_s: float) -> list[Outcome]:
        """Return all available outcomes; wait up to *wait_s* for the first one."""
        found: list[Outcome] = []
        try:
            if wait_s > 0 and self._count:
                found.append(self._outcomes.get(timeout=wait_s))
            while True:
                found.append(self._outcomes.get_nowait())
        except Empty:
            pass
        for outcome in found:
            self._count -= 1
            self._bytes -= len(outcome.batch.command)
        return found

    # On the event loop.

    def _begin(self, batch: TopicBatch) -> None:
        self._waiting.append(batch)
        if self._proposing is None or self._proposing.done():
            self._proposing = self._loop.create_task(self._propose())

    async def _propose(self) -> None:
        # Sequentially, so that a batch cannot overtake another while their table is being created.
        while self._waiting:
            batch = self._waiting.popleft()
            if batch.topic in self._refused:
                # Its records must not overtake those of other partitions in the rejected batch.
                self._outcomes.put(Outcome(batch, self._refused[batch.topic]))
                continue
            try:
                applied = await self._engine.propose_batch(
                    self._tables[batch.topic], batch.command, has_expiries=batch.has_expiries
                )
            except RegattaError as error:
                self._refused[batch.topic] = error
                self._outcomes.put(Outcome(batch, error))
            except Exception as fault:
                self._outcomes.put(Outcome(batch, error_of_fault(batch, fault)))
            else:
                applied.add_done_callback(partial(self._finish, batch))

    def _finish(self, batch: TopicBatch, applied: asyncio.Future[Applied]) -> None:
        fault: BaseException | None = Unavailable("the node is stopping")
        if not applied.cancelled():
            fault = applied.exception()
        if fault is not None and not isinstance(fault, RegattaError):
            fault = error_of_fault(batch, fault)
        self._outcomes.put(Outcome(batch, fault))


def error_of_fault(batch: TopicBatch, fault: BaseException) -> RegattaError:
    """Log an unexpected exception, and return it as a RegattaError."""
    log.error("a batch of topic %s could not be applied", batch.topic, exc_info=fault)
    return Internal(f"{type(fault).__name__}: {fault}")
