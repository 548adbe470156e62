"""Looks for damage as the scrub and `regatta check` do."""

from pathlib import Path

from regatta.storage import StateMachine, offline
from regatta.storage._check import PageCheck
from regatta.storage._scrub import Scrub, ScrubFinding
from tests.unit.storage.storage import GROUP


def finding_of(machine: StateMachine) -> ScrubFinding | None:
    """Return the first finding of a round of the scrub."""
    scrub, finding, is_last = Scrub(machine.environment), None, False
    while not (finding or is_last):
        _, finding, is_last = scrub.run_slice(1 << 20)
    return finding


def check_faults(path: Path) -> list[str]:
    """Return the faults of the first table in a closed environment."""
    data = offline.read(path, PageCheck.run)
    return offline.table_faults(data, offline.tables_of(data))[GROUP]
