"""The parts of a restore: their effects, their order, and when the table is replaced."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base.errors import Code
from regatta.base.wire._key_values import take_records
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import Position, ReadSnapshot, StateMachine
from regatta.storage._backup import records_of
from regatta.tables.snapshots.chunks import HEAD
from testing.selection import examples
from tests.unit.storage.commands import sequences
from tests.unit.storage.positions import positions, sequence, source
from tests.unit.storage.storage import (
    ENTRY_HEAD,
    GROUP,
    Applier,
    delete,
    put,
    read_outcome,
    running,
)

DONE = (0, False, b"")
ONE, OTHER, LIFE = b"1" * 16, b"2" * 16, b"3" * 16


@pytest.fixture
def applier(tmp_path: Path) -> Iterator[Applier]:
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        applier.apply(put(b"old"))
        yield applier


def part(previous: int, position: int, *keys: bytes, of: bytes = ONE) -> Command:
    restore = Command.Restore(id=of, previous=previous, next=position)
    pairs = [KeyValue(key=key, value=b"new") for key in keys]
    return Command(type=Command.PUT_BATCH, batch=pairs, restore=restore)


def end(position: int, *, of: bytes = ONE) -> Command:
    restore = Command.Restore(id=of, previous=position, next=position, incarnation=LIFE)
    return Command(type=Command.DUMMY, restore=restore)


def position(applier: Applier) -> int | None:
    found = ReadSnapshot(applier.machine.environment).restoring(GROUP)
    return found and found.position


def test_restore_replaces_table_atomically(applier: Applier) -> None:
    before = applier.state()
    assert applier.apply(part(0, 5, b"a", b"b"), part(5, 9, b"c")) == [DONE, DONE]
    assert applier.pairs() == {b"old": b"value"}
    assert position(applier) == 9
    assert applier.apply(end(9)) == [DONE]
    assert applier.pairs() == {b"a": b"new", b"b": b"new", b"c": b"new"}
    after = applier.state()
    assert (after.key_count, after.incarnation) == (3, LIFE)
    assert after.group == before.group
    assert min(kv.create_revision for kv in applier.key_values()) > before.applied_index
    assert position(applier) is None
    # The restore's key changes are unknown, but a snapshot transfer can still continue.
    history = ReadSnapshot(applier.machine.environment).history(GROUP)
    assert history == (0, after.applied_index)


def test_writes_continue_during_restore_and_are_replaced(applier: Applier) -> None:
    applier.apply(part(0, 5, b"a"), put(b"old", b"newer"), put(b"more"))
    assert applier.pairs() == {b"old": b"newer", b"more": b"value"}
    applier.apply(end(5), put(b"later"))
    assert applier.pairs() == {b"a": b"new", b"later": b"value"}


def test_duplicate_or_early_part_has_no_effect(applier: Applier) -> None:
    applier.apply(part(0, 5, b"a"))
    codes = [code for code, _, _ in applier.apply(part(0, 5, b"x"), part(7, 9, b"y"), end(7))]
    assert codes == [Code.ABORTED] * 3
    assert position(applier) == 5
    applier.apply(end(5))
    assert applier.pairs() == {b"a": b"new"}


def test_new_restore_cancels_previous_one(applier: Applier) -> None:
    applier.apply(part(0, 5, b"a"), part(0, 3, b"b", of=OTHER))
    assert applier.apply(part(5, 9, b"c"))[0][0] == Code.ABORTED
    applier.apply(end(3, of=OTHER))
    assert applier.pairs() == {b"b": b"new"}


def end_with(position: int, *sources: Command.Source) -> Command:
    last = end(position)
    last.sequence.extend([Command(pairs_max=7, source=one) for one in sources])
    return last


def test_restore_sets_kafka_positions(applier: Applier) -> None:
    applier.apply(
        sequence(source=source(0, 5, complete_ms=9_000)), sequence(source=source(0, 5, partition=1))
    )
    applier.apply(part(0, 5, b"a"))
    sources = [
        source(0, 8, skipped=1, leader_epoch=2, complete_ms=4_000),
        source(0, 3, partition=2),
    ]
    assert applier.apply(end_with(5, *sources)) == [DONE]
    assert applier.pairs() == {b"a": b"new"}
    assert positions(applier) == [
        Position("topic", 0, 8, 7, 1, b"", 2, 4_000),
        Position("topic", 2, 3, 7, 0, b""),
    ]


def test_restore_cannot_finish_while_table_is_ahead_in_topic(applier: Applier) -> None:
    applier.apply(sequence(source=source(0, 5)), part(0, 5, b"a"))
    before = positions(applier)
    assert applier.apply(end_with(5, source(4, 4)))[0][0] == Code.ABORTED
    assert (applier.pairs(), positions(applier)) == ({b"old": b"value"}, before)
    assert applier.apply(part(5, 6, b"b"), end_with(6, source(5, 5))) == [DONE, DONE]
    assert applier.pairs() == {b"a": b"new", b"b": b"new"}


def test_restore_without_positions_rewinds_topics(applier: Applier) -> None:
    applier.apply(sequence(source=source(0, 5)), part(0, 5, b"a"), end(5))
    assert positions(applier) == []


def test_restore_can_be_cancelled(applier: Applier) -> None:
    applier.apply(part(0, 5, b"a"), Command(type=Command.DUMMY, restore=Command.Restore()))
    assert position(applier) is None
    assert applier.apply(end(5))[0][0] == Code.ABORTED
    assert applier.pairs() == {b"old": b"value"}


def test_empty_backup_empties_table(applier: Applier) -> None:
    assert applier.apply(end(0)) == [DONE]
    assert applier.pairs() == {}


def test_backup_may_contain_deletes(applier: Applier) -> None:
    gone = delete(b"b", b"d")
    gone.restore.CopyFrom(Command.Restore(id=ONE, previous=5, next=9))
    applier.apply(part(0, 5, b"a", b"b", b"c", b"d"), gone, end(9))
    assert applier.pairs() == {b"a": b"new", b"d": b"new"}


def test_malformed_part_changes_nothing(applier: Applier) -> None:
    short = part(0, 5, b"a", of=b"short")
    assert applier.apply(short)[0][0] == Code.INTERNAL
    assert position(applier) is None


def test_restore_survives_restart(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        Applier(machine).apply(part(0, 5, b"a"))
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        applier.apply(part(5, 9, b"b"), end(9))
        assert applier.pairs() == {b"a": b"new", b"b": b"new"}


# Backup records, whose chunks are read at different times.


def carried_out(records: bytes) -> dict[bytes, bytes]:
    """Return the keys and values that result from applying the records, without their TTLs."""
    found: dict[bytes, bytes] = {}
    at = 0
    while at < len(records):
        kind, fields, at = take_records(records, at, 40)
        command = Command.FromString(fields)
        for pair in command.batch:
            if kind == Command.PUT_BATCH:
                found[pair.key] = pair.value
            elif kind == Command.DELETE_BATCH:
                found.pop(pair.key, None)
        if kind == Command.DELETE:
            high = command.range_end
            for key in [key for key in found if command.kv.key <= key]:
                if high == b"\0" or key < high:
                    del found[key]
    return found


@settings(max_examples=examples(60))
@given(
    history=st.lists(sequences, max_size=8),
    copied_at=st.integers(0, 8),
    last=st.sampled_from([b"a", b"b", b"bc", b"d"]),
)
def test_backup_equals_table_at_end_of_backup(
    tmp_path_factory: pytest.TempPathFactory, history: list[Command], copied_at: int, last: bytes
) -> None:
    path = tmp_path_factory.mktemp("backup")
    with running(StateMachine, path / "data") as machine:
        applier = Applier(machine)
        for command in history[:copied_at]:
            applier.apply(command)
        first = [kv for kv in applier.key_values() if kv.key <= last]
        records, key = records_of(b"table", chunk_with(b"", first), b"")
        assert key == (first[-1].key if first else b"")
        entries = b""
        for command in history[copied_at:]:
            index = applier.next_index
            applier.apply(command)
            marks, encoded = (
                read_outcome(machine.environment, GROUP, index),
                command.SerializeToString(),
            )
            entries += ENTRY_HEAD.pack(index, len(encoded), len(marks)) + encoded + marks
        rest = [kv for kv in applier.key_values() if kv.key > key]
        records += records_of(b"table", chunk_with(entries, rest), key)[0]
        assert carried_out(records) == applier.pairs()


def chunk_with(entries: bytes, pairs: list[KeyValue]) -> bytes:
    """Return a chunk with these entries and keys."""
    encoded = b""
    for pair in pairs:
        message = pair.SerializeToString()
        encoded += b"\x0a" + varint(len(message)) + message
    return HEAD.pack(1, 2, 1, 0, 0, 0, LIFE, 0, len(entries)) + entries + encoded


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80, value >> 7])


def test_duplicate_records_are_applied_once() -> None:
    pairs = [KeyValue(key=b"%d" % number, value=b"value") for number in range(3)]
    records, _ = records_of(b"table", chunk_with(b"", pairs), b"")
    size = len(records) // 3
    doubled = b"".join(records[at : at + size] * 2 for at in range(0, len(records), size))
    kind, fields, end_at = take_records(doubled, 0, 1000)
    assert (kind, end_at) == (Command.PUT_BATCH, len(doubled))
    assert Command.FromString(fields).batch == pairs


def test_incomplete_record_is_not_consumed() -> None:
    records, _ = records_of(b"table", chunk_with(b"", [KeyValue(key=b"key", value=b"value")]), b"")
    for size in range(len(records)):
        assert take_records(records[:size], 0, 1000) == (Command.DUMMY, b"", 0)


@pytest.mark.parametrize(
    "record",
    [
        b"\xff" * 8,  # an impossible size
        b"\x02" + bytes(7) + b"\xff\xff",
        b"\x02" + bytes(7) + b"\x10\x05",  # a transaction
        b"\x02" + bytes(7) + b"\x1a\x00",  # without a key
    ],
)
def test_malformed_record_is_rejected(record: bytes) -> None:
    with pytest.raises(ValueError, match="a record is malformed"):
        take_records(record, 0, 1000)
