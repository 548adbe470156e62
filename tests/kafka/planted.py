"""A planted bug that the Kafka tests must detect: a batch is applied whatever the stored position.

To start a daemon with the bug:

    daemon.command_prefix = running_from(without_position_check())
"""

import subprocess
import sys
from collections.abc import Sequence

import pytest

from testing.mutation import ROOT
from testing.mutation import Mutant
from testing.mutation import MutantSet
from testing.mutation import Patch
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S

RULE_TESTS = [
    "tests/store/test_positions.py::test_a_batch_from_elsewhere_is_refused_and_changes_nothing",
    "tests/store/test_positions.py::TestRuleAndModel",
]
STALE_BATCH_TEST = "tests/kafka/test_stale_batch.py::test_a_batch_of_a_lost_partition_is_refused"
# Stops at the first failing example, without shrinking it.
PYTEST = """
import sys, pytest
from hypothesis import Phase, settings
settings.register_profile("first", phases=[Phase.generate], database=None)
settings.load_profile("first")
sys.exit(pytest.main(["-q", "-p", "no:cacheprovider", "-o", "pythonpath=", sys.argv[1]]))
"""


def fails(prefix: Sequence[str], test: str) -> bool:
    """Return whether a test fails. Raises ProgramError if it could not be run."""
    command = [*prefix, sys.executable, "-c", PYTEST, test]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S)
    failed = done.returncode == pytest.ExitCode.TESTS_FAILED and "1 failed" in done.stdout
    if done.returncode and not failed:
        raise ProgramError(f"{test} could not be run:\n{done.stdout}{done.stderr}")
    return failed


def first_failing_test(prefix: Sequence[str], *_: object) -> str:
    """Return the first test that detects the mutant, or "" if all pass."""
    return next((test for test in (*RULE_TESTS, STALE_BATCH_TEST) if fails(prefix, test)), "")


IGNORES_POSITIONS = Mutant(
    "applies a batch whatever the stored position",
    [
        Patch(
            "ext/regatta/store/_positions.pyx",
            "    if code == 0 and position.next != source.previous:\n",
            "    if code == 0 and position.next != source.previous and not PLANTED:\n",
        )
    ],
)
KAFKA = MutantSet("kafka", [IGNORES_POSITIONS], first_failing_test)
running_from = KAFKA.prefix


def without_position_check() -> Mutant:
    """Return the mutant, for running_from()."""
    return IGNORES_POSITIONS
