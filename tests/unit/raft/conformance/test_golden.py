"""Random interaction scenarios, compared byte for byte with another implementation's output."""

from pathlib import Path

import pytest

from tests.unit.raft.conformance.scenarios import run_file, scenario_files

SCENARIOS = scenario_files(Path(__file__).parent / "generated")


def test_all_scenarios_are_present():
    assert len(SCENARIOS) == 20


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda path: path.stem)
@pytest.mark.quick_cases(4)
def test_output_matches_recording(path):
    outcome = run_file(path)
    assert not outcome.report, f"{outcome.failed_count} directives differ\n{outcome.report}"
