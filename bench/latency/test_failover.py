"""Latency bounds for a cluster under faults. They hold only on an otherwise idle machine."""

from pathlib import Path

import pytest

from tests.faults.availability.members import run_member_changes
from tests.faults.availability.run import run


def test_writes_pause_briefly_while_members_change(tmp_path: Path) -> None:
    verdict = run_member_changes(tmp_path, call_s=30.0)
    print(verdict.text())
    assert not verdict.problems
    assert verdict.longest_pause_s < 10  # a few elections
    assert not [name for name in verdict.outcomes if name.endswith("DEADLINE_EXCEEDED")]


@pytest.mark.parametrize("seed", [1, 2])
def test_writes_and_locks_make_progress_under_faults(tmp_path: Path, seed: int) -> None:
    verdict = run(tmp_path, 20.0, seed)
    print(verdict.text())
    assert not verdict.problems
    assert not verdict.delays
    assert verdict.outcomes["write: OK"] > 100
