"""Checks the data of a running node for damage, slowly, in a separate thread."""

import logging
import threading
from collections.abc import Callable
from typing import NamedTuple

from regatta.base import clock, limits
from regatta.base._scheduling import run_in_background
from regatta.base.errors import RegattaError
from regatta.storage._env import Environment
from regatta.storage._scrub import Scrub, ScrubFinding

log = logging.getLogger("regatta.store")


class ScrubStats(NamedTuple):
    """Counters for metrics."""

    pages: int  # checked so far
    rounds: int  # complete rounds through all pages
    findings: int  # distinct faults found so far


class Scrubber:
    """Checks the data pages in repeated rounds, and reports damage.

    Tables with damaged pages are added to the environment's Damage, so that reads of them are
    rejected, in all processes; damaged history affects no table. Then *on_damage* is called, in
    this thread.
    """

    def __init__(
        self,
        environment: Environment,
        bytes_per_second: int,
        on_damage: Callable[[ScrubFinding], None] = lambda _: None,
    ) -> None:
        """Create a scrubber that reads at most *bytes_per_second*; 0 disables it."""
        self.figures = ScrubStats(0, 0, 0)
        self._environment = environment
        self._bytes_per_second = bytes_per_second
        self._on_damage = on_damage
        self._known: set[tuple[int, str, int]] = set()
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run, name="regatta-scrub", daemon=True)

    def start(self) -> None:
        """Start the thread, which begins the first round at once."""
        if self._bytes_per_second:
            self._thread.start()

    def close(self) -> None:
        """End the thread after its current slice."""
        self._closing.set()
        if self._thread.is_alive():
            self._thread.join()

    def _run(self) -> None:
        run_in_background()
        try:
            scrub = Scrub(self._environment)
        except RegattaError as error:
            log.error("cannot start the scrub of %s: %s", self._environment.path, error)
            return
        while not self._closing.is_set():
            begun_s = clock.monotonic()
            self.run_round(scrub)
            self._closing.wait(begun_s + limits.scrub_round_s_min - clock.monotonic())

    def run_round(self, scrub: Scrub) -> None:
        """Check every page at least once."""
        slice_s = limits.scrub_slice_bytes / max(self._bytes_per_second, 1)
        is_last = False
        while not is_last and not self._closing.is_set():
            due_s = clock.monotonic() + slice_s
            try:
                pages, finding, is_last = scrub.run_slice(limits.scrub_slice_bytes)
            except (RegattaError, MemoryError) as error:
                log.warning("the scrub of %s is paused: %s", self._environment.path, error)
                self._closing.wait(limits.scrub_round_s_min)
                continue
            self.figures = self.figures._replace(pages=self.figures.pages + pages)
            if finding is not None:
                self._report(finding)
            if not is_last:
                self._closing.wait(due_s - clock.monotonic())
        if is_last:
            self.figures = self.figures._replace(rounds=self.figures.rounds + 1)

    def _report(self, finding: ScrubFinding) -> None:
        """Report damage once, and reject reads of the affected tables."""
        # The page alone is not enough: it may belong to another table now, and be damaged again.
        known = (finding.page, finding.what, finding.tables[0])
        if known in self._known:
            return
        if len(self._known) < limits.scrub_findings_max:
            self._known.add(known)
        self.figures = self.figures._replace(findings=self.figures.findings + 1)
        if not finding.in_history:
            self._environment.damage.add(*finding.tables)
        log.error(
            "page %d of %s/data.mdb %s: %s",
            *(finding.page, self._environment.path, finding.what, consequence_of(finding)),
        )
        self._on_damage(finding)


def consequence_of(finding: ScrubFinding) -> str:
    """Describe what the damage means for the node."""
    if finding.in_history:
        return "it holds history, which this node gives up"
    if finding.in_free_list:
        return "its tables return DATA_LOSS until the next restart, which repairs it"
    return (
        "its tables return DATA_LOSS until they are emptied, or the node is restored from a backup"
    )
