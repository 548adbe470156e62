"""Feeds a table with simulated Kafka batches inside the daemon, and checks the table after a cut.

A record is determined by its partition and offset, so the positions determine the table's contents.
"""

import asyncio
import itertools
import os

from regatta.base.errors import Aborted
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine, Position
from tests.unit.cluster.replica.nodes import apply_batch

TABLE = b"fed"
PARTITIONS = (0, 1)
KEYS_A_PARTITION = 5
PAUSE_S = 0.05  # so that the trace also has batches with only client writes


def key_of(partition: int, offset: int) -> bytes:
    """Return the key of a record."""
    return b"fed-%d/%d" % (partition, offset % KEYS_A_PARTITION)


def is_skipped(offset: int) -> bool:
    """Return whether a record is invalid, and must be skipped."""
    return offset % 6 == 5


def is_delete(offset: int) -> bool:
    """Return whether a record deletes its key."""
    return offset % 4 == 3


def batch(partition: int, first: int, stop: int) -> Command:
    """Return the command for the records in [first, stop)."""
    found = Command(type=Command.SEQUENCE)
    stored = [offset for offset in range(first, stop) if not is_skipped(offset)]
    for offset in stored:
        kind = Command.DELETE_BATCH if is_delete(offset) else Command.PUT_BATCH
        pair = KeyValue(key=key_of(partition, offset), value=b"%d" % offset)
        found.sequence.add(type=kind, batch=[pair])
    found.source.topic, found.source.partition = TABLE.decode(), partition
    found.source.previous, found.source.next = first, stop
    found.source.skipped = stop - first - len(stored)
    return found


async def feed(engine: Engine, notes: int) -> None:
    """Feed the table forever from its stored positions, logging applied batches to *notes*.

    Each batch is proposed twice, concurrently with others, and is rejected the second time.
    """
    for turn in itertools.count(1):
        stored = {position.partition: position.next for position in engine.positions(TABLE)}
        await asyncio.gather(
            *[feed_partition(engine, notes, n, stored.get(n, 0), turn % 4) for n in PARTITIONS]
        )
        await asyncio.sleep(PAUSE_S)


async def feed_partition(engine: Engine, notes: int, partition: int, first: int, size: int) -> None:
    """Propose concurrent batches of up to *size* records."""
    begins = [first, first + size, first + 2 * size]
    commands = [batch(partition, begin, begin + size) for begin in begins]
    payloads = [
        Command(type=Command.SEQUENCE, sequence=[command]) for command in commands for _ in (1, 2)
    ]
    outcomes = await asyncio.gather(
        *[apply_batch(engine, TABLE, payload.SerializeToString()) for payload in payloads],
        return_exceptions=True,
    )
    refused = [isinstance(outcome, Aborted) for outcome in outcomes]
    assert refused == [False, bool(size)] * len(begins), outcomes
    os.write(notes, b"fed %d %d\n" % (partition, first + size * len(begins)))


def check_fed(positions: list[Position], pairs: dict[bytes, bytes], fed: dict[int, int]) -> None:
    """Assert that *pairs* match *positions*, which must have reached the offsets in *fed*."""
    expected: dict[bytes, bytes] = {}
    for position in positions:
        skipped_count = sum(map(is_skipped, range(position.next)))
        assert (position.applied, position.skipped) == (
            position.next - skipped_count,
            skipped_count,
        ), position
        for offset in itertools.filterfalse(is_skipped, range(position.next)):
            expected[key_of(position.partition, offset)] = b"%d" % offset
            if is_delete(offset):
                del expected[key_of(position.partition, offset)]
    assert pairs == expected, f"{positions} with {pairs}"
    found = {position.partition: position.next for position in positions}
    for partition, reported in fed.items():
        assert found.get(partition, 0) >= reported, f"{positions} after {fed} was acknowledged"
