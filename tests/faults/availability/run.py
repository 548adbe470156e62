"""Measures how long faults interrupt writes and locks, in real time.

Unlike the system test, it also slows, breaks and fills real disks, and pauses the lock holders.
"""

import math
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from testing import faults
from testing.faults import Driver, Fault, under_load
from testing.prerequisites import can_trace
from testing.program import ProgramError
from tests.faults.availability.lock_client import TABLE as LOCKS
from tests.faults.availability.lock_contention import Contest
from tests.faults.availability.pulse import Pulse

PAUSE_S = 0.5  # shorter pauses are not reported
DIVERGED = "differ as of log entry"  # logged by a node that finds diverged replicas
# Faults that are listed twice are chosen twice as often.
FAULTS: list[Fault] = [
    *(faults.killed, faults.killed, faults.all_killed, faults.restarted, faults.all_restarted),
    *(faults.paused, faults.paused, faults.reset, faults.replaced, faults.wiped, faults.put_back),
    *(faults.isolated, faults.isolated, faults.deaf_or_mute, faults.deaf_or_mute),
    *(faults.bridged, faults.slow, faults.cut),
]


@dataclass
class Verdict:
    """The result of a run."""

    faults: list[str] = field(default_factory=list)  # each with the write pause that it caused
    outcomes: Counter[str] = field(default_factory=Counter)
    problems: list[str] = field(default_factory=list)  # violations, whatever the machine's load
    delays: list[str] = field(default_factory=list)  # latency limits that were exceeded
    longest_pause_s: float = 0.0  # during which no node accepted writes
    contest: str = ""  # the longest times without a lock holder

    def text(self) -> str:
        """Return a summary of a few lines."""
        counts = ", ".join(f"{name} {count}" for name, count in sorted(self.outcomes.items()))
        return (
            f"{'; '.join(self.faults)}\n{counts}\nlongest pause {self.longest_pause_s:.1f} s; "
            f"{self.contest}\n"
            + "\n".join([*self.problems, *(f"slow: {delay}" for delay in self.delays)])
        )

    def note_pulse(self, pulse: Pulse, history: dict[float, str]) -> None:
        """Record its results, and its longest pause in each fault of *history*, by start time."""
        self.outcomes += pulse.outcomes
        self.problems += pulse.stale_reads
        for (begin_s, what), end_s in zip(history.items(), [*history, math.inf][1:], strict=True):
            pause_s = pulse.longest_pause_s("write", begin_s, end_s)
            self.longest_pause_s = max(self.longest_pause_s, pause_s)
            self.faults.append(f"{what} ({pause_s:.1f} s)" if pause_s > PAUSE_S else what)


def run(directory: Path, seconds: float, seed: int) -> Verdict:
    """Run probes and lock holders against three nodes under faults."""
    verdict = Verdict()
    with checked_cluster(directory, seed, verdict, "--raft.compare-interval=1s") as driver:
        pulse, contest = Pulse(driver.nodes, LOCKS.encode()), Contest(driver.nodes, seed)
        driver.start()
        with under_load([pulse.run]), contest.fighting():
            inject_faults(driver, seconds)
        driver.wait_for_equal_hashes()
    verdict.note_pulse(pulse, driver.history)
    judge_contest(contest, pulse, verdict)
    return verdict


@contextmanager
def checked_cluster(directory: Path, seed: int, verdict: Verdict, *flags: str) -> Iterator[Driver]:
    """Yield a cluster that is not yet started. Record hangs and crashes in *verdict*."""
    with (
        faults.proxied_cluster(directory, seed, *flags) as driver,
        faults.on_small_disk(driver.nodes[faults.SMALL_DISK_NODE]),
    ):
        try:
            yield driver
        except (TimeoutError, ProgramError) as error:
            verdict.problems.append(str(error).partition("\n")[0])
        lines = [line for node in driver.all.values() for line in node.stderr.splitlines()]
    verdict.problems += [line for line in lines if DIVERGED in line]


def inject_faults(driver: Driver, seconds: float) -> None:
    """Inject the faults that this machine permits, then let clients use the recovered cluster."""
    available = FAULTS.copy()
    if can_trace():
        available += [faults.slow_disk, faults.broken_disk]
    if driver.nodes[faults.SMALL_DISK_NODE].directory.is_mount():
        available.append(faults.full_disk)
    driver.run(available, seconds)
    time.sleep(1.0)


def judge_contest(contest: Contest, pulse: Pulse, verdict: Verdict) -> None:
    """Add the results of the lock contention to *verdict*."""
    verdict.outcomes += contest.outcomes
    verdict.contest = contest.text()
    verdict.problems += contest.judge()
    verdict.delays += contest.delays(pulse)
