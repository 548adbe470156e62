"""Sends tables to followers that run Go Regatta.

They receive the effects of each entry as puts and deletes: they do not support TTLs, counters or
conditions on revisions, and a command of an unknown type would stop them.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncGenerator, Iterable, Iterator

from regatta.base import clock, limits
from regatta.base.errors import Aborted, OutOfRange, Reason, table_not_found
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import Change, WatchResponse
from regatta.pb.replication_pb2 import (
    LEADER_BEHIND,
    USE_SNAPSHOT,
    ReplicateErrResponse,
    ReplicateResponse,
    SnapshotChunk,
)
from regatta.replication.chunks import add_pairs
from regatta.replication.offers import Offer, Offers
from regatta.storage import ReadSnapshot, leases
from regatta.storage.revision_floors import is_jump
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.taking import chunk_of
from regatta.tables.engine import Engine
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import PositionAhead, RevisionPosition, open_log
from regatta.tables.history.key_ranges import ALL_KEYS
from regatta.tables.history.log_reader import log_wait_s


class TableServer:
    """Serves one request for a table. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, offers: Offers, name: bytes) -> None:
        self._engine, self._offers, self._name = engine, offers, name
        self._incarnation = b""
        self._index, self._revision = 0, 0  # of the last entry that was read

    async def _catch_up(self) -> None:
        await self._engine.catch_up(self._name)
        if self._name not in self._engine.tables or not self._offers.is_listed(self._name):
            raise table_not_found()

    def _find(self, snapshot: ReadSnapshot) -> Offer:
        """Return the table. Raises Aborted if it was replaced since the first call."""
        offer = self._offers.require(snapshot, self._name)
        if self._incarnation not in (b"", offer.table.incarnation):
            raise Aborted(
                "the table was restored or reset during the request", reason=Reason.TABLE_REPLACED
            )
        self._incarnation = offer.table.incarnation
        return offer

    async def snapshot(self) -> AsyncGenerator[SnapshotChunk]:
        """Yield the records, each chunk from a new read snapshot, and the first chunk's revision.

        Replaying the changes since that revision is idempotent, so the follower converges.
        """
        await self._catch_up()
        chunk, revision = CopyResponse(), 0
        yield chunk_of(snappy_frames.stream_identifier)
        while not chunk.is_last:
            chunk = CopyResponse(last_key=chunk.last_key)
            found = await self._fill(chunk)
            revision = revision or found
            for data in await in_background(pack_pairs, self._name, chunk.pairs):
                await self._offers.throttle.wait_for_copy()
                self._offers.throttle.count(len(data), is_copy=True)
                yield chunk_of(data)
        for data in pack([Command(table=self._name, type=Command.DUMMY, leader_index=revision)]):
            yield chunk_of(data)

    async def _fill(self, chunk: CopyResponse) -> int:
        """Add the next records to a chunk; return their revision."""
        snapshot = self._engine.snapshot()  # not closed here: a thread may outlast a cancellation
        offer = self._find(snapshot)
        await in_background(add_pairs, chunk, snapshot, offer.table)
        return offer.revision

    async def entries(self, after: int, clearance: Clearance) -> AsyncGenerator[ReplicateResponse]:
        """Yield the table's entries after a revision, or an error response."""
        await self._catch_up()
        try:
            last = self._begin(after, clearance)
            while self._revision < last:
                before, changes = self._revision, self._read()
                if is_jump(before, self._revision):
                    raise OutOfRange  # a promotion skipped revisions; Go Regatta allows no gaps
                converted = responses_of(changes, range(before + 1, self._revision + 1), last)
                for response in await in_background(list, converted):
                    await asyncio.sleep(self._offers.throttle.changes_s - clock.monotonic())
                    self._offers.throttle.count(response.ByteSize(), is_copy=False)
                    yield response
                await asyncio.sleep(0 if self._revision > before else log_wait_s)
        except PositionAhead:
            yield ReplicateResponse(error_response=ReplicateErrResponse(error=LEADER_BEHIND))
        except OutOfRange:
            yield ReplicateResponse(error_response=ReplicateErrResponse(error=USE_SNAPSHOT))
        else:
            yield ReplicateResponse(leader_index=self._revision)

    def _begin(self, after: int, clearance: Clearance) -> int:
        """Seek to a revision, and return the table's last revision. Raises OutOfRange."""
        with self._engine.snapshot() as snapshot:
            offer = self._find(snapshot)
            position = RevisionPosition(b"", after)
            self._index = open_log(snapshot, offer.replica, offer.table, position, clearance).index
        if self._index < offer.table.first_index and after:
            raise OutOfRange  # the follower is at the last entry of a deleted table
        self._revision = after
        return offer.revision

    def _read(self) -> list[bytes]:
        """Return the changes of the next entries, as encoded WatchResponses. Raises OutOfRange."""
        with self._engine.snapshot() as snapshot:
            replica, table, _ = self._find(snapshot)
            position = RevisionPosition(self._incarnation, self._revision, log_index=self._index)
            reader = open_log(snapshot, replica, table, position)
            changes, self._index, self._revision = reader.changes(
                reader.index + limits.go_regatta_slice_entries,
                limits.follower_batch_bytes,
                ALL_KEYS,
            )
            return changes


def responses_of(changes: list[bytes], revisions: range, last: int) -> Iterator[ReplicateResponse]:
    """Yield a command for each of the *revisions*. Raises OutOfRange if one is too large."""
    effects: defaultdict[int, list[Command]] = defaultdict(list)
    for encoded in changes:
        for change in WatchResponse.FromString(encoded).changes:
            effects[change.revision or change.put.mod_revision].append(command_of(change))
    response, size = ReplicateResponse(leader_index=last), 0
    for revision in revisions:
        command = Command(type=Command.SEQUENCE, sequence=effects[revision], leader_index=revision)
        if command.ByteSize() > limits.go_regatta_entry_bytes_max:
            raise OutOfRange
        response.commands_response.commands.add(leader_index=revision, command=command)
        size += command.ByteSize()
        if size >= limits.follower_chunk_bytes or revision == revisions[-1]:
            yield response
            response, size = ReplicateResponse(leader_index=last), 0


def command_of(change: Change) -> Command:
    """Return the command that applies a change."""
    if change.HasField("put"):
        return Command(type=Command.PUT, kv=KeyValue(key=change.put.key, value=change.put.value))
    deleted = KeyValue(key=change.deleted)
    return Command(type=Command.DELETE, kv=deleted, range_end=change.range_end or None)


def pack_pairs(name: bytes, pairs: bytes) -> list[bytes]:
    """Return the frames for records. Each is sent twice: Go Regatta drops one in every 3 MiB."""
    kept = (
        pair for pair in Command.FromString(pairs).batch if not pair.key.startswith(leases.PREFIX)
    )
    found = (KeyValue(key=pair.key, value=pair.value) for pair in kept)
    return pack((Command(table=name, kv=pair) for pair in found), times=2)


def pack(commands: Iterable[Command], times: int = 1) -> list[bytes]:
    """Return commands as length-prefixed records in Snappy frames."""
    encoded = (command.SerializeToString() for command in commands)
    records = b"".join((len(record).to_bytes(8, "little") + record) * times for record in encoded)
    return snappy_frames.pack(records, limits.backup_frame_bytes) if records else []
