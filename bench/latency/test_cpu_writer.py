"""The CPU time that the data thread spends on the largest command of each kind."""

from collections.abc import Callable

import pytest

from tests.unit.storage import largest
from tests.unit.storage.largest import Timed

BOUND_S = 0.05
TRIES = 5  # the fastest counts, because other processes share the CPU caches

applier = largest.applier


@pytest.mark.parametrize(
    "case",
    [
        largest.largest_put,
        largest.most_operations,
        largest.most_compared,
        largest.most_counted,
        largest.most_deleted,
        largest.delete_with_previous_pairs,
        largest.refused_comparison,
        largest.refused_ranges,
    ],
)
def test_largest_command_is_applied_quickly(applier: Timed, case: Callable[[Timed], float]) -> None:
    """No command delays the following ones for long."""
    case(applier)  # creates the value that a put replaces
    assert min(case(applier) for _ in range(TRIES)) < BOUND_S


@pytest.mark.parametrize(("prev_kvs", "bound_s"), [(False, BOUND_S / 2), (True, BOUND_S)])
def test_step_of_long_delete_is_short(applier: Timed, *, prev_kvs: bool, bound_s: float) -> None:
    """A step that returns no previous values must stay within half of the limit."""
    assert min(largest.delete_step(applier, prev_kvs=prev_kvs) for _ in range(TRIES)) < bound_s
