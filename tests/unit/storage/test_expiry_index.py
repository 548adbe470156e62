"""Expiry times of keys, and the index that keeps them in order."""

from pathlib import Path
from random import Random

import pytest

from regatta.base.errors import Code
from regatta.pb.mvcc_pb2 import CommandResult, Compare, RequestOp
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._expiry_reader import due_keys, first_expiries
from tests.unit.storage.commands import END, txn_of
from tests.unit.storage.random_commands import (
    STEPS,
    add_ttl,
    expire,
    increment,
    increment_until,
    put_until,
    random_command,
    touch,
)
from tests.unit.storage.storage import GROUP, Applier, delete, dump, keep_no_history, put, running

LATEST = 1 << 62


def deadlines(applier: Applier) -> list[tuple[int, bytes]]:
    """Return the contents of the expiry index."""
    with ReadSnapshot(applier.machine.environment) as snapshot:
        return due_keys(snapshot, applier.state().table_id, LATEST, 10_000, 1 << 30)


def check(applier: Applier) -> dict[bytes, int]:
    """Assert that the index and the key count match the table; return expiry times by key."""
    pairs = applier.key_values()
    found = {pair.key: pair.deadline_ms for pair in pairs}
    expected = sorted((pair.deadline_ms, pair.key) for pair in pairs if pair.deadline_ms)
    assert deadlines(applier) == expected
    assert applier.state().key_count == len(pairs)
    return found


def result_of(results: list[tuple[int, bool, bytes]]) -> CommandResult:
    ((code, _, payload),) = results
    assert code == 0, payload
    return CommandResult.FromString(payload)


def test_expiry_index_tracks_puts_and_deletes(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put_until(b"a", 50), put_until(b"b", 40), put(b"c"))
        assert check(applier) == {b"a": 50, b"b": 40, b"c": 0}
        with ReadSnapshot(machine.environment) as snapshot:
            assert first_expiries(snapshot) == {GROUP: (applier.state().table_id, 40)}
        applier.apply(put_until(b"a", -1, b"kept"), put(b"b"), put_until(b"c", -1))
        assert check(applier) == {b"a": 50, b"b": 0, b"c": 0}
        applier.apply(delete(b"a"))
        assert check(applier) == {b"b": 0, b"c": 0}
        with ReadSnapshot(machine.environment) as snapshot:
            assert first_expiries(snapshot) == {}


def test_touch_never_shortens_ttl(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put_until(b"a", 50), put_until(b"b", 90, b"x" * 9000), put(b"c"))
        before = applier.key_values()
        assert result_of(applier.apply(touch(b"a", 70))).number == 1
        assert result_of(applier.apply(touch(b"c", 70))).number == 0
        assert result_of(applier.apply(touch(b"d", 70))).number == 0
        assert check(applier) == {b"a": 70, b"b": 90, b"c": 0}
        assert result_of(applier.apply(touch(b"a", 80, END))).number == 2
        assert check(applier) == {b"a": 80, b"b": 90, b"c": 0}
        step = result_of(applier.apply(touch(b"a", 95, END, pairs_max=1)))
        assert (step.number, step.more) == (1, True)
        assert check(applier) == {b"a": 95, b"b": 90, b"c": 0}
        created = before[0].create_revision
        assert result_of(applier.apply(touch(b"a", 96, created=created + 1))).number == 0
        assert result_of(applier.apply(touch(b"a", 97, created=created))).number == 1
        after = applier.key_values()
    assert [pair.value for pair in after] == [pair.value for pair in before]
    assert [pair.mod_revision for pair in after] == [pair.mod_revision for pair in before]


def test_add_ttl_sets_missing_ttls_and_shortens_none(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put(b"a"), put_until(b"b", 90), put(b"c", b"x" * 9000), put(b"d"), put(b"e"))
        before = applier.key_values()
        assert result_of(applier.apply(add_ttl(b"missing", 70))).number == 0
        assert result_of(applier.apply(add_ttl(b"a", 70, created=99))).number == 0
        assert result_of(applier.apply(add_ttl(b"a", 70))).number == 1
        step = result_of(applier.apply(add_ttl(b"a", 80, b"e", pairs_max=3)))
        assert (step.number, step.rest) == (3, b"d")
        assert check(applier) == {b"a": 80, b"b": 90, b"c": 80, b"d": 0, b"e": 0}
        after = applier.key_values()
        assert result_of(applier.apply(expire(80))).number == 2
    for pair in *before, *after:
        pair.ClearField("deadline_ms")
    assert after == before


@pytest.mark.parametrize(
    ("value", "deadline_ms", "expected"),
    [
        (None, 0, (3, 200)),
        (b"5", 101, (8, 101)),
        (b"5", 900, (8, 900)),
        (b"5", 0, (8, 200)),
        (b"5", 100, (3, 200)),
        (b"text", 50, (3, 200)),
    ],
)
def test_increment_with_ttl_counts_within_window(
    tmp_path: Path, value: bytes | None, deadline_ms: int, expected: tuple[int, int]
) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        if value is not None:
            applier.apply(put_until(b"a", deadline_ms, value))
        number = result_of(applier.apply(increment_until(b"a", 200, now_ms=100, by=3))).number
        assert (number, check(applier)[b"a"]) == expected
        assert applier.key_values()[0].value == b"%d" % number


def test_rejected_increment_adds_no_ttl(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put(b"a", b"text"))
        ((code, _, _),) = applier.apply(increment_until(b"a", 200, now_ms=100))
        assert (code, check(applier)) == (Code.FAILED_PRECONDITION, {b"a": 0})


def test_expire_deletes_up_to_time_and_key(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(*(put_until(key, 50) for key in (b"a", b"b", b"c")), put_until(b"d", 40))
        assert result_of(applier.apply(expire(39))).number == 0
        assert result_of(applier.apply(expire(50, b"b"))).number == 3
        assert check(applier) == {b"c": 50}
        applier.apply(put_until(b"c", 60))  # renewed while an EXPIRE was in flight
        assert result_of(applier.apply(expire(50))).number == 0
        assert check(applier) == {b"c": 60}


def test_ttls_in_transaction_start_at_its_time(tmp_path: Path) -> None:
    ops = [
        RequestOp(request_put=RequestOp.Put(key=b"a", ttl_ms=7)),
        RequestOp(request_put=RequestOp.Put(key=b"b", keep_ttl=True)),
        RequestOp(request_put=RequestOp.Put(key=b"c")),
    ]
    command = txn_of([], ops, [])
    command.time_ms = 1000
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put_until(b"b", 50), put_until(b"c", 50), command)
        assert check(applier) == {b"a": 1007, b"b": 50, b"c": 0}


@pytest.mark.parametrize(
    ("condition", "holds"),
    [
        (Compare(key=b"a", target=Compare.MOD_REVISION, mod_revision=2), True),
        (Compare(key=b"a", target=Compare.MOD_REVISION, mod_revision=1), False),
        (Compare(key=b"a", target=Compare.CREATE_REVISION, create_revision=1), True),
        (Compare(key=b"a", target=Compare.MOD_REVISION, result=Compare.LESS, mod_revision=3), True),
        (Compare(key=b"a", target=Compare.MOD_REVISION, result="GREATER", mod_revision=2), False),
        (Compare(key=b"x", target=Compare.MOD_REVISION), True),
        (Compare(key=b"x", target=Compare.CREATE_REVISION, result=Compare.NOT_EQUAL), False),
        (Compare(key=b"a", target=Compare.CREATE_REVISION), False),
        # A range compares all of its keys; an empty range has revision 0.
        (Compare(key=b"a", range_end=END, target=Compare.MOD_REVISION, result="GREATER"), True),
        (Compare(key=b"a", range_end=END, target=Compare.MOD_REVISION, mod_revision=2), False),
        (Compare(key=b"x", range_end=END, target=Compare.MOD_REVISION), True),
    ],
)
def test_transaction_compares_revisions(tmp_path: Path, condition: Compare, *, holds: bool) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put(b"a"), put(b"a"), put(b"b"))
        ((code, failure_branch, _),) = applier.apply(txn_of([condition], [], []))
    assert (code, failure_branch) == (0, not holds)


MOST, LEAST = (1 << 63) - 1, -(1 << 63)


@pytest.mark.parametrize(
    ("before", "by", "after"),
    [
        (None, 5, 5),
        (b"5", 0, 5),
        (b"-7", 10, 3),
        (b"007", 1, 8),
        (b"%d" % (MOST - 1), 1, MOST),
        (b"%d" % (LEAST + 1), -1, LEAST),
        (b"0", LEAST, LEAST),
    ],
)
def test_increment_adds_to_number_and_keeps_ttl(
    tmp_path: Path, before: bytes | None, by: int, after: int
) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        if before is not None:
            applier.apply(put_until(b"a", 50, before))
        assert result_of(applier.apply(increment(b"a", by))).number == after
        assert applier.pairs() == {b"a": b"%d" % after}
        assert check(applier) == {b"a": 0 if before is None else 50}


@pytest.mark.parametrize(
    ("before", "by"),
    [
        *((text, 1) for text in (b"", b"-", b"1 ", b"1\n", b"+1", b"1.0", b"0x1", b"9" * 19)),
        (b"%d" % MOST, 1),
        (b"%d" % LEAST, -1),
        (b"-1", LEAST),
    ],
)
def test_increment_rejects_non_number_and_overflow(tmp_path: Path, before: bytes, by: int) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        applier.apply(put(b"a", before))
        ((code, _, text),) = applier.apply(increment(b"a", by))
        assert code == Code.FAILED_PRECONDITION
        assert text.endswith(b"nothing was changed")
        assert applier.pairs() == {b"a": before}


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.quick_cases(1)
def test_expiry_index_stays_consistent_under_random_commands(tmp_path: Path, seed: int) -> None:
    random = Random(seed)
    with running(StateMachine, tmp_path / "table") as machine:
        applier = Applier(machine)
        for _ in range(STEPS // 8):
            applier.apply(*(random_command(random) for _ in range(8)))
            check(applier)


def test_emptying_table_removes_its_expiry_index(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "table") as machine:
        keep_no_history(machine)
        applier = Applier(machine)
        applier.apply(*(put_until(b"%d" % n, n + 1) for n in range(100)), delete(END, END))
        applier.apply(put_until(b"a", 5))
        assert check(applier) == {b"a": 5}
    data, _ = dump(tmp_path / "table")
    assert len(data) == 2  # the key and its index record
