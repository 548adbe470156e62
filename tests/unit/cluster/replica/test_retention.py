"""Log retention: the newest entries by size, plus a number of entries per table."""

from types import SimpleNamespace
from typing import cast

from regatta.base import limits
from regatta.cluster.replica.log_holds import LogHolds
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.retention import LogBounds, Retention


class Group:
    """The parts of a replica that Retention uses."""

    def __init__(self) -> None:
        self.done = 0
        self.log = SimpleNamespace(compacted_index=0)
        self.log_holds = LogHolds()


class Node:
    """Applies entries, and carries out compactions at once."""

    def __init__(self, **bounds: int) -> None:
        self.retention = Retention(LogBounds(**bounds))
        self.sizes: dict[int, list[int]] = {}  # entry sizes of each log

    def apply(self, replica: Group, size: int, count: int = 1) -> None:
        sizes = self.sizes.setdefault(id(replica), [])
        for _ in range(count):
            sizes.append(size)
            replica.done += 1
            for old, target in self.retention.note(cast("Replica", replica), size):
                assert old.log.compacted_index <= target <= old.done
                old.log.compacted_index = target

    def kept(self, replica: Group) -> int:
        """Return the bytes that remain in a log."""
        return sum(self.sizes.get(id(replica), [])[replica.log.compacted_index :])


def test_newest_entries_of_all_tables_are_retained_by_size() -> None:
    node = Node(kept_bytes=16_000, bytes_max=64_000, entries_min=1, entries_kept=0)
    quiet, busy = Group(), Group()
    node.apply(quiet, 100, 50)
    node.apply(busy, 100, 100)
    assert node.kept(quiet) == 5_000  # everything still fits
    node.apply(busy, 100, 1000)
    assert node.kept(quiet) == 0
    assert 16_000 <= node.kept(busy) <= 18_000


def test_entries_per_table_are_retained_up_to_byte_limit() -> None:
    node = Node(kept_bytes=1_600, bytes_max=10_000, entries_min=20, entries_kept=10)
    small = [Group() for _ in range(5)]
    for replica in small:
        node.apply(replica, 100, 15)  # too few for any to be removed
    busy = Group()
    node.apply(busy, 10, 1000)
    assert [node.kept(replica) for replica in small] == [1500] * 5
    assert 1_600 <= node.kept(busy) <= 2_000
    more = [Group() for _ in range(3)]
    for replica in more:
        node.apply(replica, 100, 15)
    node.apply(busy, 10, 1000)
    kept = sum(map(node.kept, [*small, *more, busy]))
    assert kept <= 10_000 + 1_600
    node.apply(busy, 10, 1)
    assert node.kept(busy) >= 1_600


def test_removed_log_no_longer_counts() -> None:
    node = Node(kept_bytes=1_600, bytes_max=10_000, entries_min=20, entries_kept=10)
    gone, busy = Group(), Group()
    node.apply(gone, 100, 15)
    node.apply(busy, 10, 400)
    node.retention.remove(cast("Replica", gone))
    node.apply(busy, 10, 400)
    assert gone.log.compacted_index == 0
    assert not node.retention._held_bytes


def held_log(bytes_max=100_000):
    node, replica = Node(kept_bytes=1, bytes_max=bytes_max, entries_min=1, entries_kept=0), Group()
    node.apply(replica, 100, 10)
    replica.log_holds.add(10)
    return node, replica


def test_entries_are_retained_until_their_last_hold_is_removed():
    node, replica = held_log()
    replica.log_holds.add(10)
    for compacted_index in (10, 10, 69):
        node.apply(replica, 100, 20)
        assert replica.log.compacted_index == compacted_index
        replica.log_holds.remove(10)


def test_hold_expires(monkeypatch):
    monkeypatch.setattr(limits, "chunk_log_hold_s", -1)
    node, replica = held_log()
    node.apply(replica, 100, 20)
    assert node.kept(replica) == 100


def test_hold_applies_only_up_to_byte_limit():
    node, replica = held_log(bytes_max=1_000)
    for _ in range(50):
        node.apply(replica, 100)
        assert node.kept(replica) <= 1_000
