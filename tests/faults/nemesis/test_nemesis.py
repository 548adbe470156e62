"""A cluster under faults: what clients see could have come from one machine."""

from pathlib import Path

import pytest

from testing.prerequisites import needs_promtool
from tests.faults.nemesis import __main__ as command
from tests.faults.nemesis.incidents import live, unreachable
from tests.faults.nemesis.run import Verdict, run


@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.long
def test_what_clients_see_can_be_explained(tmp_path: Path, seed: int) -> None:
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
def test_the_exit_status_reports_violations_and_optionally_latency(
    monkeypatch: pytest.MonkeyPatch, verdict: Verdict, options: list[str], status: int
) -> None:
    monkeypatch.setattr(command, "run", lambda *_: verdict)
    assert command.main(["--runs=1", *options]) == status


@needs_promtool  # which comes with Prometheus
@pytest.mark.long
def test_a_bad_day_is_told_with_its_cause(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    row = live(unreachable, tmp_path)
    assert "node 3 is given no tables to lead: nodes 1, 2 can't call it" in capsys.readouterr().out
    assert row.startswith("| node 3 can't be called by others | ")
