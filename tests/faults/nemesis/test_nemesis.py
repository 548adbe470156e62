"""A cluster under faults behaves like a single machine for its clients."""

from pathlib import Path

import pytest

from regatta.tables.consistency import comparer
from testing.prerequisites import needs_promtool
from tests.faults.nemesis import __main__ as command
from tests.faults.nemesis.incidents import live, unreachable
from tests.faults.nemesis.run import DIVERGED, Verdict, run


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.long
def test_histories_are_linearizable_under_faults(tmp_path: Path, seed: int) -> None:
    verdict = run(tmp_path, 20.0, seed)
    print(verdict.text())
    assert not verdict.problems
    assert verdict.outcomes["put: OK"] > 0


@pytest.mark.parametrize(
    ("verdict", "options", "status"),
    [
        (Verdict(problems=["a stale read"]), [], 1),
        (Verdict(delays=["a slow takeover"]), [], 0),
        (Verdict(delays=["a slow takeover"]), ["--check-latency"], 1),
    ],
)
def test_exit_status_reports_violations_and_optionally_latency(
    monkeypatch: pytest.MonkeyPatch, verdict: Verdict, options: list[str], status: int
) -> None:
    monkeypatch.setattr(command, "run", lambda *_: verdict)
    assert command.main(["--runs=1", *options]) == status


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
