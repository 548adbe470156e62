"""Replacements on a node's engine."""

import os

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import (
    StagingCancelRequest,
    StagingCommitRequest,
    StagingCommitResponse,
    StagingWriteRequest,
)
from regatta.server.api.staging import StagingService, decode_write
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import TABLE
from tests.unit.tables.history.scenes import caller


class Staged:
    """One client's replacement of the table."""

    def __init__(self, engine: Engine) -> None:
        self.service, self.id, self.position = StagingService(engine), os.urandom(16), 0

    async def write(self, rows: dict[bytes, bytes | None], ttl_ms: int = 0, **fields) -> "Staged":
        operations = [
            RequestOp(request_delete_range={"key": key})
            if value is None
            else RequestOp(request_put={"key": key, "value": value, "ttl_ms": ttl_ms})
            for key, value in rows.items()
        ]
        request = StagingWriteRequest(**self._names() | {"operations": operations} | fields)
        self.position = (
            await self.service.write(decode_write(request.SerializeToString()), caller())
        ).position
        return self

    async def commit(self, **fields) -> StagingCommitResponse:
        return await self.service.commit(StagingCommitRequest(**self._names() | fields), caller())

    async def cancel(self) -> None:
        await self.service.cancel(StagingCancelRequest(table=TABLE, id=self.id), caller())

    def _names(self) -> dict:
        return {"table": TABLE, "id": self.id, "position": self.position}


async def replace(engine: Engine, rows: dict[bytes, bytes], **fields) -> StagingCommitResponse:
    return await (await Staged(engine).write(rows)).commit(**fields)


def rows(count: int, value: bytes = b"old") -> dict[bytes, bytes]:
    return {b"%03d" % number: value for number in range(count)}


def has_staged_table(engine: Engine) -> bool:
    with engine.snapshot() as snapshot:
        return snapshot.restoring(snapshot.find(TABLE).group) is not None


def counts(response: StagingCommitResponse) -> tuple[int, int, int, int]:
    return response.created, response.changed, response.deleted, response.unchanged
