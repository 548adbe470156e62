"""Requests keep working during membership changes."""

from pathlib import Path

import pytest

from tests.faults.availability.members import run_member_changes


@pytest.mark.long
def test_membership_changes_under_load(tmp_path: Path) -> None:
    verdict = run_member_changes(tmp_path)
    print(verdict.text())
    assert not verdict.problems
    # Killed or leaving nodes return UNAVAILABLE.
    assert {name.partition(": ")[2] for name in verdict.outcomes} <= {"OK", "UNAVAILABLE"}
