"""Converts a snapshot of Go Regatta to the chunks of a full copy.

Its keys have no revisions and get revision 1. Its index comes last, so a copy cannot be resumed.
"""

import os
from collections.abc import AsyncGenerator
from contextlib import aclosing

from google.protobuf.message import DecodeError

from regatta.base import limits
from regatta.base.errors import DataLoss, OutOfRange, RegattaError
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.pb.mvcc_pb2 import Command, Compare
from regatta.pb.regatta_pb2 import TxnRequest, TxnResponse
from regatta.pb.replication_pb2 import SnapshotChunk, SnapshotRequest
from regatta.replication.go_regatta.remote_log import EMPTY_REVISION, checksum_of, read_from
from regatta.replication.go_regatta.txn_keys import SkippedKeys, is_storable
from regatta.replication.leader_connection import LeaderConnection
from regatta.tables.backups.snappy_frames import Unpacker

STREAM = "/replication.v1.Snapshot/Stream"
TXN = "/regatta.v1.KV/Txn"
SIZE_BYTES = 8  # before each record


class SnapshotReader:
    """Reads the records of a snapshot. Its methods may take some milliseconds."""

    def __init__(self, skipped: SkippedKeys) -> None:
        """*skipped* receives the keys that cannot be stored."""
        self.index: int | None = None  # known at the end; 0 if the table was never written
        self.key_count = 0
        self._skipped, self._last_key = skipped, b""
        self._stream, self._records = Unpacker(), bytearray()

    def add(self, data: bytes) -> None:
        """Add the next bytes of the stream."""
        self._stream.add(data)

    def take(self) -> bytes | None:
        """Return the next encoded records, or None if more data is needed. Raises DataLoss."""
        try:
            found = self._stream.take()
            if found is None:
                return None
            self._records += found
            pairs = Command()
            while (command := self._next()) is not None:
                self._add(pairs, command)
        except (ValueError, DecodeError) as error:
            raise DataLoss(f"the leader's snapshot is damaged: {error}") from None
        return pairs.SerializeToString()

    def _next(self) -> Command | None:
        size = int.from_bytes(self._records[:SIZE_BYTES], "little")
        if size > limits.go_regatta_entry_bytes_max:
            raise ValueError(f"a record has {size} bytes")
        if len(self._records) < SIZE_BYTES + size:
            return None
        record = bytes(self._records[SIZE_BYTES : SIZE_BYTES + size])
        del self._records[: SIZE_BYTES + size]
        return Command.FromString(record)

    def _add(self, pairs: Command, command: Command) -> None:
        key = command.kv.key
        if self.index is not None or command.type not in (Command.PUT, Command.DUMMY):
            raise ValueError("it has an unexpected record")
        if command.type == Command.DUMMY:
            self.index = command.leader_index
        elif key < self._last_key:
            raise ValueError("its keys are not in order")
        elif not is_storable(key):
            self._skipped.skip(key)
        elif key != self._last_key:
            pairs.batch.add(key=key, value=command.kv.value, create_revision=1, mod_revision=1)
            self._last_key, self.key_count = key, self.key_count + 1


async def may_have_empty_key(link: LeaderConnection, name: bytes) -> bool:
    """Return whether a table may have the empty key, which the leader's snapshots omit."""
    request = TxnRequest(table=name, compare=[Compare()]).SerializeToString()
    try:
        response = await link.call(TXN, request, limits.leader_silence_s_max)
    except RegattaError:
        return True
    return TxnResponse.FromString(response).succeeded


async def load(
    link: LeaderConnection, request: CopyRequest, skipped: SkippedKeys
) -> AsyncGenerator[CopyResponse]:
    """Yield the chunks of a table, and add the keys that cannot be stored to *skipped*.

    Raises RegattaError, and OutOfRange if the request resumes a copy.
    """
    if request.position.incarnation:
        raise OutOfRange("the leader cannot resume the copy, so it starts again")
    name, position = request.position.table, TablePosition(incarnation=os.urandom(16), revision=1)
    reader, timeout_s = SnapshotReader(skipped), limits.go_regatta_snapshot_s_max
    had_empty_key = await may_have_empty_key(link, name)
    chunks = link.stream(STREAM, SnapshotRequest(table=name), SnapshotChunk, timeout_s)
    async with aclosing(chunks):
        async for chunk in chunks:
            reader.add(chunk.data)
            while (pairs := await in_background(reader.take)) is not None:
                yield CopyResponse(position=position, pairs=pairs)
    if reader.index is None or reader.index >= 1 << 47 or (reader.key_count and not reader.index):
        raise DataLoss("the leader's snapshot is damaged: its end is missing")
    position.revision = reader.index or EMPTY_REVISION
    if reader.index:
        entries = (await read_from(link, name, reader.index)).commands_response.commands
        position.checksum = checksum_of(entries[0]) if entries else 0
    if had_empty_key or await may_have_empty_key(link, name):
        skipped.add(b"")
    skipped.complete_at(position.revision)
    yield CopyResponse(position=position, is_last=True, key_count=reader.key_count)
