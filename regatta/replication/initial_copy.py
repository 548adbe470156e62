"""Receives a full copy of a table from the leader cluster, as a restore through the table's log.

The old keys stay readable until the copy replaces them. A new Raft leader resumes the copy: the
stored position has the leader cluster's revision, and the next chunk starts after the greatest key.
Values that the old table already has are not sent again.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing

from regatta.base.errors import Aborted, DataLoss, OutOfRange
from regatta.base.threads import in_background
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, LastWrite, TablePosition
from regatta.pb.members_pb2 import ADDED_TTLS, COPIED_WRITES, HISTORY, KEY_SPACES, REWIND_ORIGINS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.known_values import put_back
from regatta.replication.proposals import check_entries
from regatta.replication.swap_copies import with_kept_state
from regatta.replication.throttle import Throttle
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.epochs import replaces
from regatta.tables.history.lineage import last_write
from regatta.tables.history.revisions import copied_revision
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.records import running_purpose
from regatta.tables.staging.staged_table import StagedTable, cancel_any
from regatta.tables.staging.steps import StagingStep

# A position is revision * STEPS + a step number, so that consecutive positions always differ.
STEPS = 1 << 10
pending_steps_max = 4  # of up to 4 MiB each
Source = Callable[[CopyRequest], AsyncGenerator[CopyResponse]]


class HistoryMismatch(DataLoss):
    """The leader and the follower have different values under the same revisions."""


def predates(upstream: Upstream | None, origin: bytes) -> bool:
    """Return whether a table follows, but has had no change since *origin* was promoted."""
    if upstream is None or upstream.has_diverged or not upstream.revision:
        return False
    return replaces(origin, upstream.cluster)


def is_rewinding(upstream: Upstream | None) -> bool:
    """Return whether a diverged table may be replaced."""
    return upstream is not None and upstream.has_diverged and upstream.needs_copy


def is_rewind_outdated(engine: Engine, upstream: Upstream | None, origin: bytes) -> bool:
    """Return whether a table's rewind began before *origin* was promoted, which may lack more."""
    if upstream is None or not is_rewinding(upstream):
        return False
    return replaces(origin, upstream.cluster) and engine.peers.all_have(REWIND_ORIGINS)


class TableCopy:
    """One attempt to complete the copy of a table."""

    def __init__(
        self,
        engine: Engine,
        replica: Replica,
        name: bytes,
        cluster: bytes,
        received: LastWrite | None = None,
    ) -> None:
        """*cluster* is the ID of the cluster that accepts the table's writes.

        *received* is updated with each chunk, so that the leader can verify the next attempt.
        """
        self._received = LastWrite() if received is None else received
        self._engine, self._replica, self._name, self._cluster = engine, replica, name, cluster
        self._staged = StagedTable(engine, replica, Purpose.FOLLOWER_COPY)
        self._last_key = b""  # after the last proposal
        self._kept_id = b""  # if set, a copy of another incarnation may discard lost writes
        self._known_revision = 0  # of the old table, as sent to the leader
        self.byte_count = 0  # received from the leader

    async def stage(
        self,
        source: Source,
        throttle: Throttle,
        *,
        stops_at_swap: bool = False,
        is_verified: bool = False,
    ) -> CopyResponse:
        """Store the copy beside the table, and return its last chunk. Raises RegattaError.

        *stops_at_swap* allows a copy as of the leader's next swap (see `swap_copies`).
        *is_verified* says that the leader has received all writes of the old table.
        """
        await self._engine.catch_up(self._name)
        was_required = self._is_required()
        request = self._request(is_verified=is_verified)
        request.stops_at_swap = stops_at_swap and self._staged.is_stated and not was_required
        try:
            async with aclosing(with_kept_state(self._engine, request, source(request))) as chunks:
                async for chunk in chunks:
                    if not chunk.HasField("position"):  # a keepalive
                        continue
                    if self._kept_id not in (b"", chunk.position.incarnation):
                        raise HistoryMismatch("the promoted cluster has another table of this name")
                    self.byte_count += len(chunk.entries) + len(chunk.pairs)
                    # Entries do not count, or new writes could outrun the copy.
                    throttle.count(len(chunk.pairs), is_copy=True)
                    await self._complete(chunk)
                    if self._is_required() != was_required:  # it may have the values to skip
                        raise Aborted("a newer copy was requested")
                    steps = self._steps(chunk)
                    self._received.CopyFrom(chunk.position.last_write)
                    await self._staged.append(steps, 0 if chunk.is_last else pending_steps_max)
                    if chunk.is_last:
                        self._check_count(chunk)
                        return chunk
                    if chunk.pairs:
                        await throttle.wait_for_copy()
        except (OutOfRange, DataLoss):
            await self.cancel()
            raise
        raise DataLoss("the leader ended the copy before its last chunk")

    async def cancel(self) -> None:
        """Discard the stored part of any copy."""
        await cancel_any(self._engine, self._replica)

    def _is_required(self) -> bool:
        """Return whether an operator has asked for the leader's newest state."""
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._name)
        return bool(table and table.meta.upstream and table.meta.upstream.needs_copy)

    def _request(self, *, is_verified: bool) -> CopyRequest:
        """Return the request for the rest of the copy. Raises HistoryMismatch."""
        incarnation = b""
        with self._engine.snapshot() as snapshot:
            table, known = snapshot.find(self._name), copied_revision(snapshot, self._name)
            written = (
                last_write(snapshot, self._replica, table, known) if table and known else (0, 0)
            )
            begun = snapshot.restoring(self._replica.id)
            if begun and running_purpose(snapshot, table) == Purpose.FOLLOWER_COPY:
                incarnation, self._staged.position = begun.id, begun.position
                self._last_key = snapshot.last_restored_key(self._replica.id)
        if table and is_rewind_outdated(self._engine, table.meta.upstream, self._cluster):
            raise HistoryMismatch("another cluster was promoted during its rewind")
        revision = self._staged.position // STEPS
        position = TablePosition(table=self._name, incarnation=incarnation, revision=revision)
        if revision:
            position.last_write.CopyFrom(self._received)
        request = CopyRequest(position=position, last_key=self._last_key, origin=self._cluster)
        request.knows_added_ttls = self._engine.peers.all_have(ADDED_TTLS)
        request.knows_key_spaces = self._engine.peers.all_have(KEY_SPACES)
        if table and table.meta.upstream and not table.meta.upstream.has_diverged:
            request.known.incarnation, request.known.revision = table.incarnation, known
            request.known.checksum, self._known_revision = table.meta.upstream.checksum, known
            request.known.last_write.revision, request.known.last_write.written_ms = written
        if table and predates(table.meta.upstream, self._cluster) and not is_verified:
            self._kept_id = table.incarnation
        return request

    async def _complete(self, chunk: CopyResponse) -> None:
        """Fill in the values that a chunk omits from the old table. Raises HistoryMismatch."""
        if chunk.known_revision:
            snapshot = self._engine.snapshot()  # not closed here: see TableSender
            table = snapshot.find(self._name)
            if table is None or copied_revision(snapshot, self._name) != chunk.known_revision:
                raise Aborted("the table changed during the copy")
            if not await in_background(put_back, chunk, snapshot, table):
                reason = f"the leader has different writes up to revision {chunk.known_revision}"
                raise HistoryMismatch(reason)

    def _steps(self, chunk: CopyResponse) -> list[StagingStep]:
        """Return the steps of a chunk: its entries for the keys so far, and then its new keys."""
        self._staged.id, steps = chunk.position.incarnation, []
        if chunk.entries and self._last_key:
            head = Command(range_end=self._last_key + b"\0")
            steps.append(self._step(chunk, head, chunk.entries))
        self._last_key = chunk.last_key
        return [*steps, self._step(chunk, Command(), chunk.pairs)]

    def _step(self, chunk: CopyResponse, head: Command, rest: bytes) -> StagingStep:
        check_entries(rest)
        previous = self._staged.position
        position = chunk.position.revision * STEPS + (previous + 1) % STEPS
        head.type = Command.REPLICATED  # if both have a field, the last one wins
        return self._staged.step(rest + head.SerializeToString(), position - previous)

    def _check_count(self, last: CopyResponse) -> None:
        """Raise DataLoss unless the copy has the expected number of keys."""
        with self._engine.snapshot() as snapshot:
            key_count = self._staged.record(snapshot).key_count
        if key_count != last.key_count and not last.is_as_of_swap:  # the history has no counts
            raise DataLoss(f"the copy has {key_count} keys instead of {last.key_count}")

    async def finish(self, last: CopyResponse) -> None:
        """Replace the table with the copy that `stage` has stored. Raises RegattaError."""
        upstream = Upstream(self._cluster, last.position.revision, last.position.checksum)
        end = upstream_command(Command.FINISH_RESTORE, upstream)
        end.restore.incarnation = self._staged.id
        if self._engine.peers.all_have(COPIED_WRITES):
            end.restore.last_write_ms = last.position.last_write.written_ms
        if self._staged.is_stated:
            end.gap.CopyFrom(last.gap)
        if self._staged.is_stated and last.changed:
            end.previous_revision = self._known_revision
            end.restore.changed.extend(last.changed)
            if last.is_as_of_swap:  # as in the leader's entry, so that followers can stop here too
                end.kv.key, end.range_end = last.changed[0].key, last.changed[0].range_end
        if last.HasField("key_space"):
            end.meta.key_space.CopyFrom(last.key_space)
        changes: list[Awaitable[object]] = [self._staged.finish(end)]
        if last.oldest_revision and self._engine.peers.all_have(HISTORY):
            changes.append(self._engine.tables.compact(self._name, last.oldest_revision))
        await asyncio.gather(*changes)  # proposes both at once, in this order
