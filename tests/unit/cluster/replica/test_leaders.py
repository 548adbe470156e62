"""The table of terms and leaders."""

import mmap
import time
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from regatta.cluster.replica._leaders import Leaders, SharedLeaders
from testing.isolation import fresh


def page(size: int) -> memoryview:
    """Return shared memory of *size* bytes, all zeroes."""
    return memoryview(mmap.mmap(-1, size)).cast("Q")


def mapped(file: Path) -> memoryview:
    """Map *file* as shared memory."""
    with file.open("r+b") as opened:
        return memoryview(mmap.mmap(opened.fileno(), 0)).cast("Q")


def test_unknown_group_has_no_term_or_leader() -> None:
    leaders = Leaders()
    assert leaders.get(10001) == (0, 0)
    leaders.set(10002, 3, 1)
    assert leaders.get(10001) == (0, 0)


@given(st.lists(st.tuples(st.integers(1, 60), st.integers(0, 9), st.integers(0, 3)), max_size=200))
def test_get_returns_last_value_set(steps: list[tuple[int, int, int]]) -> None:
    leaders, expected = Leaders(), {}
    for group, term, node in steps:
        # Ids with equal low bits test hash collisions.
        leaders.set(group << 8, term, node)
        expected[group] = (term, node)
    for group in range(61):
        assert leaders.get(group << 8) == expected.get(group, (0, 0))


@given(
    st.lists(st.tuples(st.integers(1, 60), st.integers(0, 9), st.integers(0, 3)), max_size=200),
    st.integers(0, 200),
)
def test_shared_page_matches_local_state(steps: list[tuple[int, int, int]], begin: int) -> None:
    memory = page(16 + 128 * 32)
    leaders = Leaders()
    for number, (group, term, node) in enumerate(steps):
        if number == begin:
            leaders.share(memory)
        leaders.set(group << 8, term, node)
    if begin >= len(steps):
        leaders.share(memory)
    shared = SharedLeaders(memory)
    for group in range(61):
        assert shared.get(group << 8) == leaders.get(group << 8)


def test_groups_that_do_not_fit_are_not_shared() -> None:
    memory = page(16 + 8 * 32)
    leaders = Leaders()
    leaders.share(memory)
    for group in range(1, 10):
        leaders.set(group, group, 1)
    shared = SharedLeaders(memory)
    assert [shared.get(group) for group in range(1, 10)] == [
        *[(group, 1) for group in range(1, 5)],
        *[(0, 0)] * 5,
    ]
    leaders.set(2, 7, 1)
    assert shared.get(2) == (7, 1)


def test_shared_leaders_are_read_only() -> None:
    memory = page(4096)
    Leaders().share(memory)
    with pytest.raises(TypeError, match="another process"):
        SharedLeaders(memory).set(1, 1, 1)


def count_for_ever(file: Path) -> None:
    """Set a group's term and leader to the same increasing number, forever."""
    leaders, number = Leaders(), 0
    leaders.share(mapped(file))
    while True:
        number += 1
        leaders.set(10001, number, number)


def test_confirmed_time_survives_leader_changes() -> None:
    memory = page(4096)
    leaders = Leaders()
    leaders.share(memory)
    both = leaders, SharedLeaders(memory)

    def current_since(time_ns: int) -> list[bool]:
        return [one.is_current(10001, time_ns) for one in both]

    assert current_since(-1) == [False, False]  # unknown group
    leaders.note_current(10001, 50)
    leaders.set(10001, 1, 1, False)
    assert current_since(99) == [True, True]  # a standalone node never lags
    leaders.set(10001, 2, 2, True)
    assert current_since(-1) == [False, False]
    leaders.note_current(10001, 50)
    leaders.note_current(10001, 40)
    leaders.set(10001, 3, 3, True)
    assert current_since(50) == [True, True]
    assert current_since(51) == [False, False]


@pytest.mark.long
def test_reads_from_another_process_are_never_torn(tmp_path: Path) -> None:
    file = tmp_path / "leaders"
    file.write_bytes(bytes(4096))
    writer = fresh.Process(target=count_for_ever, args=(file,))
    writer.start()
    try:
        shared, seen = SharedLeaders(mapped(file)), set()
        begun_s = time.monotonic()
        # On a busy machine the two may seldom run at the same time.
        while time.monotonic() < begun_s + (0.5 if len(seen) > 100 else 20):
            term, node = shared.get(10001)
            assert term == node
            seen.add(term)
        assert len(seen) > 100
    finally:
        writer.kill()
        writer.join()
