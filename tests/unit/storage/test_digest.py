"""The digest that compares replicas covers everything that clients can see, and nothing else."""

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
    """Run a state machine whose table has applied *commands*."""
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
        pytest.param([put(b"a", b"1"), DUMMY, DUMMY, DUMMY], id="missing key"),
        pytest.param([*SAME[:2], put(b"c", b""), DUMMY], id="extra key"),
        pytest.param([put(b"a1", b""), put(b"b", b"2"), DUMMY, DUMMY], id="key-value boundary"),
        pytest.param(
            [*SAME[:3], Command(type=Command.DUMMY, closes_table=True)], id="is being deleted"
        ),
    ],
)
def test_every_difference_changes_digest(tmp_path: Path, other: list[Command]) -> None:
    with table(tmp_path / "one", *SAME) as one, table(tmp_path / "other", *other) as changed:
        assert one.state().applied_index == changed.state().applied_index
        assert digest(one) != digest(changed)


def test_digest_covers_create_revision(tmp_path: Path) -> None:
    once = [put(b"a"), delete(b"a"), put(b"a")]
    twice = [put(b"a"), DUMMY, put(b"a")]
    with table(tmp_path / "one", *once) as one, table(tmp_path / "two", *twice) as two:
        assert digest(one) != digest(two)


def test_digest_of_part_covers_table_key_count(tmp_path: Path) -> None:
    """Clients can see the count, in the response to a delete of the whole table."""
    more = [*SAME[:2], put(b"c"), DUMMY]
    with table(tmp_path / "one", *SAME) as one, table(tmp_path / "other", *more) as other:
        assert digest(one, size=1) != digest(other, size=1)


def test_digest_ignores_table_ids_and_incarnations(tmp_path: Path) -> None:
    """Nodes assign them locally for transferred tables, and for tables of older formats."""
    emptied = [delete(b"\0", b"\0"), *SAME]
    emptied[0].kv.value = b"another instance"
    with table(tmp_path / "one", DUMMY, *SAME) as one, table(tmp_path / "two", *emptied) as two:
        assert one.state().table_id != two.state().table_id
        assert one.state().incarnation != two.state().incarnation
        assert digest(one) == digest(two)


def test_parts_cover_whole_table(tmp_path: Path) -> None:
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


def test_digest_covers_previous_part(tmp_path: Path) -> None:
    with table(tmp_path, *SAME) as applier:
        assert digest(applier, start=1) != digest(applier, start=2)


def test_digest_of_damaged_record_raises_data_loss(tmp_path: Path) -> None:
    with table(tmp_path, put(b"key", b"marked value")) as applier:
        damage(tmp_path, b"marked value")
        with pytest.raises(DataLoss):
            digest(applier)


def comparison(**fields: int) -> Command:
    return Command(type=Command.DUMMY, comparison=Command.Comparison(behind=b"key", **fields))


def as_of(snapshot: ReadSnapshot | None) -> int:
    """Return the applied index of a snapshot, and close it."""
    assert snapshot is not None
    with snapshot:
        table = snapshot.find(b"table")
    assert table is not None
    return table.applied_index


def test_comparison_gets_snapshot_as_of_its_entry(tmp_path: Path) -> None:
    """Entries that are queued after the comparison are not visible."""
    asks, responses = comparison(size=7), comparison(index=5, node=1)
    puts = [put(b"%d" % number) for number in range(50)]
    with table(tmp_path) as applier:
        comparisons = applier.machine.comparisons
        applier.apply(asks)  # ignored, since nothing collects comparisons yet
        wake = os.eventfd(0, os.EFD_NONBLOCK)
        comparisons.open(wake)
        for _ in range(3):
            first = applier.next_index
            applier.apply(*puts, asks, *puts, asks, responses, asks, *puts)
            assert os.eventfd_read(wake) == 4
            found = comparisons.take()
            assert [one[:3] for one in found] == [
                (GROUP, first + behind, command.comparison.SerializeToString())
                for behind, command in ((50, asks), (101, asks), (102, responses), (103, asks))
            ]
            assert found.pop(2)[3] is None
            assert [as_of(snapshot) for *_, snapshot in found] == [one[1] for one in found]
        comparisons.close()
        applier.apply(asks)
        assert comparisons.take() == []
        os.close(wake)


def test_comparisons_beyond_slot_limit_get_no_snapshot(tmp_path: Path) -> None:
    """The number of snapshots is limited, since each prevents page reuse."""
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
