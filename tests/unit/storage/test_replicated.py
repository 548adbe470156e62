"""A followed table applies the leader cluster's entries in order, and nothing else."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base.errors import Code
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import StateMachine
from tests.unit.storage.replicated import COPIED, batch, followed
from tests.unit.storage.storage import Applier, delete, put, running


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[StateMachine]:
    with running(StateMachine, tmp_path / "data") as machine:
        yield machine


def entries(previous: int, *commands: Command) -> bytes:
    for revision, command in enumerate(commands, previous + 1):
        command.leader_index = revision
    encoded = Command(sequence=commands).SerializeToString()
    return batch(previous, previous + len(commands), encoded)


def codes(applier: Applier, *commands: Command | bytes) -> list[int]:
    return [code for code, _, _ in applier.apply(*commands)]


def test_entries_are_applied_once_and_in_order(machine: StateMachine) -> None:
    applier = followed(machine)
    first, second = entries(COPIED, put(b"a"), put(b"a")), entries(COPIED + 2, put(b"b"))
    assert codes(applier, second, first, first, second) == [Code.ABORTED, 0, Code.ABORTED, 0]
    found = [
        (value.key, value.create_revision, value.mod_revision) for value in applier.key_values()
    ]
    assert found == [(b"a", COPIED + 1, COPIED + 2), (b"b", COPIED + 3, COPIED + 3)]


def test_transaction_takes_same_branch_as_in_leader_cluster(machine: StateMachine) -> None:
    applier, txn = followed(machine), Command(type=Command.TXN, marks=b"\2")
    txn.txn.success.add().request_put.key = b"success"
    txn.txn.failure.add().request_put.key = b"failure"
    applier.apply(entries(COPIED, txn))
    assert list(applier.pairs()) == [b"failure"]


def test_entries_are_rejected_while_table_is_held(machine: StateMachine) -> None:
    applier, first = followed(machine), entries(COPIED, put(b"a"))
    hold, release = Command(type=Command.HOLD), Command(type=Command.RELEASE)
    assert codes(applier, hold, first) == [0, Code.FAILED_PRECONDITION]
    assert applier.pairs() == {}
    assert codes(applier, release, first) == [0, 0]


def test_local_writes_are_rejected(machine: StateMachine) -> None:
    applier = followed(machine)
    writes = put(b"b"), delete(b"\0", b"\0"), Command(type=Command.SEQUENCE, sequence=[put(b"c")])
    assert codes(applier, entries(COPIED, put(b"a")), *writes)[1:] == [Code.FAILED_PRECONDITION] * 3
    assert list(applier.pairs()) == [b"a"]


def test_ordinary_table_rejects_upstream_entries(machine: StateMachine) -> None:
    applier = Applier(machine)
    assert codes(applier, entries(0, put(b"a"))) == [Code.FAILED_PRECONDITION]
    assert applier.pairs() == {}


def test_too_deeply_nested_entries_reject_whole_batch(machine: StateMachine) -> None:
    applier, nested = followed(machine), put(b"deep")
    for _ in range(20):
        nested = Command(type=Command.SEQUENCE, sequence=[nested])
    assert codes(applier, entries(COPIED, put(b"a"), nested)) == [Code.INTERNAL]
    assert codes(applier, entries(COPIED, put(b"b"))) == [0]
    assert list(applier.pairs()) == [b"b"]
