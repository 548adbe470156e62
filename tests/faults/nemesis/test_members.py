"""Nodes come and go while clients write and read: all that those see can be explained."""

from pathlib import Path

import pytest

from tests.faults.nemesis.members import run_member_changes


@pytest.mark.long
def test_nodes_come_and_go_under_load(tmp_path: Path) -> None:
    verdict = run_member_changes(tmp_path)
    print(verdict.text())
    assert not verdict.problems
    # Those of a node that is killed, or leaves; and of one that got a copy, from watches alone.
    del verdict.outcomes["watch: OUT_OF_RANGE"]
    assert {name.partition(": ")[2] for name in verdict.outcomes} <= {"OK", "UNAVAILABLE"}
