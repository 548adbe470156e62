"""Planted faults, each of which the simulation must find: `python -m tests.expiry.planted`.

A fault replaces a text in a module of the nodes. All modules run anew then, in this order.
"""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from regatta.expiry import alive_file
from regatta.expiry import clock_check
from regatta.expiry import decisions
from regatta.expiry import expiring
from regatta.expiry import outages
from regatta.replica import cluster_time
from tests.expiry.simulation import Simulation
from tests.expiry.simulation import Violation

seeds_max = 250
MODULES = (cluster_time, outages, clock_check, decisions, expiring, alive_file)


class Fault(NamedTuple):
    """A text to replace, which occurs once in its module, and a seed that finds the fault."""

    name: str
    module: ModuleType
    before: str
    after: str
    seed: int


FAULTS = [
    Fault(
        "a leader goes by its own clock",
        cluster_time,
        "            self._approach(rate_max / 2)",
        "            self._set(self.clock.machine_ms - self.clock.steady_ms)",
        seed=0,
    ),
    Fault(
        "a renewal after an outage is dropped",
        expiring,
        "for time_ms, key in due]",
        "for time_ms, key in due[1:]]",
        seed=0,
    ),
    Fault(
        "an outage is not made up for",
        expiring,
        "if job.outage is not None:",
        "if False:",
        seed=0,
    ),
    Fault(
        "a deadline is moved by all of an outage, however often",
        outages,
        "min(deadline_ms + self.length_ms, self.end_ms + grace_ms)",
        "deadline_ms + self.length_ms",
        seed=5,
    ),
    Fault(
        "a pause of the process is no outage",
        decisions,
        "goes_on=runs and is_same",
        "goes_on=is_same",
        seed=0,
    ),
    Fault(
        "a restart is no outage",
        decisions,
        "return now_ms if self._before_ms is None or is_settled else self._before_ms",
        "return now_ms",
        seed=0,
    ),
    Fault(
        "time begins anew with a leader",
        cluster_time,
        "        if not self.clock.is_set:\n            self._set(self.clock.machine_ms",
        "        if True:\n            self._set(self.clock.machine_ms",
        seed=0,
    ),
    Fault(
        "time begins anew after a restart",
        cluster_time,
        "        self._approach(rate_max)\n        self.clock.is_set = True",
        "        pass",
        seed=0,
    ),
    Fault(
        "a wrong clock stops nothing",
        clock_check,
        "is_wrong = abs(ahead_ms) > differs_ms_max",
        "is_wrong = False",
        seed=0,
    ),
    Fault(
        "the tolerance is missing",
        decisions,
        "tolerance_ms = 200",
        "tolerance_ms = 0",
        seed=4,
    ),
]


@contextmanager
def planted(fault: Fault) -> Iterator[None]:
    """Run the nodes of simulations with a fault."""
    path = Path(str(fault.module.__file__))
    text = path.read_text()
    assert text.count(fault.before) == 1, f"{fault.name}: {path.name} has another text"
    try:
        run_anew(fault.module, text.replace(fault.before, fault.after))
        yield
    finally:
        run_anew()


def run_anew(changed: ModuleType | None = None, text: str = "") -> None:
    """Run the modules again in their places, one with another text."""
    for module in MODULES:
        path = Path(str(module.__file__))
        source = text if module is changed else path.read_text()
        exec(compile(source, path, "exec"), module.__dict__)


def find(fault: Fault, seeds: range) -> tuple[int, str] | None:
    """Return the first seed that finds a fault, and what it says."""
    with planted(fault):
        for seed in seeds:
            try:
                Simulation(seed).run()
            except Violation as violation:
                return seed, str(violation).splitlines()[-1]
    return None


def main() -> None:
    """Print which seed finds each fault."""
    logging.disable()
    for fault in FAULTS:
        print(f"{fault.name}: {find(fault, range(seeds_max)) or 'not found'}", flush=True)


if __name__ == "__main__":
    main()
