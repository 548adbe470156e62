"""Everything at once against one daemon, for as long as asked: does it answer right, stay flat?

    python -m tests.faults.soak 1200

Visitors of every kind come in rounds. Between two rounds all keys are compared with what their
keepers know, and the daemon is measured at rest, where what is left over shows. The exit code is
1 for a wrong answer, an error in the daemon's log, or when a measure grows by 2 % or more in the
last half, and by more than its slack: by then caches are full, and both files have free pages
enough to be reused.
"""

import argparse
import asyncio
import os
import sys
import tempfile
import time
from pathlib import Path

from testing.daemon import Certificate, Daemon
from tests.faults.soak.curve import ALLOCATOR, Curve, faults, short_log
from tests.faults.soak.visitors import Visits

ROUND_S = 8.0
ROUNDS_TO_RESET = 5


async def repeat(visits: Visits, curve: Curve, seconds: float) -> None:
    """Let rounds follow each other until the time is over."""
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
    """Run for *seconds* and tell whether all was flat. Raises WrongAnswer."""
    visits = Visits(daemon, seed)
    await visits.begin()
    curve = Curve(daemon)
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
        daemon = Daemon(directory, Certificate.make(directory), "--api.reflection-api", *short_log)
        try:
            with daemon:
                flat = asyncio.run(soak(daemon, arguments.seconds, arguments.seed))
                exit_code = daemon.stop()
        finally:
            found = faults(daemon.stderr)
            print(*found[:20], sep="\n", flush=True)
    print(f"stopped with exit code {exit_code}, {len(found)} faults in its log")
    return 0 if flat and exit_code == 0 and not found else 1


if __name__ == "__main__":
    sys.exit(main())
