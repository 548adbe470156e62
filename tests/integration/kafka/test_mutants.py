"""The batch position tests fail when the position check is disabled."""

import subprocess
import sys
from pathlib import Path

import pytest

from testing.mutation import fails
from tests.integration.kafka.faults import is_long
from tests.integration.kafka.mutants import IGNORES_POSITIONS, KAFKA, RULE_TESTS, STALE_BATCH_TEST

# One process compiles the mutated source tree; parallel workers would only wait for it.
pytestmark = [pytest.mark.xdist_group("kafka-mutant"), pytest.mark.long]

WHERE = "import regatta.storage._positions as module; print(module.__file__)"


def test_mutant_process_imports_mutated_tree() -> None:
    command = [*KAFKA.prefix(IGNORES_POSITIONS), sys.executable, "-c", WHERE]
    assert Path(subprocess.check_output(command, text=True)).is_relative_to(KAFKA.copy)


def test_mutated_tree_passes_with_mutant_disabled() -> None:
    assert not fails(KAFKA.prefix(None), RULE_TESTS[0])


def test_detector_reports_first_failing_test() -> None:
    assert KAFKA.detect(IGNORES_POSITIONS) == RULE_TESTS[0]


@pytest.mark.parametrize("test", [*RULE_TESTS[1:], *[STALE_BATCH_TEST] * (10 if is_long else 1)])
def test_other_tests_also_detect_mutant(test: str) -> None:
    assert fails(KAFKA.prefix(IGNORES_POSITIONS), test)
