"""Copies a table from the leader's cluster, as a restore through the table's log.

The old pairs stay readable until the copy replaces them. Whoever leads the table next goes on with
it: its position has the leader's revision, and its greatest key is where the next pairs begin.
Values that the old pairs have are not sent again.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

from regatta.base.errors import Aborted, DataLoss, OutOfRange, RegattaError
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.pb.members_pb2 import ADDED_TTLS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.known_values import put_back
from regatta.replication.proposals import Proposals, check_entries
from regatta.replication.throttle import Throttle
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.revisions import copied_revision

# A position is the revision times this, and the number of a step: no two steps in a row are equal.
STEPS = 1 << 10
Source = Callable[[CopyRequest], AsyncGenerator[CopyResponse]]


class OtherHistory(DataLoss):
    """The leader has other pairs than the follower under revisions that both have."""


class TableCopy:
    """One try to complete the copy of a table."""

    def __init__(self, engine: Engine, replica: Replica, name: bytes, cluster: bytes) -> None:
        """*cluster* is the id of the one that takes the table's writes."""
        self._engine, self._replica, self._name, self._cluster = engine, replica, name, cluster
        self._proposals = Proposals(engine)
        self._errors: list[RegattaError] = []
        self._id, self._position, self._last_key = b"", 0, b""  # as of what was proposed
        self.byte_count = 0  # that the leader has sent

    async def run(self, source: Source, throttle: Throttle) -> None:
        """Return once the copy has replaced the table. Raises RegattaError."""
        await self._engine.catch_up(self._name)
        request = self._request()
        try:
            async with aclosing(source(request)) as pieces:
                async for piece in pieces:
                    if not piece.HasField("position"):  # it has only shown that it is there
                        continue
                    self.byte_count += (size := len(piece.entries) + len(piece.pairs))
                    throttle.count(size, is_copy=True)
                    await self._complete(piece)
                    self._add(piece)
                    if piece.is_last:
                        return await self._finish(piece)
                    await self._proposals.wait()
                    self._check()
                    await throttle.wait_for_copy()
        except (OutOfRange, DataLoss):
            await self._engine.change(self._replica, Command(type=Command.CANCEL_RESTORE))
            raise
        raise DataLoss("the leader has ended the copy before its last piece")

    def _request(self) -> CopyRequest:
        """Return the request for what is missing."""
        with self._engine.snapshot() as snapshot:
            if begun := snapshot.restoring(self._replica.id):
                self._id, self._position = begun.id, begun.position
                self._last_key = snapshot.last_restored_key(self._replica.id)
            table, known = snapshot.find(self._name), copied_revision(snapshot, self._name)
        revision = self._position // STEPS
        position = TablePosition(table=self._name, incarnation=self._id, revision=revision)
        request = CopyRequest(position=position, last_key=self._last_key, origin=self._cluster)
        request.knows_added_ttls = self._engine.peers.all_have(ADDED_TTLS)
        if table:
            request.known.incarnation, request.known.revision = table.incarnation, known
        return request

    async def _complete(self, piece: CopyResponse) -> None:
        """Add the values to a piece that the table has. Raises OtherHistory if it lacks them."""
        if piece.known_revision:
            snapshot = self._engine.snapshot()  # not closed here: see TableSender
            table = snapshot.find(self._name)
            if table is None or copied_revision(snapshot, self._name) != piece.known_revision:
                raise Aborted("the table has changed while it was copied")
            if not await asyncio.to_thread(put_back, piece, snapshot, table):
                raise OtherHistory(
                    f"the leader has other writes up to revision {piece.known_revision}"
                )

    def _add(self, piece: CopyResponse) -> None:
        """Propose the entries of a piece for the pairs so far, and then its pairs."""
        self._id = piece.position.incarnation
        if piece.entries and self._last_key:
            self._step(piece, Command(range_end=self._last_key + b"\0"), piece.entries)
        self._step(piece, Command(), piece.pairs)
        self._last_key = piece.last_key

    def _step(self, piece: CopyResponse, head: Command, rest: bytes) -> None:
        check_entries(rest)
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
        upstream = Upstream(self._cluster, last.position.revision, last.position.checksum)
        end, at = upstream_command(Command.FINISH_RESTORE, upstream), self._position
        end.restore.CopyFrom(
            Command.Restore(id=self._id, previous=at, next=at, incarnation=self._id)
        )
        await self._engine.change(self._replica, end)

    def _check(self) -> None:
        if self._errors:
            raise self._errors[0]
