"""Copies a table from the leader's cluster, as a restore through the table's log.

The old pairs stay readable until the copy replaces them. Whoever leads the table next goes on with
it: its position has the leader's revision, and its greatest key is where the next pairs begin.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

from regatta.copies.pieces import CANCEL_RESTORE
from regatta.engine import Engine
from regatta.engine import Replica
from regatta.errors import DataLoss
from regatta.errors import OutOfRange
from regatta.errors import RegattaError
from regatta.following.proposals import Proposals
from regatta.history.origin import Origin
from regatta.pb.following_pb2 import CopyRequest
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.following_pb2 import TablePosition
from regatta.pb.mvcc_pb2 import Command

# A position is the revision times this, and the number of a step: no two steps in a row are equal.
STEPS = 1 << 16
Source = Callable[[CopyRequest], AsyncGenerator[CopyResponse]]


class Throttle:
    """Limits the bytes per second of all copies together."""

    def __init__(self, bytes_per_s: int) -> None:
        """0 is no limit."""
        self._bytes_per_s = bytes_per_s
        self._free_s = 0.0  # when the bytes so far have had their time

    async def take(self, size: int) -> None:
        """Return when there has been time for so many more bytes."""
        if self._bytes_per_s:
            self._free_s = max(self._free_s, time.monotonic()) + size / self._bytes_per_s
            await asyncio.sleep(self._free_s - time.monotonic())


class TableCopy:
    """One try to complete the copy of a table."""

    def __init__(self, engine: Engine, replica: Replica, name: bytes, cluster: bytes) -> None:
        """*cluster* is the id of the one that takes the table's writes."""
        self._engine, self._replica, self._name, self._cluster = engine, replica, name, cluster
        self._proposals = Proposals(engine)
        self._errors: list[RegattaError] = []
        self._id, self._position, self._last_key = b"", 0, b""  # as of what was proposed

    async def run(self, source: Source, throttle: Throttle) -> None:
        """Return once the copy has replaced the table. Raises RegattaError."""
        await self._engine.catch_up(self._name)
        request = self._request()
        try:
            async with aclosing(source(request)) as pieces:
                async for piece in pieces:
                    self._add(piece)
                    if piece.is_last:
                        return await self._finish(piece)
                    await self._proposals.wait()
                    self._check()
                    await throttle.take(len(piece.entries) + len(piece.pairs))
        except (OutOfRange, DataLoss):
            await self._engine.propose(self._replica, CANCEL_RESTORE, adds_data=False)
            raise
        raise DataLoss("the leader has ended the copy before its last piece")

    def _request(self) -> CopyRequest:
        """Return the request for what is missing."""
        with self._engine.snapshot() as snapshot:
            if begun := snapshot.restoring(self._replica.id):
                self._id, self._position = begun.id, begun.position
                self._last_key = snapshot.last_restored_key(self._replica.id)
        revision = self._position // STEPS
        position = TablePosition(table=self._name, incarnation=self._id, revision=revision)
        return CopyRequest(position=position, last_key=self._last_key, origin=self._cluster)

    def _add(self, piece: CopyResponse) -> None:
        """Propose the entries of a piece for the pairs so far, and then its pairs."""
        self._id = piece.position.incarnation
        if piece.entries and self._last_key:
            self._step(piece, Command(range_end=self._last_key + b"\0"), piece.entries)
        self._step(piece, Command(), piece.pairs)
        self._last_key = piece.last_key

    def _step(self, piece: CopyResponse, head: Command, rest: bytes) -> None:
        previous = self._position
        self._position = piece.position.revision * STEPS + (previous + 1) % STEPS
        head.type = Command.REPLICATED
        head.restore.CopyFrom(Command.Restore(id=self._id, previous=previous, next=self._position))
        self._proposals.add(self._replica, head, rest, self._errors.append)

    async def _finish(self, last: CopyResponse) -> None:
        """Replace the table with the copy, if that has as many pairs as it should."""
        await self._proposals.wait(0)
        self._check()
        with self._engine.snapshot() as snapshot:
            copied = snapshot.restoring(self._replica.id)
        if copied and copied.position == self._position and copied.key_count != last.key_count:
            raise DataLoss(f"the copy has {copied.key_count} pairs of {last.key_count}")
        origin = Origin(self._cluster, last.position.revision, last.position.checksum)
        at = self._position
        end = Command(
            type=Command.REPLICATED,
            restore=Command.Restore(id=self._id, previous=at, next=at, incarnation=self._id),
            # It has no effect if the table has a later revision.
            sequence=[Command(type=Command.DUMMY, source=origin.source(origin.revision))],
        )
        await self._engine.propose(self._replica, end.SerializeToString(), adds_data=False)

    def _check(self) -> None:
        if self._errors:
            raise self._errors[0]
