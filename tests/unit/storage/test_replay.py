"""Entries and their outcomes suffice to update any part of a table, copied at any time."""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings, strategies as st

from regatta.cluster.replica.table_commands import sources_of
from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue, ResponseOp
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._snapshot_transfer import stored_transfers
from regatta.tables.snapshots.chunks import HEAD, IS_LAST
from testing.selection import examples
from tests.unit.storage.commands import END, keys, put_op, sequences, txn_of, with_source
from tests.unit.storage.storage import (
    ENTRY_HEAD,
    GROUP,
    Applier,
    delete,
    put,
    read_outcome,
    running,
    settle,
)

LAST = b"z"  # sorts after all other keys, so that a full copy always ends there


def chunk(
    applier: Applier,
    entries: list[tuple[int, bytes, bytes]],
    to: bytes,
    after: int = 0,
    last_key: bytes = b"",
) -> bytes:
    """Return a chunk with *entries*, and with the keys after *last_key* up to *to*.

    If *after* is set, the chunk continues a snapshot at that index, and is the last one.
    """
    state = applier.state()
    encoded = b"".join(
        ENTRY_HEAD.pack(index, len(command), len(marks)) + command + marks
        for index, command, marks in entries
    )
    head = HEAD.pack(
        *(after, state.applied_index, 1, 0, state.key_count, state.byte_count),
        *(state.incarnation, IS_LAST if after else 0, len(encoded)),
    )
    pairs = [value for value in applier.key_values() if last_key < value.key <= to]
    return head + encoded + ResponseOp.Range(kvs=pairs).SerializeToString()


def replay(path: Path, history: list[Command], copied_at: int, split: bytes = LAST) -> None:
    """Copy the keys up to *split* after *copied_at* entries, then the rest; compare the tables."""
    path.mkdir()
    with (
        running(StateMachine, path / "table") as machine,
        running(StateMachine, path / "copy") as target,
    ):
        applier, copied = Applier(machine), Applier(target)
        applier.apply(put(LAST), *history[:copied_at])
        first = applier.next_index
        add(target, chunk(applier, [], split))
        (there,) = stored_transfers(target.environment)
        applier.apply(*history[copied_at:])
        entries = [
            (index, command.SerializeToString(), read_outcome(machine.environment, GROUP, index))
            for index, command in enumerate(history[copied_at:], first)
        ]
        add(target, chunk(applier, entries, LAST, first - 1, there.last))
        positions = ReadSnapshot(machine.environment).positions(GROUP)
        state = Command(positions=sources_of(positions)).SerializeToString()
        target.install(GROUP, applier.next_index - 1, 1, b"members", state)
        settle(target)
        assert target.take_results() == [(0, False, b"")]
        assert copied.key_values() == applier.key_values()
        index = applier.next_index - 1
        assert ReadSnapshot(target.environment).history(GROUP) == (index, index)
        assert ReadSnapshot(target.environment).positions(GROUP) == positions


def add(target: StateMachine, content: bytes) -> None:
    target.add_chunk(GROUP, content)
    settle(target)
    ((code, _, text),) = target.take_results()
    assert not code, text


@settings(deadline=None, max_examples=examples(150))
@given(
    history=st.lists(sequences, max_size=10),
    copied_at=st.integers(0, 10),
    split=st.just(LAST) | keys,
)
@pytest.mark.long
def test_part_copied_at_any_time_converges_to_table(
    history: list[Command], copied_at: int, split: bytes
) -> None:
    with TemporaryDirectory() as folder:
        replay(Path(folder) / "it", history, copied_at, split)


def test_batch_that_empties_table_advances_position(tmp_path: Path) -> None:
    everything = with_source(delete(END, END), 1, 2)
    replay(tmp_path / "it", [with_source(put(b"a"), 0, 1), everything], 0)


two_pairs = put(b"a"), put(b"b")


@pytest.mark.parametrize(
    "history",
    [
        pytest.param(
            [
                *two_pairs,
                Command(
                    type=Command.DELETE,
                    kv=KeyValue(key=b"a"),
                    range_end=END,
                    prev_kvs=True,
                    pairs_max=1,
                ),
            ],
            id="a rejected command",
        ),
        pytest.param(
            [txn_of([Compare(key=b"c")], [put_op(b"a", b"1")], [put_op(b"b", b"1")])],
            id="a transaction with a false comparison",
        ),
        pytest.param(
            [
                *two_pairs,
                Command(type=Command.DELETE, kv=KeyValue(key=b"a"), range_end=END, pairs_max=1),
            ],
            id="a partly deleted range",
        ),
        pytest.param([with_source(put(b"a"), 3, 1)], id="a batch at the wrong position"),
    ],
)
def test_replay_without_outcomes_diverges(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, history: list[Command]
) -> None:
    replay(tmp_path / "with", history, 0)
    monkeypatch.setattr(f"{__name__}.read_outcome", lambda *_: b"")
    with pytest.raises(AssertionError):
        replay(tmp_path / "without", history, 0)


def test_outcomes_are_dropped_with_their_entries(tmp_path: Path) -> None:
    late = with_source(put(b"a"), 3, 1)
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(late, late, late)
        machine.drop_outcomes(GROUP, 2)
        settle(machine)
        marks = [read_outcome(machine.environment, GROUP, index) for index in (1, 2, 3)]
    assert marks[:2] == [b"", b""]
    assert marks[2] != b""
