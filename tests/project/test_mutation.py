"""All mutants apply to the current source, and the runner reports survivors. Nothing compiles."""

from dataclasses import replace

import pytest

from testing.mutation import Mutant, MutantSet, Patch, PatchError, main
from tests.faults.mutants import SETS
from tests.unit.tables.expiry.mutants import EXPIRY


@pytest.mark.parametrize("mutants", SETS, ids=lambda mutants: mutants.name)
def test_every_mutant_applies(mutants: MutantSet) -> None:
    for file, text in mutants.sources().items():
        assert "_MUTANT = int(" in text, file
        if file.endswith(".py"):
            compile(text, file, "exec")


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("no such line\n", "PLANTED", "has 0 occurrences"),
        ("\n", "PLANTED", r"has \d\d+ occurrences"),
        ("class Simulation:", "class Other:", "lacks PLANTED"),
    ],
)
def test_invalid_patch_is_rejected(old: str, new: str, message: str) -> None:
    stale = Mutant("stale", [Patch("tests/unit/tables/expiry/simulation.py", old, new)])
    with pytest.raises(PatchError, match=f"stale: .*simulation.py {message}"):
        replace(EXPIRY, mutants=[stale]).sources()


@pytest.mark.parametrize(("failure", "status"), [("a violation", 0), ("", 1)])
def test_exit_status_reports_surviving_mutant(failure: str, status: int) -> None:
    assert main([replace(EXPIRY, detector=lambda *_: failure)], ["--only=tolerance"]) == status
