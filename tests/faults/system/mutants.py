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

SEARCH_S = 600
HISTORY_OPERATIONS = "rewrite,read_history,list_changes,diff,watch_events,preview_rollback"


def first_failure(command: Sequence[str], *arguments: str) -> tuple[int, str] | None:
    """Run the system test, and return the seed and the summary of its failure."""
    with tempfile.TemporaryDirectory() as output:
        words = [*command, "--jobs=1", f"--output={output}", *arguments]
        done = subprocess.run(words, capture_output=True, text=True)
    found = re.search(r"^FAILED .*/(\d+)\.txt: (.*)", done.stdout, re.MULTILINE)
    if done.returncode and not found:
        raise ProgramError(f"the system test exited with {done.returncode}:\n{done.stderr}")
    return found and (int(found[1]), found[2])


def detector(*options: str) -> mutation.Detector:
    """Return a detector that tries the given seeds, and then random ones for SEARCH_S."""
    program = sys.executable, "-m", "tests.faults.system", *options

    def detect(prefix: Sequence[str], seeds: Sequence[int], _steps: int) -> str:
        begun_s, known = time.monotonic(), list(seeds)
        while (left_s := begun_s + SEARCH_S - time.monotonic()) > 0:
            extent = "--seeds=1" if known else f"--seconds={left_s}"
            first = known.pop(0) if known else secrets.randbelow(10**9)
            if failure := first_failure([*prefix, *program], f"--first={first}", extent):
                (seed, summary), took_s = failure, time.monotonic() - begun_s
                if first_failure(program, f"--first={seed}") != failure:
                    return f"seed {seed} after {took_s:.0f} s: {summary}"
                print(f"seed {seed} also fails without a mutant: {summary}", *options, flush=True)
        return ""

    return detect


def mutant_set(name: str, file: str, *options: str) -> mutation.MutantSet:
    mutants = mutation.read_mutants(Path(__file__).with_name(file))
    return mutation.MutantSet(name, mutants, detector(*options), chooses_seeds=True)


HISTORY = mutant_set("history", "history_mutants.txt", f"--with={HISTORY_OPERATIONS}")
SYSTEM = mutant_set("system", "mutants.txt")

if __name__ == "__main__":
    sys.exit(mutation.main([HISTORY, SYSTEM]))
