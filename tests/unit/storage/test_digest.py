"""What copies of a table are compared by takes in all that they answer, and nothing else."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from regatta.base.errors import DataLoss
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot, StateMachine
from regatta.storage._digest import digest_part
from tests.unit.storage.storage import GROUP, Applier, damage, delete, put, running, tamper

ALL = 1 << 30
DUMMY = Command(type=Command.DUMMY)


@contextmanager
def table(path: Path, *commands: Command) -> Iterator[Applier]:
    """Run a machine whose table has had *commands*."""
    with running(StateMachine, path) as machine:
        applier = Applier(machine)
        applier.apply(*commands)
        yield applier


def digest(applier: Applier, behind: bytes = b"", size: int = ALL, start: int = 0) -> int:
    with ReadSnapshot(applier.machine.environment) as snapshot:
        return digest_part(snapshot, GROUP, behind, size, start)[1]


def ends(applier: Applier, size: int) -> list[bytes]:
    """Return the last keys of parts of *size* bytes."""
    found = [b""]
    with ReadSnapshot(applier.machine.environment) as snapshot:
        while end := digest_part(snapshot, GROUP, found[-1], size, 0)[2]:
            found.append(end)
    return found[1:]


SAME = [put(b"a", b"1"), put(b"b", b"2"), DUMMY, DUMMY]


@pytest.mark.parametrize(
    "other",
    [
        pytest.param([put(b"a", b"1"), put(b"b", b"3"), DUMMY, DUMMY], id="value"),
        pytest.param([put(b"a", b"1"), put(b"c", b"2"), DUMMY, DUMMY], id="key"),
        pytest.param([put(b"a", b"1"), DUMMY, put(b"b", b"2"), DUMMY], id="both revisions"),
        pytest.param([put(b"a", b"1"), put(b"b", b"2"), put(b"b", b"2"), DUMMY], id="mod revision"),
        pytest.param([put(b"a", b"1"), DUMMY, DUMMY, DUMMY], id="missing pair"),
        pytest.param([*SAME[:2], put(b"c", b""), DUMMY], id="further pair"),
        pytest.param([put(b"a1", b""), put(b"b", b"2"), DUMMY, DUMMY], id="where a key ends"),
        pytest.param(
            [*SAME[:3], Command(type=Command.DUMMY, closes_table=True)], id="is being deleted"
        ),
    ],
)
def test_each_difference_changes_it(tmp_path: Path, other: list[Command]) -> None:
    with table(tmp_path / "one", *SAME) as one, table(tmp_path / "other", *other) as changed:
        assert one.state().applied_index == changed.state().applied_index
        assert digest(one) != digest(changed)


def test_the_create_revision_is_in_it(tmp_path: Path) -> None:
    once = [put(b"a"), delete(b"a"), put(b"a")]
    twice = [put(b"a"), DUMMY, put(b"a")]
    with table(tmp_path / "one", *once) as one, table(tmp_path / "two", *twice) as two:
        assert digest(one) != digest(two)


def test_a_part_knows_how_many_pairs_the_table_has(tmp_path: Path) -> None:
    """A delete of the whole table answers that."""
    more = [*SAME[:2], put(b"c"), DUMMY]
    with table(tmp_path / "one", *SAME) as one, table(tmp_path / "other", *more) as other:
        assert digest(one, size=1) != digest(other, size=1)


def test_ids_and_incarnations_are_not_in_it(tmp_path: Path) -> None:
    """Nodes give them out themselves where tables are copied, or older than these."""
    emptied = [delete(b"\0", b"\0"), *SAME]
    emptied[0].kv.value = b"another instance"
    with table(tmp_path / "one", DUMMY, *SAME) as one, table(tmp_path / "two", *emptied) as two:
        assert one.state().table_id != two.state().table_id
        assert one.state().incarnation != two.state().incarnation
        assert digest(one) == digest(two)


def test_the_parts_of_a_table_have_all_of_it(tmp_path: Path) -> None:
    keys = [b"%03d" % number for number in range(20)]
    with table(tmp_path, *[put(key, b"0123456789") for key in keys]) as applier:
        assert ends(applier, 77 * 4) == keys[3::4]
        assert ends(applier, 77 * 4 + 1) == keys[4::5]
        assert ends(applier, 1) == keys
        places = [b"", *keys[3::4]]
        before = [digest(applier, place, 77 * 4) for place in places]
        for number, key in enumerate(keys):
            tamper(tmp_path, key, b"0123456789", b"0123456780")
            after = [digest(applier, place, 77 * 4) for place in places]
            assert [i for i in range(6) if after[i] != before[i]] == [number // 4]
            before = after


def test_what_comes_before_is_in_it(tmp_path: Path) -> None:
    with table(tmp_path, *SAME) as applier:
        assert digest(applier, start=1) != digest(applier, start=2)


def test_a_damaged_pair_has_none(tmp_path: Path) -> None:
    with table(tmp_path, put(b"key", b"marked value")) as applier:
        damage(tmp_path, b"marked value")
        with pytest.raises(DataLoss):
            digest(applier)


def comparison(**fields: int) -> Command:
    return Command(type=Command.DUMMY, comparison=Command.Comparison(behind=b"key", **fields))


def as_of(snapshot: ReadSnapshot | None) -> int:
    """Return which entry a snapshot is as of, and end it."""
    assert snapshot is not None
    with snapshot:
        table = snapshot.find(b"table")
    assert table is not None
    return table.applied_index


def test_a_comparison_has_the_table_as_of_its_entry(tmp_path: Path) -> None:
    """Whatever is in the queue behind it."""
    asks, answers = comparison(size=7), comparison(index=5, node=1)
    puts = [put(b"%d" % number) for number in range(50)]
    with table(tmp_path) as applier:
        comparisons = applier.machine.comparisons
        applier.apply(asks)  # while nobody listens
        wake = os.eventfd(0, os.EFD_NONBLOCK)
        comparisons.open(wake)
        for _ in range(3):
            first = applier.next_index
            applier.apply(*puts, asks, *puts, asks, answers, asks, *puts)
            assert os.eventfd_read(wake) == 4
            found = comparisons.take()
            assert [one[:3] for one in found] == [
                (GROUP, first + behind, command.comparison.SerializeToString())
                for behind, command in ((50, asks), (101, asks), (102, answers), (103, asks))
            ]
            assert found.pop(2)[3] is None
            assert [as_of(snapshot) for *_, snapshot in found] == [one[1] for one in found]
        comparisons.close()
        applier.apply(asks)
        assert comparisons.take() == []
        os.close(wake)


def test_what_waits_for_too_long_has_no_snapshot(tmp_path: Path) -> None:
    """Each of them keeps pages from being used again."""
    with table(tmp_path) as applier:
        wake = os.eventfd(0)
        applier.machine.comparisons.open(wake)
        for _ in range(2):
            applier.apply(*[comparison(size=7)] * 6)
            found = applier.machine.comparisons.take()
            assert [snapshot is None for *_, snapshot in found] == [False] * 4 + [True] * 2
            del found
        applier.machine.comparisons.close()
        os.close(wake)
