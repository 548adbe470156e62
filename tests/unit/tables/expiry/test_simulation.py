"""A few seeds of the simulation; `python -m tests.unit.tables.expiry.simulation` runs many more."""

import pytest

from testing.mutation import Mutant
from testing.selection import mostly_long
from tests.unit.tables.expiry.mutants import EXPIRY
from tests.unit.tables.expiry.simulation import Simulation


@pytest.mark.parametrize("first", mostly_long(range(1_000_000, 1_000_100, 10)))
def test_renewed_keys_survive_and_abandoned_keys_expire(first: int) -> None:
    for seed in range(first, first + 10):
        assert Simulation(seed).run()["seeds"] == 1


@pytest.mark.long
@pytest.mark.parametrize("mutant", EXPIRY.mutants, ids=lambda mutant: mutant.name)
def test_mutant_is_detected(mutant: Mutant) -> None:
    assert EXPIRY.detect(mutant)


@pytest.mark.long
def test_mutant_seeds_pass_without_mutant() -> None:
    assert not EXPIRY.detect(None, sorted({mutant.seed for mutant in EXPIRY.mutants}))
