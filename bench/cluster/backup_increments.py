"""Measures how an incremental backup and a verification depend on the size of the table.

python -m bench.cluster.backup_increments --keys 100000 1000000 [--before=DIRECTORY]

Each increment has 1,000 changes. --before names another built checkout, whose node and command
take turns with this one's.
"""

import argparse
import os
import random
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from bench.cluster.backup_s3 import measure
from regatta_client import Client
from testing import processes
from testing.daemon import Certificate, Daemon, other_build

CHANGES, VALUE_BYTES = 1000, 500


class Subject:
    """The node, the command and the backup directory of one checkout."""

    def __init__(self, stack: ExitStack, program: tuple[str, ...]) -> None:
        self._program = program
        place = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regatta-backup-")))
        (backups := place / "backup").mkdir()
        self._node = Daemon(place, certificate := Certificate.make(place), "--log-level=WARN")
        self._node.executable = program
        stack.enter_context(self._node)
        address, ca = f"https://localhost:{self._node.port}", certificate.certificate_path
        self._table = stack.enter_context(Client(address, ca=ca)).table("large")
        self._backups, self._flags = str(backups), (f"--address={address}", f"--ca={ca}")
        self._key_count = 0

    def grow(self, key_count: int) -> None:
        """Add keys, and take a full backup."""
        with self._table.batch() as batch:
            for number in range(self._key_count, key_count):
                batch.put(f"{number:09}", os.urandom(VALUE_BYTES))
        self._key_count = key_count
        self._back_up()

    def _back_up(self, *flags: str) -> None:
        command = [*self._program, "backup", self._backups, *self._flags, *flags]
        done = subprocess.run(command, check=True, capture_output=True)
        if done.stderr and flags:
            sys.exit(f"the run was not incremental: {done.stderr.decode()}")

    def increment_s(self) -> float:
        """Change some keys, and return the CPU time of the node and the command to save them."""
        keys = random.sample(range(self._key_count), CHANGES)
        self._table.put_many({f"{number:09}": os.urandom(VALUE_BYTES) for number in keys})
        before_s = self._cpu_s()
        self._back_up("--incremental")
        return self._cpu_s() - before_s

    def _cpu_s(self) -> float:
        return sum(os.times()[2:4]) + processes.cpu_s(self._node.process.pid)

    def verification(self) -> str:
        """Verify the backup, and return the cost."""
        return measure([*self._program, "backup", "--verify", self._backups], {})


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--keys", type=int, nargs="+", default=[100_000, 1_000_000])
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--before", type=Path)
    options = parser.parse_args()
    with ExitStack() as stack:
        subjects = {"this": Subject(stack, (sys.executable, "-m", "regatta"))}
        if options.before:
            subjects["before"] = Subject(stack, other_build(options.before / ".venv/bin/regatta"))
        for key_count in sorted(options.keys):
            for subject in subjects.values():
                subject.grow(key_count)
            rounds = [
                [subject.increment_s() for subject in subjects.values()]
                for _ in range(options.rounds)
            ]
            for name, times_s in zip(subjects, zip(*rounds, strict=True), strict=True):
                print(f"{key_count:9,} keys  increment  {name:6}  {median(times_s):5.2f} s of CPU")
            print(f"{key_count:9,} keys  verify     this    {subjects['this'].verification()}")


if __name__ == "__main__":
    main()
