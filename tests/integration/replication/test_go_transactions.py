"""Converted entries have the same effect as in Go Regatta, whatever keys they use."""

import asyncio
import random
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.pb.following_pb2 import TablePosition
from regatta.pb.mvcc_pb2 import Command, Compare
from regatta.pb.replication_pb2 import ReplicateCommand
from regatta.replication.go_regatta.effects import Converter
from regatta.replication.go_regatta.txn_keys import SkippedKeys, is_storable, storable_range
from regatta.tables.engine import Engine
from tests.integration.replication.go_regatta import (
    ODD_KEYS,
    Pairs,
    apply,
    odd_transaction,
    selected,
)
from tests.unit.cluster.replica.nodes import engine_in

STORABLE = [key for key in ODD_KEYS if is_storable(key)]


def storable(pairs: Pairs) -> Pairs:
    return {key: value for key, value in pairs.items() if is_storable(key)}


def test_adjusted_bounds_select_the_same_storable_keys() -> None:
    pairs = dict.fromkeys(STORABLE, b"")
    for key in ODD_KEYS:
        for end in ODD_KEYS:
            bounds = storable_range(key, end)
            assert (selected(pairs, *bounds) if bounds else []) == selected(pairs, key, end)
            assert not bounds or (is_storable(bounds[0]) and len(bounds[1]) <= limits.key_bytes_max)


async def store(engine: Engine, pairs: Pairs) -> None:
    """Replace the table's contents with the storable keys of *pairs*."""
    clear = Command(type=Command.DELETE, kv={"key": b"\0"}, range_end=b"\0")
    puts = [Command(kv={"key": key, "value": value}) for key, value in storable(pairs).items()]
    command = Command(type=Command.SEQUENCE, sequence=[clear, *puts]).SerializeToString()
    await engine.propose(await engine.tables.for_write(b"table"), command, adds_data=True)


@pytest.mark.parametrize("keys", [STORABLE, ODD_KEYS], ids=["storable keys", "any keys"])
@pytest.mark.quick_cases(1)
def test_transaction_has_same_effect_or_triggers_full_copy(
    tmp_path: Path, keys: list[bytes]
) -> None:
    async def run() -> int:
        draw, copy_count = random.Random(1), 0
        async with engine_in(tmp_path) as engine:
            for _ in range(40):
                before = {key: b"%d" % draw.randrange(2) for key in draw.sample(keys, 4)}
                await store(engine, before)
                for _ in range(25):
                    skipped = SkippedKeys(b"table")
                    for key in before.keys() - storable(before).keys():
                        skipped.add(key)
                    skipped.complete_at(1)
                    entry = ReplicateCommand(leader_index=2, command=odd_transaction(draw))
                    converter = Converter(
                        engine, TablePosition(table=b"table", revision=1), skipped
                    )
                    there, here = dict(before), storable(before)
                    apply(there, entry.command)
                    try:
                        async for batch in converter.batches([entry]):
                            apply(here, Command.FromString(batch.entries).sequence[0])
                    except OutOfRange:
                        copy_count += 1
                    else:
                        assert here == storable(there)
        return copy_count

    assert (asyncio.run(run()) > 0) == (keys is ODD_KEYS)


def test_skipped_keys_are_known_only_from_full_copy_to_last_converted_entry() -> None:
    skipped = SkippedKeys(b"table")
    skipped.complete_at(5)
    skipped.advance(6)
    skipped.advance(8)  # another node has converted entry 7
    for compare in Compare(), Compare(range_end=b"g"), Compare(key=b"k" * 2000):
        known = [revision for revision in range(10) if not skipped.may_affect(compare, revision)]
        assert known == [5, 6]


def test_every_range_is_uncertain_after_too_many_skipped_keys() -> None:
    skipped, compare = SkippedKeys(b"table"), Compare(key=b"x", range_end=b"y")
    skipped.complete_at(1)
    for number in range(limits.go_regatta_skipped_keys_max):
        skipped.add(b"%d" % number + bytes(1024))
    assert not skipped.may_affect(compare, 1)
    skipped.add(b"x" * 1025)
    assert skipped.may_affect(compare, 1)
