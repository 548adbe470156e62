"""A short run of the simulation. `make simulate` runs more seeds for more steps."""

import os
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

from regatta.raft import Entry, HardState
from testing.selection import mostly_long
from tests.faults.simulation.disk import LogDisk
from tests.faults.simulation.invariants import Violation
from tests.faults.simulation.simulation import Failure, Simulation

ROOT = Path(__file__).parents[3]
FINGERPRINT = (
    "from tests.faults.simulation.simulation import Simulation\n"
    "simulation = Simulation(7)\n"
    "print(simulation.run(2_000), simulation.now, simulation.random.random(), simulation.trace)\n"
)


@pytest.mark.parametrize(
    "first", [*mostly_long(range(1_000_000, 1_000_040, 10)), *mostly_long((-1_000_020, -1_000_010))]
)
def test_invariants_hold(first):
    for seed in range(first, first + 10):
        totals = Simulation(seed).run(2_000)
        assert totals.steps == 2_000
        assert totals.elections > 0


@pytest.mark.long
def test_all_kinds_of_faults_and_changes_occur():
    totals = Simulation(0).totals
    for seed in range(2_000_000, 2_000_040):
        totals.add(Simulation(seed).run(2_000))
    assert len(totals.faults) == 17
    assert min(totals.faults.values()) > 0
    assert totals.membership_changes > 20
    assert totals.snapshots > 5
    assert totals.reads > 500


@pytest.mark.long
def test_seed_replays_identically_in_another_process():
    """String hashes, and therefore set order, differ between the processes."""
    prints = set()
    for hash_seed in ("1", "2"):
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
        prints.add(
            subprocess.run(
                [sys.executable, "-c", FINGERPRINT],
                cwd=ROOT,
                env=environment,
                check=True,
                capture_output=True,
                text=True,
            ).stdout
        )
    assert len(prints) == 1


def test_failure_reports_seed_step_and_last_events():
    simulation = Simulation(11)

    def fail(_: object) -> bool:
        raise Violation("linearizable read", "not one")

    simulation.after(2_000, fail)
    with pytest.raises(Failure) as caught:
        simulation.run(5_000)
    text = str(caught.value)
    assert f"seed 11 fails at step {simulation.step}" in text
    assert "linearizable read: not one" in text
    assert "receives HEARTBEAT" in text


def test_crash_keeps_synced_writes_and_prefix_of_unsynced():
    """Any prefix of the unsynced writes may survive, including part of an append."""
    lengths = set()
    for seed in range(200):
        disk = LogDisk(0, 0)
        disk.append([Entry(term=1, index=1)])
        disk.sync(disk.asked_count)
        disk.set_hard_state(HardState(term=2))
        disk.append([Entry(term=2, index=index) for index in range(2, 6)])
        disk.crash(Random(seed), disk.asked_count)
        assert disk.read(1, 2, 0) == [Entry(term=1, index=1)]
        assert disk.last_index == 1 or disk.state.term == 2
        lengths.add(disk.last_index)
    assert lengths == {1, 2, 3, 4, 5}
