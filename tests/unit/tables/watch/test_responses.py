"""How changes are split into responses, what newest_only omits, and where a reader resumes."""

import random
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import InvalidArgument
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import Change, WatchResponse
from regatta.raft import Entry
from regatta.storage import ReadSnapshot, StateMachine
from regatta.tables.history._changes import encode_changes
from regatta.tables.watch.resume_tokens import WatchPosition, parse_token
from testing.selection import examples
from tests.unit.storage.commands import END
from tests.unit.storage.storage import Applier, delete, put, running

MIB = 1 << 20
INCARNATION = bytes(range(0, 256, 17))
Write = tuple[bytes, int | None]  # a key, and the size of its value or None for a delete
Keys = dict[bytes, tuple[int, int]]  # the revision and the size of each key's value


class History:
    """A table to which commands were applied, one for each revision."""

    def __init__(self, machine: StateMachine, commands: list[Command]) -> None:
        self._machine = machine
        self._entries = [
            Entry(1, index, data=command.SerializeToString())
            for index, command in enumerate(commands, 1)
        ]
        Applier(machine).apply(*commands)

    def responses(
        self, after: int = 0, last: int | None = None, **options: Any
    ) -> list[WatchResponse]:
        """Return the responses for a range of revisions; the snapshot also has all later ones."""
        with ReadSnapshot(self._machine.environment) as snapshot:
            found, _, _ = encode_changes(
                *(snapshot, snapshot.find(b"table"), self._entries[after:last], END, END),
                incarnation=INCARNATION,
                **options,
            )
        return [WatchResponse.FromString(one) for one in found]


@contextmanager
def history_of(commands: list[Command]) -> Iterator[History]:
    with TemporaryDirectory() as folder, running(StateMachine, Path(folder) / "it") as machine:
        yield History(machine, commands)


def command_of(writes: list[Write]) -> Command:
    steps = [delete(key) if size is None else put(key, bytes(size)) for key, size in writes]
    return Command(type=Command.SEQUENCE, sequence=steps)


def tables_of(revisions: list[list[Write]]) -> list[Keys]:
    """Return the table as of each revision, starting at 0."""
    tables: list[Keys] = [{}]
    for revision, writes in enumerate(revisions, 1):
        tables.append(dict(tables[-1]))
        for key, size in writes:
            if size is None:
                tables[-1].pop(key, None)
            else:
                tables[-1][key] = revision, size
    return tables


def revision_of(change: Change) -> int:
    return int(change.put.mod_revision or change.revision)


def table_after(changes: list[Change]) -> Keys:
    table: Keys = {}
    for change in changes:
        if change.HasField("put"):
            table[change.put.key] = change.put.mod_revision, len(change.put.value)
        else:
            table.pop(change.deleted, None)
    return table


writes = st.tuples(
    st.sampled_from([b"a", b"b", b"c", b"d", b"e"]),
    st.sampled_from([None, 0, 10, 400_000, 1_100_000]),
)


@pytest.mark.long
@settings(deadline=None, max_examples=examples(60))
@given(
    revisions=st.lists(st.lists(writes, min_size=1, max_size=6), min_size=1, max_size=8),
    newest_only=st.booleans(),
    random_=st.randoms(use_true_random=False),
)
def test_each_response_yields_table_state_at_its_revision(
    revisions: list[list[Write]], newest_only: bool, random_: random.Random
) -> None:
    """The reader takes any number of entries at once, and resumes after any response."""
    revisions = [[], *revisions]
    tables, received = tables_of(revisions), []
    position = WatchPosition(1, INCARNATION)
    with history_of(list(map(command_of, revisions))) as history:
        while position.sent_count or position.revision < len(revisions):
            after = position.revision - (position.sent_count > 0)
            last = random_.randint(after + 1, len(revisions))
            resumed = position.revision, position.sent_count
            found = history.responses(after, last, newest_only=newest_only, resumed=resumed)
            position = WatchPosition(last, INCARNATION)
            for response in found[: random_.randint(1, 3)]:
                received += response.changes
                complete = response.revision - response.more
                applied = [one for one in received if revision_of(one) <= complete]
                assert table_after(applied) == tables[complete]
                assert response.ByteSize() < 3 * MIB + 1000
                position = parse_token(response.resume_token, "token")
                assert position.token == response.resume_token
                assert position[:2] == (response.revision, INCARNATION)
        assert table_after(received) == tables[-1]
        if not newest_only:
            assert received == [
                change for result in history.responses() for change in result.changes
            ]


@pytest.mark.parametrize("later", [put(b"k", b"new"), delete(b"k")], ids=["put", "delete"])
def test_put_is_not_omitted_for_change_in_later_response(later: Command) -> None:
    with history_of([put(b"k", b"old"), later]) as history:
        (response,) = history.responses(last=1, newest_only=True)
    assert [change.put.value for change in response.changes] == [b"old"]


def test_delete_is_not_omitted_for_put_in_later_response() -> None:
    with history_of([put(b"k"), delete(b"k"), put(b"k")]) as history:
        (response,) = history.responses(1, 2, newest_only=True)
    assert [change.deleted for change in response.changes] == [b"k"]


def test_deleted_range_is_never_omitted() -> None:
    pairs = [KeyValue(key=b"k%d" % number) for number in range(limits.deleted_keys_max + 1)]
    filled = Command(type=Command.PUT_BATCH, batch=pairs)
    with history_of([filled, put(b"k"), delete(b"k", b"l"), put(b"k")]) as history:
        (response,) = history.responses(1, newest_only=True)
    found = [(revision_of(change), change.range_end) for change in response.changes]
    assert found == [(3, b"l"), (4, b"")]


@pytest.mark.parametrize(
    ("key_count", "size", "count"), [(500, 10, 3000), (5, 100_000, 50), (1, 2 * MIB, 4)]
)
def test_hot_keys_are_sent_once(key_count: int, size: int, count: int) -> None:
    commands = [put(b"%d" % (number % key_count), bytes(size)) for number in range(count)]
    with history_of(commands) as history:
        (response,) = history.responses(newest_only=True)
    assert list(map(revision_of, response.changes)) == list(range(count + 1))[-key_count:]


@pytest.mark.parametrize(
    "token",
    [
        *("5", "abc", "-", "5-", "5-00", f"5-{'A' * 32}", f"5-{'a' * 32}\n", f"{2**64}-{'a' * 32}"),
        *(f"5-{'a' * 32}-{suffix}" for suffix in ("", "0", "-1", "x", "1-state", "9" * 20)),
        f"1-{'a' * 32}-1",
    ],
)
def test_malformed_token_is_rejected(token: str) -> None:
    with pytest.raises(InvalidArgument, match=r"^the field must be the resume_token"):
        parse_token(token, "the field")
