"""Entries rewritten for older follower clusters have the same effect as the original entries."""

from pathlib import Path
from random import Random

import pytest

from regatta.pb.mvcc_pb2 import Command
from regatta.raft import Entry
from regatta.replication.downgrade import CannotAddTtl, without_added_ttls
from regatta.storage import ReadSnapshot, StateMachine
from regatta.tables.history._entry_batches import encode_batches
from regatta.tables.history.logged_commands import decode_logged
from testing.unknown_groups import GROUPS, with_length
from tests.unit.storage.random_commands import add_ttl, increment_until, put_until
from tests.unit.storage.storage import GROUP, Applier, put, running


def sent(applier: Applier, command: Command) -> Command:
    """Apply a command, and return the entry that an older follower cluster receives for it."""
    applier.apply(command)
    entry = Entry(1, applier.state().applied_index, data=command.SerializeToString())
    with ReadSnapshot(applier.machine.environment) as snapshot:
        ((entries, _, _),), _, _ = encode_batches(snapshot, GROUP, [entry], 0, is_followed=False)
    (found,) = Command.FromString(without_added_ttls(entries)).sequence
    assert found.leader_index == entry.index
    return found


def test_increment_is_rewritten_as_put_of_its_result(tmp_path: Path) -> None:
    random = Random(1)
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        for now_ms in range(0, 100, 3):
            found = sent(applier, increment_until(b"a", now_ms + 10, now_ms, random.randint(-9, 9)))
            (pair,) = applier.key_values()
            assert (found.type, found.marks) == (Command.PUT, b"")
            assert (found.kv.value, found.kv.deadline_ms) == (pair.value, pair.deadline_ms)
        applier.apply(put(b"a", b"text"))
        assert sent(applier, increment_until(b"a", 10, 0)).type == Command.DUMMY


def test_only_touch_that_adds_ttl_requires_full_copy(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put_until(b"a", 5), put(b"b"))
        found = sent(applier, add_ttl(b"a", 9))
        assert (found.type, found.kv.deadline_ms, found.marks) == (Command.TOUCH, 9, b"")
        with pytest.raises(CannotAddTtl):
            sent(applier, add_ttl(b"a", 9, b"c"))


@pytest.mark.parametrize("name", GROUPS)
def test_transaction_that_protobuf_rejects_is_passed_on(name: str) -> None:
    txn = with_length(b"\x3a", with_length(b"\x12", GROUPS[name]))
    first = with_length(b"\x52", Command(type=Command.TXN).SerializeToString() + txn)
    second = Command(sequence=[Command(type=Command.INCREMENT_WITH_TTL)]).SerializeToString()
    sent = without_added_ttls(first + second)
    assert txn[3:] in sent
    assert [command.type for command in decode_logged(sent).sequence] == [
        Command.TXN,
        Command.DUMMY,
    ]
