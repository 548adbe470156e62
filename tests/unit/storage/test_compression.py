"""Compression changes the size of stored records, and nothing that a client or a replica sees."""

import struct
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import limits
from regatta.base.errors import Code, DataLoss
from regatta.base.wire import checksum
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._env import Environment
from testing.selection import examples
from testing.waiting import wait_until
from tests.unit.storage.commands import sequences
from tests.unit.storage.compressing import (
    compress,
    document,
    documents,
    finish_conversion,
    is_converting,
    load,
    trained,
)
from tests.unit.storage.findings import check_faults, finding_of
from tests.unit.storage.past import pairs_at
from tests.unit.storage.storage import Applier, damage, delete, dump, keep_no_history, put, running
from tests.unit.storage.trees import Trees

PAIRS = documents(2000)
DICTIONARY = b"\0the dictionary of a test; " + document(Random(2), 2000)


@pytest.fixture(autouse=True)
def _nothing_forced(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "forces_compression", False)


@pytest.fixture
def applier(tmp_path: Path) -> Iterator[Applier]:
    with running(StateMachine, tmp_path) as machine:
        yield Applier(machine)


def visible(applier: Applier) -> tuple[object, ...]:
    """Return everything about a table that must not depend on its compression."""
    state = applier.state()
    with ReadSnapshot(applier.machine.environment) as snapshot:
        counters = state.key_count, state.byte_count, state.logical_bytes, state.applied_index
        return applier.key_values(), snapshot.hash(), counters


def test_conversion_changes_only_the_stored_size(applier: Applier) -> None:
    load(applier, PAIRS)
    before, era = visible(applier), applier.state().era
    for is_on in (True, False, True):
        compress(applier, is_on)
        state = applier.state()
        assert (visible(applier), state.era) == (before, era)
        share = state.stored_bytes / state.byte_count
        assert share < 0.33 if is_on else share == 1
        assert finding_of(applier.machine) is None


def test_conversion_frees_pages(tmp_path: Path) -> None:
    leaves = []
    for step in (lambda applier: load(applier, PAIRS), compress):
        with running(StateMachine, tmp_path) as machine:
            step(Applier(machine))
        leaves.append(len(Trees(tmp_path / "data.mdb").leaves[b"data"]))
    assert 3 * leaves[1] < leaves[0]
    assert check_faults(tmp_path) == []


def test_conversion_resumes_after_restart_and_keeps_concurrent_writes(tmp_path: Path) -> None:
    changed = {key: value[::-1] for key, value in list(PAIRS.items())[::7]}
    with running(StateMachine, tmp_path) as machine:
        load(applier := Applier(machine), PAIRS)
        table_id, revision = applier.state().table_id, applier.state().local_revision
        machine.switch_compression(table_id, True, DICTIONARY)
        machine.convert(table_id)
        load(applier, changed)
        assert is_converting(machine, table_id)
    with running(StateMachine, tmp_path) as machine:
        assert is_converting(machine, table_id)
        finish_conversion(machine, table_id)
        assert Applier(machine).pairs() == PAIRS | changed
        with ReadSnapshot(machine.environment) as snapshot:
            assert pairs_at(snapshot, b"table", revision) == PAIRS
    assert check_faults(tmp_path) == []


def test_history_stays_readable_after_compression_is_switched_off(applier: Applier) -> None:
    load(applier, PAIRS)
    compress(applier)
    revision = applier.state().local_revision
    applier.apply(delete(b"key-000500", b"key-001500"))
    compress(applier, is_on=False)
    applier.apply(delete(b"\0", b"\0"))
    with ReadSnapshot(applier.machine.environment) as snapshot:
        assert pairs_at(snapshot, b"table", revision) == PAIRS


@pytest.mark.parametrize(
    ("value", "shrinks"),
    [
        (b"", False),
        (bytes(127), False),
        (bytes(128), True),
        (Random(1).randbytes(1000), False),
        (Random(1).randbytes(900) + bytes(100), False),
        (Random(1).randbytes(800) + bytes(200), True),
        *((document(Random(1), size), True) for size in (8192, 8193, 128 << 10, 2 << 20)),
    ],
    ids=lambda one: one if isinstance(one, bool) else len(one),
)
def test_value_is_compressed_if_that_is_worth_it(applier: Applier, value, shrinks) -> None:
    compress(applier, dictionary=DICTIONARY)
    applier.apply(put(b"key", value))
    state = applier.state()
    assert (state.stored_bytes < state.byte_count) is shrinks
    assert state.stored_bytes <= state.byte_count
    assert applier.pairs() == {b"key": value}


@pytest.mark.parametrize("size", [200, 2500, 100_000])
@pytest.mark.parametrize("is_random", [False, True])
def test_sample_predicts_the_size(applier: Applier, size: int, is_random: bool) -> None:
    chance, pairs = Random(1), documents(2_000_000 // size, size)
    load(applier, {key: chance.randbytes(size) for key in pairs} if is_random else pairs)
    _, share = trained(applier)
    compress(applier)
    state = applier.state()
    assert share == pytest.approx(state.stored_bytes / state.byte_count, abs=0.08)
    assert (share > 0.8) is is_random


@pytest.mark.long
@settings(max_examples=examples(100), deadline=None)
@given(st.lists(sequences | st.booleans(), max_size=12))
def test_replicas_agree_whatever_they_compress(tmp_path_factory, steps) -> None:
    with (
        pytest.MonkeyPatch.context() as patch,
        running(StateMachine, tmp_path_factory.mktemp("plain")) as plain,
        running(StateMachine, tmp_path_factory.mktemp("compressed")) as compressed,
    ):
        patch.setattr(limits, "forces_compression", True)
        compressed.allow_compression(True)
        first, second = Applier(plain), Applier(compressed)
        for step in steps:
            if isinstance(step, bool):
                compress(second, step, DICTIONARY)
            else:
                assert first.apply(step) == second.apply(step)
            assert visible(first) == visible(second)
        assert finding_of(compressed) is None


def test_any_write_to_a_large_table_asks_for_a_review(applier: Applier) -> None:
    value = bytes(limits.MIB - 100)
    applier.apply(*(put(b"%d" % at, value) for at in range(16)))
    assert applier.machine.take_plain_writes() == []
    applier.apply(*(put(b"short-%d" % at, bytes(100)) for at in range(100)))
    assert {table for table, _ in applier.machine.take_plain_writes()} == {applier.state().table_id}


def test_dictionary_is_deleted_with_the_records(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path) as machine:
        keep_no_history(machine)
        load(applier := Applier(machine), PAIRS)
        machine.switch_compression(applier.state().table_id, True, DICTIONARY)
        applier.apply(put(b"key", PAIRS[b"key-000000"]), delete(b"\0", b"\0"))
        wait_until(lambda: not machine.has_work)
    data, meta = dump(tmp_path)
    assert (data, [key for key in meta if key[:1] in b"yz"]) == ({}, [])


def compressed_table(path: Path) -> tuple[bytes, bytes]:
    """Create a table; return the stored key and record of one of its values."""
    with running(StateMachine, path) as machine:
        compress(applier := Applier(machine), dictionary=DICTIONARY)
        load(applier, PAIRS)
    return list(dump(path)[0].items())[1000]


@pytest.mark.parametrize("has_right_checksum", [False, True])
def test_damaged_value_is_never_served(tmp_path: Path, has_right_checksum: bool) -> None:
    key, record = compressed_table(tmp_path)
    wrong = record[4:-9] + bytes([record[-9] ^ 1]) + record[-8:]
    head = struct.pack("<I", checksum(key + wrong)) if has_right_checksum else record[:4]
    file = tmp_path / "data.mdb"
    file.write_bytes(file.read_bytes().replace(record, head + wrong))
    with running(StateMachine, tmp_path) as machine:
        applier = Applier(machine)
        assert finding_of(machine) is not None
        for is_on in (True, False):  # a conversion must not give it a valid checksum
            compress(applier, is_on)
            with pytest.raises(DataLoss, match="a stored record is damaged"):
                applier.pairs()
        ((code, _, _),) = applier.apply(put(key[8:], b"new", prev_kvs=True))
        assert code == Code.DATA_LOSS
        applier.apply(put(key[8:], b"new"))
        assert applier.pairs() == PAIRS | {key[8:]: b"new"}


def test_damaged_dictionary_is_named(tmp_path: Path) -> None:
    key, _ = compressed_table(tmp_path)
    damage(tmp_path, DICTIONARY[:25])
    with running(StateMachine, tmp_path) as machine:
        applier = Applier(machine)
        with pytest.raises(DataLoss, match="compression dictionary is damaged"):
            applier.pairs()
        ((code, _, text),) = applier.apply(put(key[8:], b"new", prev_kvs=True))
        assert (code, b"compression dictionary is damaged" in text) == (Code.DATA_LOSS, True)
        finding = finding_of(machine)
        assert "compression dictionary" in finding.what
        assert finding.tables == (applier.state().table_id,) * 2
        applier.apply(delete(b"\0", b"\0"))
        load(applier, PAIRS)
        assert applier.pairs() == PAIRS


def test_another_dictionary_yields_no_wrong_value(tmp_path: Path) -> None:
    key, _ = compressed_table(tmp_path)
    name, other = b"z" + key[:8], DICTIONARY.swapcase()
    environment = Environment(tmp_path, checkpointed=True)
    environment.write_meta({name: struct.pack("<I", checksum(name + other)) + other})
    environment.close()
    with running(StateMachine, tmp_path) as machine, pytest.raises(DataLoss):
        Applier(machine).pairs()
