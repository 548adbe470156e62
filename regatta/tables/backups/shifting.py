"""Shifts the expiry times of a staged table, so that its keys keep the TTL they had at the backup.

The shift depends on when the table is swapped in, which is unknown until all records are staged.
A pass over the expiry index then moves every key by the same amount. The pass itself takes time, so
it targets a swap time in the future: now plus an allowance. If the pass overruns the allowance,
another pass follows. If it finishes early, the swap waits.
"""

import secrets
from asyncio import sleep
from collections.abc import AsyncIterator

from regatta.base import limits
from regatta.base.threads import in_background
from regatta.pb.mvcc_pb2 import Command
from regatta.storage._expiry_reader import shifted_batch
from regatta.tables.engine import ReadSnapshot
from regatta.tables.staging.staged_table import StagedTable, final_position
from regatta.tables.staging.steps import StagingStep

batch_keys_max = 250  # keys per log entry; each may be on a different page
batch_ms = 4  # time allowed for each entry of the first pass
swap_ms_min = 250  # reserved for committing the swap
slack_ms = 250  # how much earlier than necessary the swap may be proposed
# A waiting restore advances its position this often, so that it is not cancelled as idle.
heartbeat_ms = 5000

IndexEntry = tuple[int, bytes]  # expiry time and key


def is_shift_position(position: int) -> bool:
    """Return whether a restore at *position* has begun to shift its expiry times."""
    return position >= final_position


class ExpiryShift:
    """Shifts expiry times in the last phase of one Restore RPC."""

    def __init__(self, staged: StagedTable, key_count: int, taken_ms: int) -> None:
        """Prepare to shift a restore whose *key_count* keys are all staged."""
        self._staged, self._engine = staged, staged.engine
        self._is_needed = bool(taken_ms and key_count)
        # Each RPC uses its own positions, so that it cannot mistake another's steps for its own.
        self._next_position = final_position + secrets.randbits(61)
        self._exact_ms = taken_ms  # a swap at this time leaves every key exactly its TTL
        self._swap_ms = swap_ms_min
        self._began_ms = self._allowance_ms = 0  # start and allowance of the last pass

    async def run(self) -> None:
        """Return as soon as it is time to propose the swap.

        Call it again before retrying the swap. Raises FailedPrecondition if another RPC has taken
        over or cancelled the restore.
        """
        if not self._is_needed or not await self._read(0, None, 1):
            return
        while True:
            spare_ms = self._exact_ms - self._swap_ms - self._engine.time_ms()
            if spare_ms < 0:
                await self._run_pass()
            elif spare_ms > slack_ms and is_shift_position(self._staged.position):
                await self._wait(spare_ms - slack_ms)
            else:  # includes a backup with a future timestamp: expiry times never move back
                return

    async def _run_pass(self) -> None:
        self._allowance_ms = await self._next_allowance_ms()
        self._began_ms = self._engine.time_ms()
        shift_ms = max(self._began_ms + self._allowance_ms - self._exact_ms, 1)
        async for batches in self._walk(shift_ms):
            await self._commit(batches)
        self._exact_ms += shift_ms

    async def _next_allowance_ms(self) -> int:
        if self._allowance_ms:
            # The last pass overran its allowance, so the allowance grows by at least half, which
            # guarantees termination. The cap keeps one long stall from causing an equally long
            # wait.
            needed_ms = self._engine.time_ms() - self._began_ms + self._swap_ms
            return min(needed_ms * 3 // 2, 4 * self._allowance_ms)
        batch_count = sum([len(batches) async for batches in self._walk(0)])
        return batch_count * batch_ms + swap_ms_min + slack_ms

    async def _wait(self, surplus_ms: int) -> None:
        await sleep(min(surplus_ms, heartbeat_ms) / 1000)
        if surplus_ms > 2 * heartbeat_ms:
            await self._commit([b""])

    async def _commit(self, batches: list[bytes]) -> None:
        steps, previous = [], self._staged.position
        command = Command(type=Command.TOUCH_BATCH).SerializeToString()
        for batch in batches:
            self._next_position += 1
            steps.append(StagingStep(previous, self._next_position, command + batch))
            previous = self._next_position
        began_ms = self._engine.time_ms()
        await self._staged.append(steps)
        # If commits are slow, committing the swap will be slow, too.
        self._swap_ms = max(swap_ms_min, 2 * (self._engine.time_ms() - began_ms))

    async def _walk(self, shift_ms: int) -> AsyncIterator[list[bytes]]:
        """Yield batches for all keys, latest expiry time first, so that no key is moved twice."""
        before = None
        while found := await self._read(shift_ms, before, limits.restore_commands_max):
            yield [batch for batch, _ in found]
            _, before = found[-1]

    async def _read(
        self, shift_ms: int, before: IndexEntry | None, count_max: int
    ) -> list[tuple[bytes, IndexEntry]]:
        """Return up to *count_max* batches, each with its last expiry index entry."""

        def read(snapshot: ReadSnapshot) -> list[tuple[bytes, IndexEntry]]:
            self._staged.record(snapshot)  # raises if it has been superseded
            found: list[tuple[bytes, IndexEntry]] = []
            last, bounds = before, (batch_keys_max, limits.restore_command_bytes)
            while len(found) < count_max and (
                batch := shifted_batch(snapshot, self._staged.replica.id, shift_ms, *bounds, last)
            ):
                found.append(batch)
                _, last = batch
            return found

        # Not closed in a `with`: after a cancellation the thread may still be reading it.
        snapshot = self._engine.snapshot()
        found = await in_background(read, snapshot)
        snapshot.close()
        return found
