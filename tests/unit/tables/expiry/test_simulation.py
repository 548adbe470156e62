"""Some seeds of the simulation; `python -m tests.unit.tables.expiry.simulation` has many more."""

import pytest

from testing.mutation import Mutant
from testing.selection import mostly_long
from tests.unit.tables.expiry.mutants import EXPIRY
from tests.unit.tables.expiry.simulation import Simulation


@pytest.mark.parametrize("first", mostly_long(range(1_000_000, 1_000_100, 10)))
def test_no_owner_loses_its_key_and_none_stays(first: int) -> None:
    for seed in range(first, first + 10):
        assert Simulation(seed).run()["seeds"] == 1


@pytest.mark.long
@pytest.mark.parametrize("mutant", EXPIRY.mutants, ids=lambda mutant: mutant.name)
def test_a_planted_fault_is_found(mutant: Mutant) -> None:
    assert EXPIRY.detect(mutant)


@pytest.mark.long
def test_the_known_seeds_pass_without_a_planted_fault() -> None:
    assert not EXPIRY.detect(None, sorted({mutant.seed for mutant in EXPIRY.mutants}))
