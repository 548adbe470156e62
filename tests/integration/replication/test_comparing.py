"""A comparison with the leader cluster finds differing keys, but ignores concurrent changes."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.pb.following_pb2 import DigestsRequest, DigestsResponse
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.replication.comparing import compare, digests
from regatta.replication.offers import Offers
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import engine_in
from tests.unit.storage.storage import delete, put

Between = Callable[[Engine, DigestsRequest, DigestsResponse], Awaitable[None]]


async def write(engine: Engine, command: Command) -> None:
    replica = await engine.tables.for_write(b"table")
    await engine.propose(replica, command.SerializeToString(), adds_data=True)


def compared(directory: Path, between: Between) -> str:
    """Compare a table with itself; *between* is called with each response."""

    async def run() -> str:
        async with engine_in(directory) as engine:
            pairs = [KeyValue(key=b"%04d" % number) for number in range(2500)]
            await write(engine, Command(type=Command.PUT_BATCH, batch=pairs))
            with engine.snapshot() as snapshot:
                incarnation = snapshot.find(b"table").incarnation

            async def ask(request: DigestsRequest) -> DigestsResponse:
                response = await digests(engine, Offers(engine, None, 0), request)
                assert len(response.digests) <= limits.slice_pairs_max
                await between(engine, request, response)
                return response

            return await compare(engine, ask, b"table", incarnation)

    return asyncio.run(run())


def test_concurrent_writes_are_not_reported_as_differences(tmp_path: Path) -> None:
    async def write_more(engine: Engine, request: DigestsRequest, found: DigestsResponse) -> None:
        first = int(request.last_key[:4] or 0) + found.revision
        for command in put(b"%04d" % first), put(b"%04d+" % first), delete(b"%04d" % (first + 500)):
            await write(engine, command)

    assert compared(tmp_path, write_more) == ""


@pytest.mark.parametrize(("after", "key"), [(b"", "0999"), (b"1999", "2499")])
def test_key_missing_on_leader_cluster_is_named(tmp_path: Path, after: bytes, key: str) -> None:
    async def drop(engine: Engine, request: DigestsRequest, found: DigestsResponse) -> None:
        if request.last_key == after:
            found.digests.pop()

    assert f"the key {key} is different or missing" in compared(tmp_path, drop)


def test_key_only_on_leader_cluster_is_detected(tmp_path: Path) -> None:
    async def add(engine: Engine, request: DigestsRequest, found: DigestsResponse) -> None:
        if request.last_key == b"0999":
            found.digests.append(1)

    assert compared(tmp_path, add) == "the leader has keys that are missing here"
