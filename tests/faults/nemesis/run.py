"""Run clients against a cluster under faults, and check what they observed."""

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
from tests.faults.nemesis.availability import Pulse
from tests.faults.nemesis.clients import TABLE, Client
from tests.faults.nemesis.linearizable import is_linearizable
from tests.faults.nemesis.lock_client import TABLE as LOCKS
from tests.faults.nemesis.lock_contention import Contest
from tests.faults.nemesis.watchers import Audience

KEYS = tuple(b"key %d" % number for number in range(6))
PATIENCE_S = 60.0  # time limit of the linearizability checker, per key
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
    logs: dict[int, str] = field(default_factory=dict)

    def text(self) -> str:
        """Return a summary of a few lines."""
        counts = ", ".join(f"{name} {count}" for name, count in sorted(self.outcomes.items()))
        return (
            f"{'; '.join(self.faults)}\n{counts}\nlongest pause {self.longest_pause_s:.1f} s; "
            f"{self.contest}\n"
            + "\n".join([*self.problems, *(f"slow: {one}" for one in self.delays)])
        )

    def note_pauses(self, pulse: Pulse, history: dict[float, str]) -> None:
        """Record the longest write pause during each fault. *history* is keyed by start time."""
        for (begin_s, what), end_s in zip(history.items(), [*history, math.inf][1:], strict=True):
            pause_s = pulse.longest_pause_s("write", begin_s, end_s)
            self.longest_pause_s = max(self.longest_pause_s, pause_s)
            self.faults.append(f"{what} ({pause_s:.1f} s)" if pause_s > PAUSE_S else what)


def run(directory: Path, seconds: float, seed: int, clients: int = 8) -> Verdict:
    """Run clients, watchers and lock holders against three nodes under faults."""
    verdict = Verdict()
    with checked_cluster(directory, seed, verdict, "--raft.compare-interval=1s") as driver:
        crew = [Client(100 * seed + number, driver.nodes, KEYS) for number in range(clients)]
        pulse = Pulse(driver.nodes, TABLE)
        audience = Audience(driver.nodes, seed, [one.written for one in (*crew, pulse)])
        lock_pulse, contest = Pulse(driver.nodes, LOCKS.encode()), Contest(driver.nodes, seed)
        driver.start()
        workers = [one.run for one in (*crew, pulse, lock_pulse)]
        with audience.watching(), under_load(workers), contest.fighting():
            inject_faults(driver, seconds)
        driver.wait_for_equal_hashes()
    verdict.note_pauses(pulse, driver.history)
    judge(crew, audience, verdict)
    judge_contest(contest, lock_pulse, verdict)
    return verdict


def run_locks(directory: Path, seconds: float, seed: int) -> Verdict:
    """Run only the lock holders, which needs less CPU time."""
    verdict = Verdict()
    with checked_cluster(directory, seed, verdict) as driver:
        pulse, contest = Pulse(driver.nodes, LOCKS.encode()), Contest(driver.nodes, seed)
        driver.start()
        with under_load([pulse.run]), contest.fighting():
            inject_faults(driver, seconds)
    verdict.note_pauses(pulse, driver.history)
    judge_contest(contest, pulse, verdict)
    return verdict


@contextmanager
def checked_cluster(directory: Path, seed: int, verdict: Verdict, *flags: str) -> Iterator[Driver]:
    """Yield a cluster that is not yet started. Record hangs, crashes and logs in *verdict*."""
    with (
        faults.proxied_cluster(directory, seed, *flags) as driver,
        faults.on_small_disk(driver.nodes[faults.SMALL_DISK_NODE]),
    ):
        try:
            yield driver
        except (TimeoutError, ProgramError) as error:
            verdict.problems.append(str(error).partition("\n")[0])
        verdict.logs = {number: node.stderr for number, node in driver.all.items()}
    lines = "\n".join(verdict.logs.values()).splitlines()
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


def judge(crew: list[Client], audience: Audience, verdict: Verdict) -> None:
    """Check the histories of the clients and watchers, and add the results to *verdict*."""
    for user in (*crew, *audience.watchers):
        verdict.outcomes += user.outcomes
    for client in crew:
        verdict.problems += client.faults
    verdict.problems += audience.judge()
    for key in KEYS:
        history = [one for client in crew for one in client.history[key]]
        if not is_linearizable(history, PATIENCE_S):
            verdict.problems.append(f"{key!r} is not linearizable, {len(history)} operations")


def judge_contest(contest: Contest, pulse: Pulse, verdict: Verdict) -> None:
    """Add the results of the lock contention to *verdict*."""
    verdict.outcomes += contest.outcomes
    verdict.contest = contest.text()
    verdict.problems += contest.judge()
    verdict.delays += contest.delays(pulse)
