"""The changes that watchers receive are exactly the changes made to the table."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import example, given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.base.wire import checksum as crc32c
from regatta.pb.mvcc_pb2 import Command, Compare, KeyValue
from regatta.pb.regatta_pb2 import Change, WatchResponse
from regatta.raft import Entry
from regatta.storage import RaftLog, ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage._migration import update_catalogue
from regatta.tables.history._changes import encode_changes, read_changes
from testing.selection import examples
from testing.waiting import wait_until
from tests.unit.storage.commands import END, delete_op, keys, put_op, range_ends, sequences, txn_of
from tests.unit.storage.storage import GROUP, Applier, delete, put, running, settle

DEPTH_MAX = 4  # nesting depth of sequences
KEPT = -1  # the key keeps its current expiry time
NUMBER = re.compile(rb"-?[0-9]+")


def selects(key: bytes, range_end: bytes, candidate: bytes) -> bool:
    if not range_end:
        return candidate == key
    return key <= candidate and (range_end == END or candidate < range_end)


class Model:
    """A model of a table that records each change to a key."""

    def __init__(self) -> None:
        self.pairs: dict[bytes, KeyValue] = {}
        self.position = 0
        self.changes: list[Change] = []

    def apply(self, command: Command, revision: int) -> None:
        self._run(command, revision, 0, in_source=False)

    def _run(self, command: Command, revision: int, depth: int, *, in_source: bool) -> None:
        if command.HasField("source"):
            if in_source or command.source.previous != self.position:
                return
            self._execute(command, revision, depth, in_source=True)
            self.position = command.source.next
        else:
            self._execute(command, revision, depth, in_source=in_source)

    def _execute(self, command: Command, revision: int, depth: int, *, in_source: bool) -> None:
        key = command.kv.key
        if command.type == Command.PUT:
            self._put(key, command.kv.value, revision, command.kv.deadline_ms)
        elif command.type == Command.INCREMENT:
            before = self.pairs[key].value if key in self.pairs else b"0"
            if NUMBER.fullmatch(before):
                self._put(key, b"%d" % (int(before) + command.by), revision, KEPT)
        elif command.type == Command.TOUCH:
            most = command.pairs_max if command.range_end else 0
            selected = [
                pair for pair in sorted(self.pairs) if selects(key, command.range_end, pair)
            ]
            for one in selected[: most or None]:
                pair = self.pairs[one]
                if pair.deadline_ms:
                    pair.deadline_ms = max(pair.deadline_ms, command.kv.deadline_ms)
        elif command.type == Command.DELETE:
            whole = key == command.range_end == END
            steps = command.pairs_max and command.range_end and not whole
            self._delete(key, command.range_end, revision, command.pairs_max if steps else None)
            if whole:
                self.position = 0
        elif command.type == Command.TXN:
            holds = all(compare.key in self.pairs for compare in command.txn.compare)
            for operation in command.txn.success if holds else command.txn.failure:
                if operation.HasField("request_put"):
                    self._put(operation.request_put.key, operation.request_put.value, revision)
                else:
                    deleted = operation.request_delete_range
                    self._delete(deleted.key, deleted.range_end, revision)
        elif command.type == Command.SEQUENCE and depth < DEPTH_MAX:
            for one in command.sequence:
                self._run(one, revision, depth + 1, in_source=in_source)
        for pair in command.batch:
            if command.type == Command.PUT_BATCH and pair.key:
                self._put(pair.key, pair.value, revision)
            elif pair.key:
                self._delete(pair.key, b"", revision)

    def _put(self, key: bytes, value: bytes, revision: int, deadline_ms: int = 0) -> None:
        before = self.pairs.get(key, KeyValue(create_revision=revision))
        pair = KeyValue(
            key=key,
            value=value,
            create_revision=before.create_revision,
            mod_revision=revision,
            deadline_ms=before.deadline_ms if deadline_ms == KEPT else deadline_ms,
        )
        self.changes.append(Change(put=pair))
        self.pairs[key] = KeyValue()
        self.pairs[key].CopyFrom(pair)

    def _delete(self, key: bytes, end: bytes, revision: int, most: int | None = None) -> None:
        for one in sorted(pair for pair in self.pairs if selects(key, end, pair))[:most]:
            del self.pairs[one]
            self.changes.append(Change(deleted=one, revision=revision))

    def reported(
        self, after: int, key: bytes, range_end: bytes, *, keys_only: bool, newest_only: bool
    ) -> list[Change]:
        """Return the changes after a revision that a watcher must receive, as one response."""
        found = []
        last = {change.put.key or change.deleted: change for change in self.changes}
        for change in self.changes:
            name = change.put.key or change.deleted
            revision = change.put.mod_revision or change.revision
            is_old = last[name] is not change
            if revision <= after or not selects(key, range_end, name) or (newest_only and is_old):
                continue
            if change.HasField("put") and keys_only:
                change = Change(put=change.put)
                change.put.ClearField("value")
            found.append(change)
        return found


def entries_of(history: list[Command]) -> list[Entry]:
    return [
        Entry(1, index, data=command.SerializeToString())
        for index, command in enumerate(history, 1)
    ]


def reported(
    machine: StateMachine,
    history: list[Command],
    after: int = 0,
    key: bytes = END,
    range_end: bytes = END,
    *,
    keys_only: bool = False,
    newest_only: bool = False,
    log: RaftLog | None = None,
) -> list[Change]:
    """Return the changes that a watcher receives after a revision of an applied *history*.

    If *log* is given, the entries are read from it.
    """
    options = {"keys_only": keys_only, "newest_only": newest_only}
    with ReadSnapshot(machine.environment) as snapshot:
        table = snapshot.find(b"table")
        assert table is not None
        if log is None:
            entries = entries_of(history)[after:]
            found, _, _ = encode_changes(snapshot, table, entries, key, range_end, **options)
        else:
            found, last, _ = read_changes(
                snapshot, log, table, after, 1 << 30, key, range_end, **options
            )
            assert last == max(after, len(history))
    responses = [WatchResponse.FromString(one) for one in found]
    assert [response.revision for response in responses] == [len(history)] * len(responses)
    return [change for result in responses for change in result.changes]


txn_that_remakes = txn_of([], [put_op(b"a", b"1"), delete_op(b"a", b""), put_op(b"a", b"2")], [])


@pytest.mark.long
@settings(deadline=None, max_examples=examples(200))
@given(
    history=st.lists(sequences, max_size=10),
    after=st.integers(0, 5),
    key=keys,
    range_end=range_ends | st.just(b""),
    keys_only=st.booleans(),
    newest_only=st.booleans(),
)
@example([put(b"a"), txn_that_remakes], 0, b"a", b"", False, False)
def test_changes_match_model(
    history: list[Command],
    after: int,
    key: bytes,
    range_end: bytes,
    keys_only: bool,
    newest_only: bool,
) -> None:
    model = Model()
    for revision, command in enumerate(history, 1):
        model.apply(command, revision)
    with (
        TemporaryDirectory() as folder,
        running(StateMachine, Path(folder) / "it") as machine,
        running(RaftLog, Path(folder) / "log") as log,
    ):
        applier = Applier(machine)
        applier.apply(*history)
        if history:
            log.group(GROUP).append(entries_of(history))
            log.flush()
            wait_until(lambda: log.last_index(GROUP) == len(history))
        assert applier.key_values() == [model.pairs[pair] for pair in sorted(model.pairs)]
        for selected in ((END, END), (key, range_end)):
            expected = model.reported(
                after, *selected, keys_only=keys_only, newest_only=newest_only
            )
            for source in (None, log):
                assert expected == reported(
                    *(machine, history, after, *selected),
                    keys_only=keys_only,
                    newest_only=newest_only,
                    log=source,
                )


@pytest.mark.parametrize(
    "command",
    [
        delete(b"x"),
        delete(b"x", b"y"),
        delete(b"y", b"x"),
        Command(type=Command.DELETE_BATCH, batch=[KeyValue(key=b"x"), KeyValue(key=b"y")]),
        txn_of([], [delete_op(b"x", b""), delete_op(b"x", b"y")], []),
        txn_of([Compare(key=b"x")], [delete_op(b"a", b"")], [delete_op(b"x", b"")]),
        Command(type=Command.SEQUENCE, sequence=[delete(b"x"), delete(b"x", END)]),
    ],
    ids=["key", "range", "reversed", "batch", "transaction", "failure", "sequence"],
)
def test_delete_of_missing_keys_is_not_a_change(tmp_path: Path, command: Command) -> None:
    with running(StateMachine, tmp_path / "it") as machine:
        Applier(machine).apply(put(b"a"), command)
        assert reported(machine, [put(b"a"), command], after=1) == []


def test_small_range_delete_is_reported_as_keys_and_large_as_range(tmp_path: Path) -> None:
    most = limits.deleted_keys_max
    pairs = [KeyValue(key=b"%06d" % number) for number in range(2 * most + 1)]
    history = [
        Command(type=Command.PUT_BATCH, batch=pairs),
        delete(pairs[0].key, pairs[most].key),
        delete(pairs[most].key, END),
        put(b"a"),
        delete(END, END),
        delete(END, END),
    ]
    with running(StateMachine, tmp_path / "it") as machine:
        Applier(machine).apply(*history)
        changes = reported(machine, history, after=1)
    assert changes[:most] == [Change(deleted=pair.key, revision=2) for pair in pairs[:most]]
    assert changes[most] == Change(deleted=pairs[most].key, range_end=END, revision=3)
    assert [change.deleted for change in changes[most + 1 :]] == [b"", b"a"]


def test_range_deletes_in_one_entry_share_key_byte_limit(tmp_path: Path) -> None:
    size = limits.key_bytes_max
    count = limits.deleted_keys_bytes_max // size * 2
    pairs = [KeyValue(key=b"%0*d" % (size, number)) for number in range(count)]
    filled = Command(type=Command.PUT_BATCH, batch=pairs)
    deletes = [delete(pair.key, pair.key + b"\0") for pair in pairs]
    history = [filled, Command(type=Command.SEQUENCE, sequence=deletes)]
    with running(StateMachine, tmp_path / "it") as machine:
        Applier(machine).apply(*history)
        noted = ReadSnapshot(machine.environment).deleted_keys(GROUP, 1, 2)
        changes = reported(machine, history, after=1)
    assert len(noted[2]) <= limits.deleted_keys_bytes_max
    assert [change.deleted for change in changes] == [pair.key for pair in pairs]
    assert not changes[0].range_end
    assert changes[-1].range_end


def test_single_key_writes_store_no_deleted_keys(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "it") as machine:
        Applier(machine).apply(put(b"a"), put(b"b"), delete(b"a"), txn_that_remakes)
        with ReadSnapshot(machine.environment) as snapshot:
            assert snapshot.deleted_keys(GROUP, 1, 4) == {}
            assert snapshot.history(GROUP) == (0, 0)


def test_deleted_keys_are_dropped_with_their_entries(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "it") as machine:
        Applier(machine).apply(*[delete(b"x")] * 5)
        machine.drop_outcomes(GROUP, 3)
        settle(machine)
        assert list(ReadSnapshot(machine.environment).deleted_keys(GROUP, 1, 5)) == [4, 5]


def test_compacted_changes_are_no_longer_known(tmp_path: Path) -> None:
    history = [put(b"a"), put(b"b"), put(b"c")]
    with (
        running(StateMachine, tmp_path / "it") as machine,
        running(RaftLog, tmp_path / "log") as log,
    ):
        Applier(machine).apply(*history)
        group = log.group(GROUP)
        group.append(entries_of(history))
        group.compact(1, 1)
        log.flush()
        wait_until(lambda: log.last_index(GROUP) == 3)
        assert [change.put.key for change in reported(machine, history, 1, log=log)] == [b"b", b"c"]
        with pytest.raises(OutOfRange, match="after 0 are no longer known"):
            reported(machine, history, log=log)


def test_changes_applied_by_earlier_version_are_not_reported(tmp_path: Path) -> None:
    history = [put(b"a"), delete(b"x"), put(b"a")]
    with running(StateMachine, tmp_path / "it") as machine:
        applier = Applier(machine)
        applier.apply(*history[:2])
        store_level(machine.environment, 2)  # as earlier versions do at startup
        update_catalogue(machine.environment)
        applier.apply(history[2])
        assert ReadSnapshot(machine.environment).history(GROUP) == (0, 2)  # transfers still work


def store_level(environment: Environment, level: int) -> None:
    """Set the catalogue's level, which indicates what the version that wrote it has recorded."""
    counters = environment.read_meta(b"i")
    assert counters is not None
    content = level.to_bytes(2, "little") + counters[6:]
    environment.write_meta({b"i": crc32c(b"i" + content).to_bytes(4, "little") + content})
