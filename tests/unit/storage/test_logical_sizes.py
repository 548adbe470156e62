"""A table's logical size depends only on its keys and values."""

import struct
from pathlib import Path

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base.errors import Reason, ResourceExhausted
from regatta.base.wire import checksum
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from regatta.storage._history_reads import era_before
from regatta.storage._logical_sizes import measure_tables
from regatta.storage._quotas import check_quota
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine.logical_quotas import SWITCH
from testing.selection import examples
from tests.unit.storage.commands import sequences
from tests.unit.storage.findings import check_faults, finding_of
from tests.unit.storage.storage import GROUP, Applier, damage, delete, keep_no_history, put, running

RAISE = Command(type=Command.RAISE_REVISION, revision_floor=2**50)


def assert_exact(applier: Applier) -> None:
    sizes = (
        16 + len(key) + KeyValue(value=pair).ByteSize() for key, pair in applier.pairs().items()
    )
    state = applier.state()
    assert state.byte_count >= state.logical_bytes == sum(sizes)
    assert not state.is_size_estimated


def quota(**options: int) -> Command:
    return Command(type=Command.SET_QUOTA, meta={"options": options})


def store_size(path: Path, letter: bytes, old: int, new: bytes) -> None:
    """Replace the field with the logical size in one of the table's records."""
    environment, key = Environment(path, checkpointed=True), letter + GROUP.to_bytes(8, "big")
    before, found, after = environment.read_meta(key)[4:].rpartition(struct.pack("<Q", old))
    assert found
    rest = before + new + after
    environment.write_meta({key: struct.pack("<I", checksum(key + rest)) + rest})
    environment.close()


def measure(path: Path) -> None:
    environment = Environment(path, checkpointed=True)
    measure_tables(environment)
    environment.write_meta({})  # writes a checkpoint
    environment.close()


@pytest.mark.long
@settings(max_examples=examples(100), deadline=None)
@given(st.lists(sequences | st.just(RAISE), max_size=12))
def test_size_is_exact_after_any_command(tmp_path_factory, commands: list[Command]) -> None:
    with running(StateMachine, tmp_path_factory.mktemp("data")) as machine:
        applier = Applier(machine)
        for command in commands:
            applier.apply(command)
            assert_exact(applier)


def test_size_is_exact_after_whole_leaves_are_dropped(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        applier = Applier(machine)
        sizes = [0, 1, 127, 128, 5000] * 600
        applier.apply(*(put(b"%04d" % at, bytes(size)) for at, size in enumerate(sizes)))
        applier.apply(delete(b"0007", b"2990"))
        assert applier.state().key_count == 17
        assert_exact(applier)
        assert not finding_of(machine)


def test_quota_counts_revisions_until_it_is_switched(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path) as machine:
        applier = Applier(machine)
        applier.apply(put(b"key"))
        size = applier.state().charged_bytes
        assert applier.apply(quota(quota_bytes=size), RAISE, put(b"key"))[-1][0]
        assert not applier.apply(SWITCH, quota(quota_bytes=size), put(b"key"))[-1][0]
        assert applier.state().charged_bytes == size < applier.state().byte_count
        ((_, _, text),) = applier.apply(put(b"key", b"value+"))
        check_quota(applier.state(), 0, 0)
        check_quota(applier.state(), -1, -size)
        with pytest.raises(ResourceExhausted) as raised:
            check_quota(applier.state(), 0, 1)
        assert (str(raised.value), raised.value.reason) == (text.decode(), Reason.QUOTA_EXCEEDED)


def test_table_and_unfinished_restore_of_earlier_format_are_measured(tmp_path: Path) -> None:
    part = {"id": b"1" * 16, "next": 1}
    with running(StateMachine, tmp_path) as machine:
        staged = Command(type=Command.PUT_BATCH, batch=[{"key": b"staged"}], restore=part)
        Applier(machine).apply(RAISE, put(b"key", b""), staged)
    store_size(tmp_path, b"g", 19, b"")
    store_size(tmp_path, b"r", 22, b"")
    assert check_faults(tmp_path) == []
    measure(tmp_path)
    with running(StateMachine, tmp_path) as machine:
        assert_exact(applier := Applier(machine))
        last = part | {"previous": 1, "incarnation": b"2" * 16}
        applier.apply(Command(type=Command.FINISH_RESTORE, restore=last))
        assert list(applier.pairs()) == [b"staged"]
        assert_exact(applier)


def test_scrub_and_check_find_wrong_size(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path) as machine:
        Applier(machine).apply(put(b"key", b""))
    store_size(tmp_path, b"g", 19, struct.pack("<Q", 18))
    with running(StateMachine, tmp_path) as machine:
        assert finding_of(machine)
    assert check_faults(tmp_path) == ["found a logical size of 19 bytes, expected 18"]


@pytest.mark.parametrize("repair", [put(b"broken"), delete(b"broken")], ids=["put", "delete"])
def test_size_is_measured_again_after_malformed_record(tmp_path: Path, repair: Command) -> None:
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        Applier(machine).apply(put(b"broken", bytes(5000)), put(b"other"))
    damage(tmp_path, b"\x10\x01\x18\x01\x22")  # the revisions, and the value's tag
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        Applier(machine).apply(repair)
        assert not finding_of(machine)
    measure(tmp_path)
    with running(StateMachine, tmp_path) as machine:
        assert_exact(Applier(machine))


@pytest.mark.parametrize("author", [b"", b"a" * 255], ids=["anonymous", "longest"])
@pytest.mark.parametrize("options", [TableOptions(), TableOptions(0, 2**40, 7)])
def test_ended_era_has_quotas(tmp_path: Path, options: TableOptions, author: bytes) -> None:
    with running(StateMachine, tmp_path) as machine:
        emptying = delete(b"\0", b"\0")
        emptying.author = author
        Applier(machine).apply(put(b"key"), quota(**options._asdict()), emptying)
        with ReadSnapshot(machine.environment) as snapshot:
            ended = era_before(snapshot, b"table")
        assert (ended.options, ended.author) == (options, author)
