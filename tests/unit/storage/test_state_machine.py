"""The state machine: its results for log entries, and what it stores."""

import random
import signal
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base.errors import Code
from regatta.base.wire import checksum
from regatta.pb.mvcc_pb2 import Command, CommandResult, Compare, KeyValue, RequestOp, Txn
from regatta.raft import Entry, EntryKind
from regatta.storage import ReadSnapshot, StateMachine
from testing.selection import examples
from testing.virtual_time import are_asleep
from testing.waiting import wait_until
from tests.unit.storage.storage import (
    GROUP,
    META_GROUP,
    Applier,
    check_pages,
    delete,
    dump,
    keep_no_history,
    put,
    running,
    settle,
)

WHOLE = (b"\0", b"\0")  # key and range_end of a whole table


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "data"


@pytest.fixture
def applier(path: Path) -> Iterator[Applier]:
    with running(StateMachine, path) as machine:
        yield Applier(machine)


def batch(kind: Command.CommandType, *pairs: tuple[bytes, bytes]) -> Command:
    return Command(type=kind, batch=[KeyValue(key=key, value=value) for key, value in pairs])


def op_put(key: bytes, value: bytes = b"value", *, prev_kv: bool = False) -> RequestOp:
    return RequestOp(request_put=RequestOp.Put(key=key, value=value, prev_kv=prev_kv))


def op_delete(key: bytes, range_end: bytes = b"", *, prev_kv: bool = False) -> RequestOp:
    body = RequestOp.DeleteRange(key=key, range_end=range_end, count=True, prev_kv=prev_kv)
    return RequestOp(request_delete_range=body)


def op_range(key: bytes, range_end: bytes = b"") -> RequestOp:
    return RequestOp(request_range=RequestOp.Range(key=key, range_end=range_end))


def txn(
    *success: RequestOp, failure: tuple[RequestOp, ...] = (), compare: list[Compare]
) -> Command:
    return Command(type=Command.TXN, txn=Txn(compare=compare, success=success, failure=failure))


def sequence(*commands: Command) -> Command:
    return Command(type=Command.SEQUENCE, sequence=commands)


def assert_counts_are_true(applier: Applier) -> None:
    """Assert that the table's counters match a scan of it."""
    state = applier.state()
    found = applier.key_values()
    assert state.key_count == len(found)
    stored_bytes = 0
    for kv in found:
        tail = KeyValue(create_revision=kv.create_revision, mod_revision=kv.mod_revision)
        tail.value = kv.value
        stored_bytes += 8 + len(kv.key) + 4 + len(tail.SerializeToString())
    assert state.byte_count == stored_bytes


# Stored data.


def test_record_is_stored_as_documented(path: Path) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"key", b"old"), put(b"other"), put(b"key", b"new"))
        table_id = applier.state().table_id
    data, _ = dump(path)
    key = struct.pack(">Q", table_id) + b"key"
    tail = KeyValue(create_revision=1, mod_revision=3, value=b"new").SerializeToString()
    assert data[key] == struct.pack("<I", checksum(key + tail)) + tail
    assert len(data) == 2


def test_empty_value_is_stored(applier: Applier) -> None:
    applier.apply(put(b"key", b""))
    assert applier.pairs() == {b"key": b""}
    assert_counts_are_true(applier)


def test_largest_key_and_value_fit(applier: Applier) -> None:
    key, value = b"k" * 1024, b"v" * (2 << 20)
    applier.apply(put(key, value))
    assert applier.pairs() == {key: value}


def test_empty_entry_only_advances_applied_index(applier: Applier) -> None:
    before, empty, after = applier.apply(put(b"a"), b"", put(b"b"))
    assert (before, empty, after) == ((0, False, b""),) * 3
    assert applier.pairs() == {b"a": b"value", b"b": b"value"}
    assert applier.state().applied_index == 3


def test_membership_is_stored_with_data(path: Path) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"a"))
        assert applier.state().membership == b""
        machine.set_membership(GROUP, b"one", 2, 7)
        settle(machine)
        assert machine.take_results() == [(0, False, b"")]
    with running(StateMachine, path) as machine:
        state = Applier(machine).state()
        assert (state.membership, state.applied_index, state.applied_term) == (b"one", 2, 7)
        machine.set_membership(GROUP, b"replayed", 2, 7)
        machine.set_membership(GROUP, b"two", 3, 7)
        settle(machine)
        assert Applier(machine).state().membership == b"two"
        assert Applier(machine).pairs() == {b"a": b"value"}


def test_initial_membership_is_set_only_once(path: Path) -> None:
    with running(StateMachine, path) as machine:
        machine.set_membership(META_GROUP, b"first")
        machine.set_membership(META_GROUP, b"second")
        settle(machine)
        assert machine.take_results() == [(0, False, b"")] * 2
        (catalogue,) = ReadSnapshot(machine.environment).groups()
        assert (catalogue.membership, catalogue.applied_index) == (b"first", 0)


def test_new_table_gets_catalogue_membership(path: Path) -> None:
    with running(StateMachine, path) as machine:
        machine.set_membership(META_GROUP, b"members")
        machine.apply(META_GROUP, [Entry(1, 1, data=create(b"table"))])
        settle(machine)
        found = ReadSnapshot(machine.environment).find(b"table")
        assert found is not None
        assert found.membership == b"members"


def test_longest_membership_fits(path: Path) -> None:
    name, members = b"n" * 255, b"m" * 512
    with running(StateMachine, path) as machine:
        machine.set_membership(META_GROUP, members)
        machine.apply(META_GROUP, [Entry(1, 1, data=create(name))])
        settle(machine)
        found = ReadSnapshot(machine.environment).find(name)
        assert found is not None
        assert (found.name, found.membership) == (name, members)
        for size in (0, 513):
            with pytest.raises(ValueError, match=f"invalid membership size: {size} bytes"):
                machine.set_membership(META_GROUP, bytes(size))


def test_applied_index_is_stored_with_data(path: Path) -> None:
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"a"), put(b"b"))
        machine.apply(GROUP, [Entry(9, 3, EntryKind.CONF_CHANGE, b"not a command")])
        settle(machine)
    with running(StateMachine, path) as machine:
        state = Applier(machine).state()
        assert (state.applied_index, state.applied_term) == (3, 9)


# Results.


def test_results_are_in_entry_order(applier: Applier) -> None:
    commands = [delete(b"%03d" % i, count=True) for i in range(300)]
    applier.apply(*[put(b"%03d" % i) for i in range(0, 300, 3)])
    results = [CommandResult.FromString(result) for _, _, result in applier.apply(*commands)]
    deleted = [result.responses[0].response_delete_range.deleted for result in results]
    assert deleted == [int(i % 3 == 0) for i in range(300)]


def test_put_returns_previous_value_on_request(applier: Applier) -> None:
    (_, _, first), (_, _, second), (_, _, silent) = applier.apply(
        put(b"key", b"one", prev_kvs=True), put(b"key", b"two", prev_kvs=True), put(b"key")
    )
    assert not CommandResult.FromString(first).responses[0].response_put.HasField("prev_kv")
    previous = CommandResult.FromString(second).responses[0].response_put.prev_kv
    assert previous == KeyValue(key=b"key", create_revision=1, mod_revision=1, value=b"one")
    assert silent == b""


def test_delete_returns_previous_values_on_request(applier: Applier) -> None:
    applier.apply(put(b"a", b"1"), put(b"b", b"2"), put(b"c", b"3"))
    ((_, _, result),) = applier.apply(delete(b"a", b"c", prev_kvs=True))
    response = CommandResult.FromString(result).responses[0].response_delete_range
    assert [(kv.key, kv.value) for kv in response.prev_kvs] == [(b"a", b"1"), (b"b", b"2")]
    assert response.deleted == 2
    assert applier.pairs() == {b"c": b"3"}


def test_delete_is_rejected_if_previous_values_exceed_response_limit(applier: Applier) -> None:
    applier.apply(*[put(b"%d" % i, bytes(1 << 20)) for i in range(5)])
    ((code, _, text),) = applier.apply(delete(*WHOLE, prev_kvs=True))
    assert (code, text) == (
        Code.RESOURCE_EXHAUSTED,
        b"the previous values exceed 4 MiB; nothing was changed",
    )
    assert applier.state().key_count == 5
    assert_counts_are_true(applier)


# Replay.


def test_replaying_applied_entries_changes_nothing(path: Path) -> None:
    with running(StateMachine, path) as machine:
        Applier(machine).apply(put(b"key", b"one"), delete(b"key"), put(b"key", b"three"))
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.next_index = 1
        before = applier.key_values()
        applier.apply(put(b"key", b"one"), delete(b"key"), put(b"key", b"three"))
        assert applier.key_values() == before
        assert applier.state().applied_index == 3


def test_entry_after_gap_is_never_applied(applier: Applier) -> None:
    applier.apply(put(b"key"))
    applier.next_index = 3
    applier.queue(put(b"key", b"after the gap"))
    wait_until(lambda: applier.machine.failure)
    assert "a write failed" in str(applier.machine.failure)
    assert applier.pairs() == {b"key": b"value"}
    assert applier.machine.take_results() == []


# Malformed commands.

HALF = txn(op_put(b"half"), op_put(b"done"), compare=[]).txn.SerializeToString()
MALFORMED = {
    "no message": b"\x07",
    "no key": put(b"").SerializeToString(),
    "key too long": put(b"k" * 1025).SerializeToString(),
    "delete without a key": delete(b"").SerializeToString(),
    "a truncated transaction": b"\x10\x05\x3a" + bytes([len(HALF) + 1]) + HALF + b"\x12",
    "a transaction with a malformed operation": b"\x10\x05\x3a"
    + bytes([len(HALF) + 3])
    + HALF
    + b"\x12\x01\x07",
    "a malformed KeyValue in a batch": b"\x10\x03\x32\x01\x07",
    "an overlong key in a batch": batch(Command.PUT_BATCH, (b"k" * 1025, b"")).SerializeToString(),
    "sequences too deep": sequence(
        sequence(sequence(sequence(sequence(put(b"deep")))))
    ).SerializeToString(),
}


@pytest.mark.parametrize("payload", MALFORMED.values(), ids=MALFORMED)
def test_malformed_command_is_rejected_and_others_are_applied(
    applier: Applier, payload: bytes
) -> None:
    before, bad, after = applier.apply(put(b"before"), payload, put(b"after"))
    assert bad[0] == Code.INTERNAL
    assert bad[2]
    assert (before, after) == ((0, False, b""),) * 2
    assert applier.pairs() == {b"before": b"value", b"after": b"value"}
    assert applier.state().applied_index == 3
    assert_counts_are_true(applier)


def test_entry_for_unknown_group_returns_error(applier: Applier) -> None:
    applier.machine.apply(77777, [Entry(1, 1, data=put(b"key").SerializeToString())])
    settle(applier.machine)
    ((code, _, text),) = applier.machine.take_results()
    assert (code, text) == (Code.INTERNAL, b"the log names a group that does not exist")
    assert applier.machine.failure is None


# Transactions, batches, sequences.


def test_transaction_returns_response_for_each_operation(applier: Applier) -> None:
    applier.apply(put(b"a", b"1"), put(b"b", b"2"))
    ((code, failed, result),) = applier.apply(
        txn(
            op_range(b"a"),
            op_put(b"a", b"3", prev_kv=True),
            op_delete(b"b"),
            op_range(*WHOLE),
            compare=[Compare(key=b"a", value=b"1")],
        )
    )
    assert (code, failed) == (0, False)
    responses = CommandResult.FromString(result).responses
    assert responses[0].response_range.kvs[0].value == b"1"
    assert responses[1].response_put.prev_kv.value == b"1"
    assert responses[2].response_delete_range.deleted == 1
    assert [(kv.key, kv.value) for kv in responses[3].response_range.kvs] == [(b"a", b"3")]
    assert_counts_are_true(applier)


def test_failure_branch_is_reported(applier: Applier) -> None:
    compare = [Compare(key=b"missing")]
    results = applier.apply(txn(op_put(b"a"), failure=(op_put(b"b"),), compare=compare))
    assert [failed for _, failed, _ in results] == [True]
    assert applier.pairs() == {b"b": b"value"}


@pytest.mark.parametrize(
    ("result", "holds"),
    [("EQUAL", "b"), ("GREATER", "a"), ("LESS", "c"), ("NOT_EQUAL", "ac")],
)
def test_comparisons_order_values_as_bytes(applier: Applier, result: str, holds: str) -> None:
    applier.apply(put(b"key", b"b"))
    for value in "abc":
        compare = Compare(key=b"key", value=value.encode(), result=getattr(Compare, result))
        ((_, failed, _),) = applier.apply(txn(compare=[compare]))
        assert failed == (value not in holds)


def test_oversized_response_rolls_back_transaction(applier: Applier) -> None:
    applier.apply(*[put(b"big%d" % i, bytes(1 << 20)) for i in range(3)])
    ranges = [op_range(b"big", b"bih")] * 6
    ((code, _, text),) = applier.apply(
        txn(op_put(b"new"), op_delete(b"big0"), *ranges, *ranges, compare=[])
    )
    assert code == Code.RESOURCE_EXHAUSTED
    assert b"nothing was changed" in text
    assert sorted(applier.pairs()) == [b"big0", b"big1", b"big2"]
    assert_counts_are_true(applier)


def test_rejected_command_in_sequence_does_not_affect_others(applier: Applier) -> None:
    ((code, _, _),) = applier.apply(
        sequence(put(b""), txn(op_put(b"a"), op_put(b"b"), compare=[]), put(b"c"))
    )
    assert code == Code.INTERNAL
    assert sorted(applier.pairs()) == [b"a", b"b", b"c"]
    assert_counts_are_true(applier)


def test_dummy_command_does_nothing(applier: Applier) -> None:
    assert applier.apply(Command(type=Command.DUMMY)) == [(0, False, b"")]
    assert applier.state().applied_index == 1


keys = st.sampled_from([b"a", b"aa", b"b", b"c\xff", b"d" * 1024])
ends = st.one_of(st.none(), st.sampled_from([b"b", b"c", b"\0", b"a", b"\xff"]))
values = st.sampled_from([b"", b"1", b"2" * 200, b"3" * 5000])
pairs = st.lists(st.tuples(keys, values), max_size=4)
operations = st.one_of(
    st.builds(op_put, keys, values, prev_kv=st.booleans()),
    st.builds(op_delete, keys, ends.map(lambda end: end or b""), prev_kv=st.booleans()),
    st.builds(op_range, keys, ends.map(lambda end: end or b"")),
)
simple = st.one_of(
    st.builds(put, keys, values, prev_kvs=st.booleans()),
    st.builds(delete, keys, ends, prev_kvs=st.booleans(), count=st.booleans()),
    st.just(delete(*WHOLE)),
    pairs.map(lambda some: batch(Command.PUT_BATCH, *some)),
    pairs.map(lambda some: batch(Command.DELETE_BATCH, *some)),
    st.just(put(b"")),
    st.builds(
        lambda success, failure, compare: txn(*success, failure=tuple(failure), compare=compare),
        st.lists(operations, max_size=4),
        st.lists(operations, max_size=2),
        st.lists(
            st.builds(lambda key, value: Compare(key=key, value=value), keys, values), max_size=1
        ),
    ),
)
commands = st.one_of(simple, st.lists(simple, max_size=3).map(lambda some: sequence(*some)))


def in_range(key: bytes, start: bytes, end: bytes) -> bool:
    return key == start if not end else key >= start and (end == b"\0" or key < end)


def model_apply(model: dict[bytes, bytes], command: Command) -> None:
    """Apply *command* to the dict that models a table."""

    def remove(start: bytes, end: bytes) -> None:
        for key in [key for key in model if in_range(key, start, end)]:
            del model[key]

    if command.type == Command.PUT and command.kv.key:
        model[command.kv.key] = command.kv.value
    elif command.type == Command.DELETE:
        remove(command.kv.key, command.range_end)
    elif command.type == Command.PUT_BATCH:
        model.update((kv.key, kv.value) for kv in command.batch)
    elif command.type == Command.DELETE_BATCH:
        for kv in command.batch:
            model.pop(kv.key, None)
    elif command.type == Command.SEQUENCE:
        for part in command.sequence:
            model_apply(model, part)
    elif command.type == Command.TXN:
        holds = all(
            model.get(comparison.key) == comparison.value for comparison in command.txn.compare
        )
        for operation in command.txn.success if holds else command.txn.failure:
            body = getattr(operation, str(operation.WhichOneof("request")))
            if isinstance(body, RequestOp.Put):
                model[body.key] = body.value
            elif isinstance(body, RequestOp.DeleteRange):
                remove(body.key, body.range_end)


@settings(max_examples=examples(60))
@given(st.lists(st.lists(commands, min_size=1, max_size=6), min_size=1, max_size=4))
def test_table_and_counters_match_model(turns: list[list[Command]]) -> None:
    model: dict[bytes, bytes] = {}
    with TemporaryDirectory() as folder, running(StateMachine, Path(folder)) as machine:
        applier = Applier(machine)
        for turn in turns:
            assert len(applier.apply(*turn)) == len(turn)
            for command in turn:
                model_apply(model, command)
            assert applier.pairs() == model
            assert_counts_are_true(applier)


@pytest.mark.parametrize(
    ("seed", "rounds"),
    [(0, 4), *(pytest.param(seed, 12, marks=pytest.mark.long) for seed in range(3))],
)
def test_batches_of_any_order_and_size_match_model(
    applier: Applier, seed: int, rounds: int
) -> None:
    # Pages split and overflow while the batch's cursor moves through the table.
    chance = random.Random(seed)
    model: dict[bytes, bytes] = {}
    for _ in range(rounds):
        numbers = [chance.randrange(3_000) for _ in range(1_500)]
        numbers = chance.choice((numbers, sorted(numbers), sorted(numbers, reverse=True)))
        sizes = [chance.choice((0, 1, 100, 100, 1_500, 9_000)) for _ in numbers]
        pairs = [
            (b"%05d" % number, chance.randbytes(size))
            for number, size in zip(numbers, sizes, strict=True)
        ]
        gone = [(b"%05d" % chance.randrange(3_000), b"") for _ in range(500)]
        puts, deletes = batch(Command.PUT_BATCH, *pairs), batch(Command.DELETE_BATCH, *gone)
        for command in (puts, deletes):
            model_apply(model, command)
        applier.apply(sequence(puts, deletes))
        assert applier.pairs() == model
        assert_counts_are_true(applier)


# Tables.


def create(name: bytes) -> bytes:
    return Command(kv=KeyValue(key=name)).SerializeToString()


def test_table_is_created_only_once(applier: Applier) -> None:
    applier.apply(put(b"key"))
    before = applier.state()
    names = (b"table", b"other", b"other")
    entries = [Entry(1, index, data=create(name)) for index, name in enumerate(names, 2)]
    applier.machine.apply(META_GROUP, entries)
    settle(applier.machine)
    assert applier.machine.take_results() == [(0, existed, b"") for existed in (True, False, True)]
    assert applier.state() == before
    found = ReadSnapshot(applier.machine.environment).find(b"other")
    assert found is not None
    assert (found.group, found.key_count) == (GROUP + 1, 0)
    assert found.table_id != before.table_id


@pytest.mark.parametrize("name", [b"", b"n" * 256])
def test_malformed_table_name_is_rejected(applier: Applier, name: bytes) -> None:
    applier.machine.apply(META_GROUP, [Entry(1, 2, data=create(name))])
    settle(applier.machine)
    assert [code for code, _, _ in applier.machine.take_results()] == [Code.INTERNAL]
    assert len(applier.groups()) == 2


def test_many_tables_keep_their_keys_separate(path: Path) -> None:
    with running(StateMachine, path) as machine:
        for i in range(100):
            machine.apply(META_GROUP, [Entry(1, i + 1, data=create(b"table-%d" % i))])
        settle(machine)  # there is no order between groups
        for i in range(100):
            payload = put(b"key", b"%d" % i).SerializeToString()
            machine.apply(GROUP + i, [Entry(1, 1, data=payload)])
        settle(machine)
        assert {code for code, _, _ in machine.take_results()} == {0}
    with running(StateMachine, path) as machine:
        for i in range(100):
            assert Applier(machine, b"table-%d" % i).pairs() == {b"key": b"%d" % i}


def test_emptying_table_assigns_new_id_and_removes_old_records(path: Path) -> None:
    with running(StateMachine, path) as machine:
        keep_no_history(machine)
        applier = Applier(machine)
        applier.apply(*[put(b"%d" % i) for i in range(1000)])
        old_id = applier.state().table_id
        ((_, _, result),) = applier.apply(delete(*WHOLE, count=True))
        deleted = CommandResult.FromString(result).responses[0].response_delete_range.deleted
        assert deleted == 1000
        applier.apply(put(b"after"))
        assert applier.pairs() == {b"after": b"value"}
        assert applier.state().table_id != old_id
        wait_until(lambda: machine.environment.entry_count == 1)
    data, meta = dump(path)
    assert [key[8:] for key in data] == [b"after"]
    assert not [key for key in meta if key[:1] == b"x"]


PAIR_COUNT = 150_000  # enough that deleting them takes many batches

EMPTY_AND_DIE = f"""
import os, signal, sys
from pathlib import Path
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import StateMachine
from tests.unit.storage.storage import Applier, delete, keep_no_history, running
with running(StateMachine, Path(sys.argv[1])) as machine:
    keep_no_history(machine)
    applier = Applier(machine)
    for start in range(0, {PAIR_COUNT}, 10_000):
        pairs = [KeyValue(key=b"%d" % i) for i in range(start, start + 10_000)]
        applier.apply(Command(type=Command.PUT_BATCH, batch=pairs))
    applier.apply(delete(b"\\0", b"\\0"))
    os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.long
def test_garbage_deletion_resumes_after_kill(path: Path) -> None:
    child = subprocess.run([sys.executable, "-c", EMPTY_AND_DIE, path], check=False)
    assert child.returncode == -signal.SIGKILL
    data, meta = dump(path)
    assert 0 < len(data) < PAIR_COUNT
    assert [key for key in meta if key[:1] == b"x"]
    with running(StateMachine, path) as machine:
        wait_until(lambda: machine.environment.entry_count == 0)
        applier = Applier(machine)
        assert applier.pairs() == {}
        applier.apply(put(b"key"))
    data, meta = dump(path)
    assert len(data) == 1
    assert not [key for key in meta if key[:1] == b"x"]


def test_garbage_of_many_tables_is_deleted_in_shared_batches(applier: Applier) -> None:
    keep_no_history(applier.machine)
    turns = applier.machine.batches
    applier.apply(*[put(b"key"), delete(*WHOLE)] * 300)
    wait_until(lambda: applier.machine.environment.entry_count == 0)
    assert applier.machine.batches - turns < 150


@pytest.mark.long
def test_large_values_reuse_contiguous_free_pages(path: Path) -> None:
    """The contiguous pages are found among very many scattered free pages."""
    with running(StateMachine, path) as machine:
        keep_no_history(machine)
        applier = Applier(machine)
        for begin in range(0, 20_000, 1000):
            pairs = [
                KeyValue(key=b"%05d" % n, value=bytes(3000)) for n in range(begin, begin + 1000)
            ]
            applier.apply(Command(type=Command.PUT_BATCH, batch=pairs))
        for begin in range(0, 20_000, 50):
            applier.apply(delete(b"%05d" % (begin + 1), b"%05d" % (begin + 50)))
        sizes = []
        for number in range(8):
            machine.environment.checkpoint()
            # One transaction each, so that batching does not depend on the machine's speed.
            for n in range(3):
                applier.apply(put(b"large%d" % n, bytes([number]) * 1_000_000))
            applier.apply(put(b"small"))
            sizes.append((path / "data.mdb").stat().st_size)
        assert sizes[3] == sizes[-1]
        assert len(applier.pairs()) == 20_000 // 50 + 4
    check_pages(path)


def test_idle_state_machine_sleeps(applier: Applier) -> None:
    keep_no_history(applier.machine)
    applier.apply(put(b"a"), delete(*WHOLE), put(b"b"))
    wait_until(lambda: applier.machine.environment.entry_count == 1)
    others = [
        each.native_id for each in threading.enumerate() if each is not threading.current_thread()
    ]

    def sleeps() -> bool:
        turns = applier.machine.batches
        time.sleep(0.2)
        return applier.machine.batches == turns and are_asleep(others)

    wait_until(sleeps)  # after the batch that finds nothing left
