"""Mutants that the system test must detect: `python -m tests.faults.system.mutants`."""

import re
import secrets
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from testing import mutation
from testing.program import ProgramError

PROGRAM = sys.executable, "-m", "tests.faults.system", "--jobs=1"
SEARCH_S = 600
HERE = Path(__file__).parent
HISTORY_OPERATIONS = "rewrite,wait,read_history,list_changes,diff,watch_events,preview_rollback"


def first_failure(prefix: Sequence[str], *arguments: str) -> tuple[int, str] | None:
    """Run the system test, and return the seed and the summary of its failure."""
    with tempfile.TemporaryDirectory() as output:
        words = [*prefix, *PROGRAM, f"--output={output}", *arguments]
        done = subprocess.run(words, capture_output=True, text=True)
    found = re.search(r"^FAILED .*/(\d+)\.txt: (.*)", done.stdout, re.MULTILINE)
    if done.returncode and not found:
        raise ProgramError(f"the system test exited with {done.returncode}:\n{done.stderr}")
    return found and (int(found[1]), found[2])


def search(prefix: Sequence[str], seeds: Sequence[int], _steps: int, *options: str) -> str:
    """Try the given seeds, and then random ones for SEARCH_S."""
    begun_s, known = time.monotonic(), list(seeds)
    while (left_s := begun_s + SEARCH_S - time.monotonic()) > 0:
        extent = "--seeds=1" if known else f"--seconds={left_s}"
        first = known.pop(0) if known else secrets.randbelow(10**9)
        if failure := first_failure(prefix, f"--first={first}", extent, *options):
            (seed, summary), took_s = failure, time.monotonic() - begun_s
            if not first_failure((), f"--first={seed}", *options):
                return f"seed {seed} after {took_s:.0f} s: {summary}"
            print(f"seed {seed}", *options, f"also fails without a mutant: {summary}", flush=True)
    return ""


def search_history(prefix: Sequence[str], seeds: Sequence[int], steps: int) -> str:
    """Begin with a script, which unlike a seed keeps its meaning when operations are added."""
    begun_s, script = time.monotonic(), HERE / "scripts/history-of-rare-changes.txt"
    replay = str(script), "--seeds=5"
    if (failure := first_failure(prefix, *replay)) and not first_failure((), *replay):
        took_s = time.monotonic() - begun_s
        return f"seed {failure[0]} of {script.name} after {took_s:.0f} s: {failure[1]}"
    return search(prefix, seeds, steps, f"--with={HISTORY_OPERATIONS}")


HISTORY = mutation.MutantSet(
    "history",
    mutation.read_mutants(HERE / "history_mutants.txt"),
    search_history,
    chooses_seeds=True,
)
SYSTEM = mutation.MutantSet(
    "system", mutation.read_mutants(HERE / "mutants.txt"), search, chooses_seeds=True
)

if __name__ == "__main__":
    sys.exit(mutation.main([HISTORY, SYSTEM]))
