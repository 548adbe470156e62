"""Mutation testing: inject bugs into a copy of the source, and check that a detector finds each.

A mutant replaces text in one or more files. The new text contains the word PLANTED, which becomes
a condition that is true only in processes that select this mutant by an environment variable. One
copy in build/mutants therefore serves all mutants of a set, and each mutated Cython file is
compiled once. The shipped code has no such switches.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property, partial
from hashlib import sha256
from pathlib import Path
from typing import NamedTuple

import pytest
from Cython.Build import cythonize
from setuptools import Distribution, Extension
from setuptools.command.build_ext import build_ext

from testing.compiled import locked
from testing.program import ProgramError
from testing.waiting import TIMEOUT_S

ROOT = Path(__file__).parents[1]
CLIENT = "clients/python/regatta_client"
SELECTOR = "REGATTA_MUTANT"  # the number of the active mutant, from 1; 0 selects none
STEPS = 5_000  # per seed of the Raft simulation; the known seeds depend on it
# Stops at the first failing example, without shrinking it.
PYTEST = """
import sys, pytest
from hypothesis import Phase, settings
settings.register_profile("first", phases=[Phase.generate], database=None)
settings.load_profile("first")
sys.exit(pytest.main(["-q", "-p", "no:cacheprovider", "-o", "pythonpath=", sys.argv[1]]))
"""


class Patch(NamedTuple):
    """A replacement of text in a file, whose path is relative to the repository."""

    file: str
    old: str
    new: str


class Mutant(NamedTuple):
    """An injected bug, with a seed that detects it if one is known."""

    name: str
    patches: Sequence[Patch]
    seed: int | None = None


class PatchError(Exception):
    """A patch does not apply to the current source."""


# Takes the command prefix that selects a mutant, the seeds to try, and the steps per seed.
# Returns a description of the failure that it found, or "" if the mutant survived.
Detector = Callable[[Sequence[str], Sequence[int], int], str]


@dataclass
class MutantSet:
    """Mutants that share a copy of the source and a detector."""

    name: str
    mutants: Sequence[Mutant]
    detector: Detector
    chooses_seeds: bool = False  # its detector gets only the known seed

    def sources(self) -> dict[str, str]:
        """Return the text of each mutated file, without compiling. Raises PatchError."""
        sources: dict[str, str] = {}
        for number, mutant in enumerate(self.mutants, start=1):
            for file, old, new in mutant.patches:
                text = sources.get(file) or (ROOT / file).read_text()
                if (count := text.count(old)) != 1:
                    raise PatchError(f"{mutant.name}: {file} has {count} occurrences of:\n{old}")
                if "PLANTED" not in new:
                    raise PatchError(f"{mutant.name}: the patch of {file} lacks PLANTED")
                sources[file] = text.replace(old, new.replace("PLANTED", f"(_MUTANT == {number})"))
        return {file: _with_switch(file, text) for file, text in sources.items()}

    @cached_property
    def copy(self) -> Path:
        """The directory of the mutated copy, which is rebuilt when a source has changed."""
        sources = self.sources()
        parent = ROOT / "build/mutants" / self.name
        directory = parent / _digest(sources)
        with locked(parent):
            if not (directory / ".made").exists():
                for outdated in parent.iterdir():
                    shutil.rmtree(outdated)
                _build(directory, sources)
                (directory / ".made").touch()
        return directory

    def prefix(self, mutant: Mutant | None) -> tuple[str, ...]:
        """Return a command prefix that makes Python import the copy, with *mutant* active."""
        number = self.mutants.index(mutant) + 1 if mutant else 0
        path = f"{self.copy}:{(self.copy / CLIENT).parent}:{ROOT}"
        return "env", f"PYTHONPATH={path}", "PYTHONSAFEPATH=1", f"{SELECTOR}={number}"

    def detect(self, mutant: Mutant | None, seeds: Sequence[int] = (), steps: int = STEPS) -> str:
        """Run the detector on the mutant's known seed, then on *seeds*; return what it found."""
        known = [mutant.seed] if mutant and mutant.seed is not None else []
        return self.detector(
            self.prefix(mutant), known if self.chooses_seeds else [*known, *seeds], steps
        )


def read_mutants(path: Path) -> list[Mutant]:
    """Read a list of mutants in a format like that of a diff.

    "== name (seed 7)" or "== name (seed unknown)" starts a mutant, and "@ file" starts one of its
    patches. The lines of a patch begin with " " (context), "-" (old) or "+" (new). The context and
    old lines must occur exactly once in the file, after the earlier patches have been applied.
    """

    def side(lines: str, marks: str) -> str:
        return "".join(f"{line[1:]}\n" for line in lines.split("\n") if line[:1] in marks)

    mutants = []
    for section in re.split(r"^== ", path.read_text(), flags=re.MULTILINE)[1:]:
        head, *hunks = re.split(r"^@ ", section, flags=re.MULTILINE)
        match = re.fullmatch(r"(.*) \(seed (-?\d+|unknown)\)\n", head)
        if match is None:
            raise ValueError(f"{path}: expected a name and a seed, found {head!r}")
        parts = (hunk.rstrip("\n").partition("\n") for hunk in hunks)
        patches = [Patch(file, side(lines, " -"), side(lines, " +")) for file, _, lines in parts]
        mutants.append(Mutant(match[1], patches, None if match[2] == "unknown" else int(match[2])))
    return mutants


def simulation_detector(module: str) -> Detector:
    """Return a detector that runs `python -m MODULE STEPS SEED...`, which prints the first failure.

    The detector raises ProgramError if the program crashes: a crash does not count as a detection.
    """

    def detect(prefix: Sequence[str], seeds: Sequence[int], steps: int) -> str:
        command = [*prefix, sys.executable, "-m", module, str(steps), *map(str, seeds)]
        timeout_s = TIMEOUT_S + len(seeds) * steps / STEPS
        done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s)
        if done.returncode:
            raise ProgramError(f"{module} exited with {done.returncode}:\n{done.stderr}")
        return done.stdout.strip()

    return detect


def pytest_detector(*tests: str) -> Detector:
    """Return a detector that reports the first of *tests* that fails."""
    return lambda prefix, _seeds, _steps: next((test for test in tests if fails(prefix, test)), "")


def fails(prefix: Sequence[str], test: str) -> bool:
    """Return whether a test fails. Raises ProgramError if it could not be run."""
    command = [*prefix, sys.executable, "-c", PYTEST, test]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=TIMEOUT_S)
    failed = done.returncode == pytest.ExitCode.TESTS_FAILED and "1 failed" in done.stdout
    if done.returncode and not failed:
        raise ProgramError(f"{test} could not be run:\n{done.stdout}{done.stderr}")
    return failed


def main(sets: Sequence[MutantSet], arguments: Sequence[str] | None = None) -> int:
    """Print what detects each mutant. Return 1 if any mutant survives, else 0."""
    parser = argparse.ArgumentParser(description="Check that each mutant is detected.")
    parser.add_argument("--first", type=int, default=0, help="first seed after the known one")
    parser.add_argument("--seeds", type=int, default=2_000, help="seeds to try for each mutant")
    parser.add_argument("--steps", type=int, default=STEPS, help="steps per Raft simulation")
    parser.add_argument("--only", default="", help="select mutants by a part of 'set: name'")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="concurrent detectors")
    options = parser.parse_args(arguments)
    seeds = range(options.first, options.first + options.seeds)
    start_s, jobs = time.monotonic(), {}
    for mutant_set in sets:
        for mutant in mutant_set.mutants:
            if options.only in (label := f"{mutant_set.name}: {mutant.name}"):
                _ = mutant_set.copy  # build it before the threads start
                jobs[label] = partial(mutant_set.detect, mutant, seeds, options.steps)
    if not jobs:
        parser.error(f"no mutant matches {options.only!r}")
    print(f"built in {time.monotonic() - start_s:.0f} s", flush=True)
    width, detected = max(map(len, jobs)), 0
    with ThreadPoolExecutor(options.jobs) as pool:
        for label, failure in zip(jobs, pool.map(lambda job: job(), jobs.values()), strict=True):
            detected += bool(failure)
            print(f"{label:{width}}  {failure or 'SURVIVED'}", flush=True)
    print(f"{detected} of {len(jobs)} detected in {time.monotonic() - start_s:.0f} s")
    return int(detected < len(jobs))


def _with_switch(file: str, text: str) -> str:
    """Define _MUTANT before the first import that is not from __future__."""
    declaration = "cdef int " if file.endswith(".pyx") else ""
    switch = f"import os as _os\n{declaration}_MUTANT = int(_os.environ['{SELECTOR}'])\n"
    first_import = r"^(?=from (?!__future__)\S+ c?import |c?import )"
    return re.sub(first_import, switch, text, count=1, flags=re.MULTILINE)


def _digest(sources: Mapping[str, str]) -> str:
    """Return a hash of everything that the copy depends on."""
    digest = sha256(f"{sys.version}{sources}".encode())
    patterns = "regatta/**/*", f"{CLIENT}/**/*", "ext/**/*.pxd"
    for path in sorted(path for pattern in patterns for path in ROOT.glob(pattern)):
        if path.suffix in {".py", ".so", ".pxd"}:
            digest.update(bytes(path) + path.read_bytes())
    return digest.hexdigest()[:16]


def _build(directory: Path, sources: Mapping[str, str]) -> None:
    """Copy the packages, write the mutated files, and compile those that are Cython."""
    for tree in ("regatta", CLIENT, "ext"):
        shutil.copytree(ROOT / tree, directory / tree)
    # tests is a namespace package, so a mutated test module needs no copy of its neighbours.
    for file, text in sources.items():
        (directory / file).parent.mkdir(parents=True, exist_ok=True)
        (directory / file).write_text(text)
    # A compiled .py module would hide its mutated source. These modules use each other's C types,
    # so either all of them are interpreted or none.
    compiled = {
        binary: source
        for source in directory.glob("regatta/**/*.py")
        for binary in source.parent.glob(f"{source.stem}.*.so")
    }
    if any(directory / file in compiled.values() for file in sources):
        for binary in compiled:
            binary.unlink()
    if files := [file for file in sources if file.endswith(".pyx")]:
        _compile(directory, files)


def _compile(directory: Path, files: Sequence[str]) -> None:
    """Replace the copy's extension modules that are built from *files*."""
    extensions = [
        Extension(
            ".".join(Path(file).with_suffix("").parts[1:]),
            [str(directory / file)],
            include_dirs=[str(ROOT / "third_party/lmdb/lib")],
            extra_compile_args=["-O0", "-g0", "-w"],  # optimizing takes longer than it saves
        )
        for file in files
    ]
    translated = cythonize(
        extensions,
        include_path=[str(directory / "ext")],
        compiler_directives={"language_level": 3, "cdivision": True, "wraparound": False},
        force=True,
        quiet=True,
    )
    command = build_ext(Distribution({"ext_modules": translated}))
    command.build_lib, command.build_temp = str(directory), str(directory / "objects")
    command.parallel, command.force = os.cpu_count(), True
    command.ensure_finalized()
    command.run()
