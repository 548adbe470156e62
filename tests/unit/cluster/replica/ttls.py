"""Writes random keys with expiry times, and reads tables along with their expiry index."""

import asyncio
from random import Random
from typing import NamedTuple

from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage._digest import digest_part
from regatta.storage._expiry_reader import due_keys
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import TABLE, propose
from tests.unit.storage.random_commands import random_command

LATEST = 1 << 62
FUTURE_MS = 1 << 50  # far in the future, so that keys expire only when a test expires them


class Content(NamedTuple):
    """A node's replica of a table."""

    pairs: list[KeyValue]
    deadlines: list[tuple[int, bytes]]  # the expiry index
    index: int
    digest: int


def content_of(engine: Engine, table: bytes = TABLE) -> Content:
    """Return a table's content, and check that its expiry index matches its keys."""
    with engine.snapshot() as snapshot:
        state = snapshot.find(table)
        assert state is not None
        scan = snapshot.scan(state.table_id, RangeRequest(key=b"\0", range_end=b"\0"))
        pairs: list[KeyValue] = []
        while not scan.exhausted:
            scan.finish_page()
            pairs += RangeResponse.FromString(scan.take_page()[0]).kvs
        deadlines = due_keys(snapshot, state.table_id, LATEST, 1 << 20, 1 << 30)
        index, digest, _ = digest_part(snapshot, state.group, b"", 1 << 40, 0)
    assert deadlines == sorted((pair.deadline_ms, pair.key) for pair in pairs if pair.deadline_ms)
    assert state.key_count == len(pairs)
    return Content(pairs, deadlines, index, digest)


def moved(command: Command, later_ms: int) -> Command:
    """Shift all times in a command by *later_ms*, and return it."""
    for pair in (command.kv, *command.batch):
        if pair.deadline_ms > 0:
            pair.deadline_ms += later_ms
    if command.type in (Command.EXPIRE, Command.TXN, Command.INCREMENT_WITH_TTL):
        command.time_ms += later_ms
    for one in command.sequence:
        moved(one, later_ms)
    return command


async def write_at_random(engine: Engine, random: Random, count: int) -> None:
    """Put, renew, increment, delete and expire keys at random, ignoring rejected commands."""
    group = await engine.tables.for_write(TABLE)
    commands = [moved(random_command(random), FUTURE_MS) for _ in range(count)]
    applied = [propose(engine, group, command) for command in commands]
    await asyncio.gather(*applied, return_exceptions=True)
