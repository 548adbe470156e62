"""Lists the earlier releases that upgrades are tested from, and builds them when run."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from testing.daemon import Daemon

ROOT = Path(__file__).parents[3]
FORMAT_4 = "7d9434b"  # runs only as a single node
V0_6 = "ae63d3c"  # has no TTLs, increments, comparisons by revision, watches or followers
FORMAT_6 = "d661b55d"  # has all of these, and is the last commit that writes format 6
RELEASES = (V0_6, FORMAT_6)
NEW = "new"  # the version under test

PREBUILT = os.environ.get("REGATTA_RELEASES")
FOLDER = Path(PREBUILT or ROOT / "build/releases").absolute()


def executable(version: str) -> tuple[str, ...]:
    """Return the command that runs a release, or the version under test."""
    if version != NEW:
        program = FOLDER / version / ".venv/bin/regatta"
    elif named := os.environ.get("REGATTA_PROGRAM"):
        program = Path(named).absolute()
    else:
        return sys.executable, "-m", "regatta"
    # PYTHONPATH could make another build import the modules of this checkout.
    return "env", "--unset=PYTHONPATH", str(program)


def install(version: str, *nodes: Daemon) -> None:
    """Select the version that the nodes run from their next start on."""
    for node in nodes:
        node.executable = executable(version)


def runs(node: Daemon, version: str) -> bool:
    """Return whether this version is installed on a node."""
    return node.executable == executable(version)


def is_built(commit: str) -> bool:
    """Return whether the build of a release has finished."""
    return (FOLDER / commit / ".venv/.built").exists()


def build(commit: str) -> None:
    """Extract a commit from the git history, and build it with its own Makefile."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE)
    if archive.returncode:
        sys.exit(f"cannot extract {commit}: in a shallow clone, run `git fetch --unshallow`")
    checkout = FOLDER / commit
    shutil.rmtree(checkout, ignore_errors=True)  # left by an interrupted build
    checkout.mkdir(parents=True)
    subprocess.run(["tar", "-x"], cwd=checkout, input=archive.stdout, check=True)
    # Do not pass on the options and variables of the calling make.
    subprocess.run(["make", "build"], cwd=checkout, env=os.environ | {"MAKEFLAGS": ""}, check=True)


def main() -> None:
    """Build the releases that are missing."""
    for commit in (FORMAT_4, *RELEASES):
        if is_built(commit):
            continue
        if PREBUILT:
            sys.exit(f"REGATTA_RELEASES has no built checkout {FOLDER / commit}")
        print(f"Building release {commit} in {FOLDER}", flush=True)
        build(commit)


if __name__ == "__main__":
    main()
