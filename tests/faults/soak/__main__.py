"""Run a mixed workload against one daemon, and check for wrong responses and resource leaks.

    python -m tests.faults.soak 1200

Clients of every kind run in rounds. Between rounds, all keys are compared with the clients' models,
and the idle daemon is measured so that leaks show. The exit code is 1 for a wrong response, for an
error in the daemon's log, or if a measurement grows by at least 2 % and by more than its tolerance
in the second half of the run. A warm-up fills the caches, and gives both LMDB files enough free
pages to reuse.
"""

import argparse
import asyncio
import os
import sys
import tempfile
import time
from pathlib import Path

from testing.daemon import Certificate, Daemon
from tests.faults.soak.resource_usage import ALLOCATOR, ResourceUsage, faults, small_budgets
from tests.faults.soak.workload import Workload

ROUND_S = 8.0
ROUNDS_TO_RESET = 5


async def repeat(visits: Workload, curve: ResourceUsage, seconds: float) -> None:
    """Run rounds until *seconds* have passed."""
    curve.show_titles()
    rounds = 0
    while time.monotonic() < curve.start_s + seconds:
        await curve.watch(visits.round(ROUND_S))
        await visits.verify()
        await curve.add()
        rounds += 1
        if rounds % ROUNDS_TO_RESET == 0:
            await visits.reset()


async def soak(daemon: Daemon, seconds: float, seed: int) -> bool:
    """Run for *seconds* and return whether resource usage stayed flat. Raises WrongResponse."""
    visits = Workload(daemon, seed)
    await visits.begin()
    curve = ResourceUsage(daemon)
    try:
        await repeat(visits, curve, seconds)
    finally:
        print(", ".join(f"{count:,} {name}" for name, count in visits.done.items()))
    await visits.end()
    return curve.verdict()


def main() -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("seconds", type=float, nargs="?", default=120)
    parser.add_argument("--seed", type=int, default=1)
    arguments = parser.parse_args()
    os.environ.update(ALLOCATOR)
    with tempfile.TemporaryDirectory(prefix="regatta-soak-") as name:
        directory = Path(name)
        daemon = Daemon(
            directory, Certificate.make(directory), "--api.reflection-api", *small_budgets
        )
        try:
            with daemon:
                flat = asyncio.run(soak(daemon, arguments.seconds, arguments.seed))
                exit_code = daemon.stop()
        finally:
            found = faults(daemon.stderr)
            print(*found[:20], sep="\n", flush=True)
    print(f"stopped with exit code {exit_code}, {len(found)} errors in its log")
    return 0 if flat and exit_code == 0 and not found else 1


if __name__ == "__main__":
    sys.exit(main())
