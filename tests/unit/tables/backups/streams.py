"""Builds backup streams and restores them into an engine."""

from collections.abc import AsyncIterator

import pytest

from regatta.base.errors import InvalidArgument
from regatta.pb.maintenance_pb2 import BackupRequest, RestoreInfo, RestoreMessage
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.tables.backups.restoring import restore
from regatta.tables.backups.taking import take
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import TABLE


async def backup(engine: Engine, **options: object) -> list[SnapshotChunk]:
    request = BackupRequest(table=TABLE, **options)  # type: ignore[arg-type]
    return [chunk async for chunk in take(engine, request)]


async def messages(chunks: list[SnapshotChunk]) -> AsyncIterator[RestoreMessage]:
    for chunk in chunks:
        yield RestoreMessage(chunk=chunk)


async def put_back(engine: Engine, chunks: list[SnapshotChunk], **options: object) -> int:
    info = RestoreInfo(table=TABLE, **options)  # type: ignore[arg-type]
    return (await restore(engine, info, messages(chunks), "")).key_count


async def with_end(
    chunks: list[SnapshotChunk], last: RestoreMessage
) -> AsyncIterator[RestoreMessage]:
    async for message in messages(chunks):
        yield message
    yield last


async def begin_restore(engine: Engine, chunks: list[SnapshotChunk]) -> None:
    """Stage all records, and leave the restore unfinished."""
    with pytest.raises(InvalidArgument, match="chunk expected"):
        await restore(
            engine,
            RestoreInfo(table=TABLE, id=b"1" * 16),
            with_end(chunks, RestoreMessage()),
            "",
        )
