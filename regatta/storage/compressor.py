"""Decides which tables this node compresses, and converts their records in the background."""

import asyncio
import logging
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from regatta.base import limits
from regatta.base.errors import RegattaError, ResourceExhausted, StartError
from regatta.base.paced_log import PacedLog
from regatta.base.printable import table_name
from regatta.base.threads import in_background
from regatta.storage._compression_reads import (
    CompressionState,
    compression_candidates,
    compression_of,
)
from regatta.storage._env import Environment
from regatta.storage._read_snapshot import ReadSnapshot
from regatta.storage._state_machine import StateMachine
from regatta.storage._training import train_dictionary
from regatta.storage.disk_reserve import FreeSpace, plenty_bytes

log = logging.getLogger("regatta.store")

retry_s = 1.0  # while disk space, reader slots or memory are short
pauses_logged = 1, 600.0  # lines, seconds
declined_max = 10_000
review_backoff = 8  # each review that declines a table multiplies the writes before the next one
review_backoff_bytes_max = 4096 * limits.MIB


@dataclass(slots=True)
class ReviewPause:
    """The pause between the reviews of a table whose values did not shrink enough."""

    pause_bytes: int = 0  # to be written before the next review
    written_bytes: int = 0


class Compressor:
    """Works on table ids, so it also covers staged tables and snapshot transfers.

    Call its methods on the event loop's thread.
    """

    def __init__(
        self,
        data: Environment,
        machine: StateMachine,
        kept_bytes: Callable[[], int],
        *,
        is_enabled: bool,
    ) -> None:
        """*kept_bytes* returns the size of the freed pages that long reads hold."""
        self._data, self._machine, self._kept_bytes = data, machine, kept_bytes
        self._is_enabled = is_enabled
        self._space = FreeSpace(data, lent_share=0)
        self._to_review: dict[int, None] = {}
        self._converting: deque[int] = deque()
        self._declined: dict[int, ReviewPause] = {}
        self._queued_count = 0
        self._pauses = PacedLog(log, *pauses_logged)
        self._wake = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Review the existing tables, and then those that grow."""
        self._task = loop.create_task(self._run())

    async def close(self) -> None:
        """Stop. Unfinished conversions continue after the next start."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def look_soon(self) -> None:
        """Note that the data thread has committed a batch."""
        for table_id, byte_count in self._machine.take_plain_writes():
            declined = self._declined.get(table_id) or ReviewPause()
            declined.written_bytes += byte_count
            if self._is_enabled and declined.written_bytes >= declined.pause_bytes:
                self._to_review[table_id] = None
                self._wake.set()

    async def _run(self) -> None:
        has_listed = False
        while True:
            try:
                if not has_listed:
                    self._to_review |= dict.fromkeys(await in_background(self._candidates))
                    has_listed = True
                await self._work()
            except (RegattaError, StartError, OSError, MemoryError) as error:
                log.debug("cannot convert the records of a table: %s", error)
                has_listed |= not isinstance(error, ResourceExhausted)
                await asyncio.sleep(retry_s)

    def _candidates(self) -> list[int]:
        with ReadSnapshot(self._data) as snapshot:
            return compression_candidates(snapshot)

    async def _work(self) -> None:
        """Review one table, and convert a part of one, so that a large table delays no other."""
        if not (self._to_review or self._converting):
            self._wake.clear()
            await self._wake.wait()
        if self._to_review:
            table_id = next(iter(self._to_review))
            self._to_review[table_id] = self._to_review.pop(table_id)  # last, in case it fails
            await self._review(table_id)
            del self._to_review[table_id]
        if self._converting:
            self._converting.rotate()
            await self._convert(self._converting[0])

    def _state_of(self, table_id: int) -> CompressionState | None:
        if table_id == self._machine.unconvertible_table:
            return None
        with ReadSnapshot(self._data) as snapshot:
            return compression_of(snapshot, table_id)

    async def _review(self, table_id: int) -> None:
        """Switch a table's compression on or off if that is due, and resume its conversion."""
        state = self._state_of(table_id)
        if state is None:
            return
        if state.is_on != self._is_enabled:
            dictionary = b"" if state.has_dictionary else await self._train(table_id, state)
            if dictionary is None:
                return
            self._machine.switch_compression(table_id, self._is_enabled, dictionary)
            await self._finish_item()
        elif not state.is_converting:
            return
        if table_id not in self._converting:
            self._converting.append(table_id)

    async def _train(self, table_id: int, state: CompressionState) -> bytes | None:
        """Return a dictionary for a table, or None if its values would not shrink enough."""

        def train() -> tuple[bytes, float]:
            with ReadSnapshot(self._data) as snapshot:
                return train_dictionary(snapshot, table_id)

        dictionary, share = await in_background(train)
        if dictionary and share <= limits.compressed_share_max:
            return dictionary
        if len(self._declined) == declined_max:  # most of them no longer exist
            self._declined.clear()
        pause_bytes = review_backoff * self._declined.get(table_id, ReviewPause()).pause_bytes
        pause_bytes = max(state.byte_count, min(pause_bytes, review_backoff_bytes_max))
        self._declined[table_id] = ReviewPause(pause_bytes)
        return None

    async def _convert(self, table_id: int) -> None:
        """Run one step of a conversion, unless it is over or must wait."""
        state = self._state_of(table_id)
        if state is None or not state.is_converting:
            self._converting.remove(table_id)
            if state is not None and state.name:
                log_conversion(state)
        elif cause := self._cause_to_wait(state):
            self._pauses.info("the conversion of a table's records is paused: %s", cause)
            await asyncio.sleep(retry_s / len(self._converting))
        else:
            self._machine.convert(table_id)
            await self._finish_item()

    def _cause_to_wait(self, state: CompressionState) -> str:
        """Return why a step must not run now, or an empty string."""
        self._space.measure(0)
        growth_bytes = 0 if state.is_on else 2 * (state.byte_count - state.stored_bytes)
        if self._space.spare_bytes <= min(max(growth_bytes, 0), plenty_bytes):
            return "the disk is nearly full"
        if self._kept_bytes() > limits.conversion_kept_bytes_max:
            return "a long read holds the pages that it has freed"
        return ""

    async def _finish_item(self) -> None:
        """Wait for the data thread, with a pause that leaves most of its time to writes."""
        self._queued_count += 1
        self._machine.flush()
        while self._machine.conversion_count < self._queued_count:
            await asyncio.sleep(limits.conversion_pause_s)


def log_conversion(state: CompressionState) -> None:
    """Log that all records of a table are converted."""
    share = state.stored_bytes / max(state.byte_count, 1)
    result = f"is compressed to {share:.0%} of its size" if state.is_on else "is decompressed"
    log.info("table %s %s", table_name(state.name), result)
