"""The known seeds of the simulation detect the planted bugs."""

import pytest

from testing.mutation import Mutant
from tests.simulation.mutants import RAFT

# One process compiles the copy. Others would only wait for it.
pytestmark = [pytest.mark.xdist_group("mutants"), pytest.mark.long]

KNOWN = [mutant for mutant in RAFT.mutants if mutant.seed is not None]


@pytest.mark.parametrize("mutant", KNOWN, ids=lambda mutant: mutant.name)
def test_a_planted_bug_is_caught(mutant: Mutant) -> None:
    assert RAFT.detect(mutant)


def test_few_planted_bugs_are_known_to_no_seed() -> None:
    assert len(RAFT.mutants) - len(KNOWN) <= 2


def test_a_copy_without_a_planted_bug_fails_nowhere() -> None:
    """Otherwise the detector would report a defect of the copy, not the mutant."""
    assert not RAFT.detect(None, range(5))
