"""Turns a snapshot of the original Regatta into the pieces of a copy.

Its pairs have no revisions, and get 1. Its index comes last, so that no copy can be continued.
"""

import asyncio
import os
from collections.abc import AsyncGenerator
from contextlib import aclosing

from google.protobuf.message import DecodeError

from regatta import limits
from regatta.backups.frames import Unpacker
from regatta.errors import DataLoss
from regatta.errors import OutOfRange
from regatta.following.link import Link
from regatta.following.original.effects import fits
from regatta.following.original.log import checksum_of
from regatta.following.original.log import read_from
from regatta.pb.following_pb2 import CopyRequest
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.following_pb2 import TablePosition
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.pb.replication_pb2 import SnapshotRequest

STREAM = "/replication.v1.Snapshot/Stream"
SIZE_BYTES = 8  # before each record


class SnapshotReader:
    """Reads the records of a snapshot. Its methods may take some milliseconds."""

    def __init__(self, name: bytes) -> None:
        self.index, self.key_count = 0, 0  # the index is known at the end
        self._name, self._last_key = name, b""
        self._stream, self._records = Unpacker(), bytearray()

    def add(self, data: bytes) -> None:
        """Take the next bytes of the stream."""
        self._stream.add(data)

    def take(self) -> bytes | None:
        """Return the next pairs, as for a piece; None if more data is needed. Raises DataLoss."""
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
        if size > limits.original_entry_bytes_max:
            raise ValueError(f"a record has {size} bytes")
        if len(self._records) < SIZE_BYTES + size:
            return None
        record = bytes(self._records[SIZE_BYTES : SIZE_BYTES + size])
        del self._records[: SIZE_BYTES + size]
        return Command.FromString(record)

    def _add(self, pairs: Command, command: Command) -> None:
        key = command.kv.key
        if self.index or command.type not in (Command.PUT, Command.DUMMY):
            raise ValueError("it has more than pairs and their index")
        if command.type == Command.DUMMY:
            self.index = command.leader_index
        elif key < self._last_key:
            raise ValueError("its keys are not in order")
        elif key != self._last_key and fits(self._name, key):
            pairs.batch.add(key=key, value=command.kv.value, create_revision=1, mod_revision=1)
            self._last_key, self.key_count = key, self.key_count + 1


async def load(link: Link, request: CopyRequest) -> AsyncGenerator[CopyResponse]:
    """Yield the pieces of a table. Raises RegattaError, and OutOfRange if a copy has begun."""
    if request.position.incarnation:
        raise OutOfRange("the leader can't continue the copy, which begins anew")
    name, position = request.position.table, TablePosition(incarnation=os.urandom(16), revision=1)
    reader, timeout_s = SnapshotReader(name), limits.original_snapshot_s_max
    chunks = link.stream(STREAM, SnapshotRequest(table=name), SnapshotChunk, timeout_s)
    async with aclosing(chunks):
        async for chunk in chunks:
            reader.add(chunk.data)
            while (pairs := await asyncio.to_thread(reader.take)) is not None:
                yield CopyResponse(position=position, pairs=pairs)
    if not 0 < reader.index < 1 << 47:
        raise DataLoss("the leader's snapshot is damaged: its end is missing")
    entries = (await read_from(link, name, reader.index)).commands_response.commands
    position.revision, position.checksum = reader.index, checksum_of(entries[0]) if entries else 0
    yield CopyResponse(position=position, is_last=True, key_count=reader.key_count)
