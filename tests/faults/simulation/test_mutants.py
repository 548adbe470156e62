"""The known seeds of the simulation detect the planted bugs."""

import pytest

from testing.mutation import Mutant
from tests.faults.simulation.mutants import RAFT
from tests.unit.raft.mutants import CORE

# One process compiles the copy. Others would only wait for it.
pytestmark = [pytest.mark.xdist_group("mutants"), pytest.mark.long]


@pytest.mark.parametrize("mutant", RAFT.mutants, ids=lambda mutant: mutant.name)
def test_a_planted_bug_is_caught(mutant: Mutant) -> None:
    assert RAFT.detect(mutant)


@pytest.mark.parametrize("mutant", CORE.mutants, ids=lambda mutant: mutant.name)
def test_a_rare_bug_is_caught_by_a_scenario(mutant: Mutant) -> None:
    assert CORE.detect(mutant)


def test_a_copy_without_a_planted_bug_fails_nowhere() -> None:
    """Otherwise the detector would report a defect of the copy, not the mutant."""
    assert not RAFT.detect(None, range(5))
    assert not CORE.detect(None)
