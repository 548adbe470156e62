"""Reads and locks stay correct while real disks fail and clients are paused."""

from pathlib import Path

import pytest

from regatta.tables.consistency import comparer
from testing.prerequisites import needs_promtool
from tests.faults.availability.incidents import live, unreachable
from tests.faults.availability.run import DIVERGED, run


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.long
def test_reads_and_locks_are_correct_under_faults(tmp_path: Path, seed: int) -> None:
    verdict = run(tmp_path, 20.0, seed)
    print(verdict.text())
    assert not verdict.problems
    assert verdict.outcomes["write: OK"] > 0


def test_divergence_pattern_matches_server_log_message() -> None:
    """A reworded message would otherwise disable the check without failing any test."""
    assert DIVERGED in Path(comparer.__file__).read_text()


@needs_promtool  # promtool is installed together with Prometheus
@pytest.mark.long
def test_incident_report_names_its_cause(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    row = live(unreachable, tmp_path)
    assert "node 3 cannot lead tables: nodes 1, 2 cannot connect to it" in capsys.readouterr().out
    assert row.startswith("| node 3 is unreachable from its peers | ")
