"""The simulation's known seeds detect the mutants."""

import pytest

from testing.mutation import Mutant
from tests.faults.simulation.mutants import RAFT
from tests.unit.raft.mutants import CORE

# One process compiles the mutated source tree. Other processes would only wait for it.
pytestmark = [pytest.mark.xdist_group("mutants"), pytest.mark.long]


@pytest.mark.parametrize("mutant", RAFT.mutants, ids=lambda mutant: mutant.name)
def test_simulation_detects_mutant(mutant: Mutant) -> None:
    assert RAFT.detect(mutant)


@pytest.mark.parametrize("mutant", CORE.mutants, ids=lambda mutant: mutant.name)
def test_scripted_scenario_detects_rare_mutant(mutant: Mutant) -> None:
    assert CORE.detect(mutant)


def test_detectors_pass_without_mutant() -> None:
    """Otherwise a detector would be reporting a defect of the mutated tree, not the mutant."""
    assert not RAFT.detect(None, range(5))
    assert not CORE.detect(None)
