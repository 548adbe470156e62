"""Lists the earlier releases that upgrades are tested from, and builds them when run."""

import os
import shutil
import subprocess
import sys
from enum import Flag, auto
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from testing.daemon import Daemon, other_build

ROOT = Path(__file__).parents[3]
FORMAT_4 = "7d9434b"  # runs only as a single node
V0_6 = "ae63d3c"
FORMAT_6 = "d661b55d"  # the last commit of 0.7 that writes format 6
V0_8 = "cc91d050"
RELEASES = (V0_6, FORMAT_6, V0_8)
NEW = "new"  # the version under test
PYTHONS = ("python3.13", "python3.12", "python3.11")  # the releases do not build on newer versions

PREBUILT = os.environ.get("REGATTA_RELEASES")
FOLDER = Path(PREBUILT or ROOT / "build/releases").absolute()


class Feature(Flag):
    """Names what some releases have and others lack."""

    NONE = 0
    TTLS = auto()  # also increments, comparisons by revision and watches
    LOCKS = auto()
    FOLLOWERS = auto()
    ADDED_TTLS = auto()
    REVISION_FLOORS = auto()
    HISTORY = auto()
    ETCD_API = auto()
    SWITCHOVERS = auto()
    DELAYS = auto()
    END_TO_END_READS = auto()
    REPLACEMENTS = auto()  # also quotas
    RESTORE_POINTS = auto()
    BACKUP_RECORD = auto()
    DECODED_TOPICS = auto()


class Properties(NamedTuple):
    """Describes a version."""

    data_format: int
    features: Feature
    snapshot_line: str = "installed snapshot of group {} at"  # what it logs for a group's id


FEATURES_0_7 = Feature.TTLS | Feature.LOCKS | Feature.FOLLOWERS
FEATURES_0_8 = (
    FEATURES_0_7
    | Feature.ADDED_TTLS
    | Feature.REVISION_FLOORS
    | Feature.HISTORY
    | Feature.ETCD_API
    | Feature.SWITCHOVERS
    | Feature.DELAYS
    | Feature.END_TO_END_READS
    | Feature.REPLACEMENTS
    | Feature.RESTORE_POINTS
    | Feature.BACKUP_RECORD
    | Feature.DECODED_TOPICS
)
PROPERTIES = {
    FORMAT_4: Properties(4, Feature.NONE),
    V0_6: Properties(6, Feature.NONE, "group {} is there as of"),
    FORMAT_6: Properties(6, FEATURES_0_7, "group {} is there as of"),
    V0_8: Properties(13, FEATURES_0_8),
    # The format is not imported, so that the downgrade tests fail if it is raised by accident.
    NEW: Properties(29, ~Feature.NONE),
}


def has(version: str, features: Feature) -> bool:
    """Return whether a version has all of *features*."""
    return features in PROPERTIES[version].features


def has_current_format(version: str) -> bool:
    """Return whether a version can open the directories of the version under test."""
    return PROPERTIES[version].data_format == PROPERTIES[NEW].data_format


def select(having: Feature = Feature.NONE, lacking: Feature = Feature.NONE) -> list[str]:
    """Return the releases that have all features in *having*, and none in *lacking*."""
    return [
        release
        for release in RELEASES
        if has(release, having) and not lacking & PROPERTIES[release].features
    ]


def for_releases(
    having: Feature = Feature.NONE, lacking: Feature = Feature.NONE
) -> pytest.MarkDecorator:
    """Return a mark that limits the fixture `release` to the releases that `select` returns."""
    return pytest.mark.parametrize("release", select(having, lacking))


def executable(version: str) -> tuple[str, ...]:
    """Return the command that runs a release, or the version under test."""
    if version != NEW:
        program = FOLDER / version / ".venv/bin/regatta"
    elif named := os.environ.get("REGATTA_PROGRAM"):
        program = Path(named)
    else:
        return sys.executable, "-m", "regatta"
    return other_build(program)


def install(version: str, *nodes: Daemon) -> None:
    """Select the version that the nodes run from their next start on."""
    for node in nodes:
        node.executable = executable(version)


def runs(node: Daemon, version: str) -> bool:
    """Return whether this version is installed on a node."""
    return node.executable == executable(version)


def version_of(node: Daemon) -> str:
    """Return the version that is installed on a node."""
    return next(version for version in PROPERTIES if runs(node, version))


def is_built(commit: str) -> bool:
    """Return whether the build of a release has finished."""
    return (FOLDER / commit / ".venv/.built").exists()


def old_python() -> str:
    """Return the path of a Python that the releases support, or exit."""
    for name in PYTHONS:
        for directory in os.get_exec_path():
            # A version manager has stubs that fail unless their version is selected.
            path = shutil.which(name, path=directory)
            if path and subprocess.run([path, "-V"], capture_output=True).returncode == 0:
                return path
    sys.exit(f"cannot build the earlier releases: install one of {', '.join(PYTHONS)}")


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
    variables = os.environ | {"MAKEFLAGS": "", "PYTHON": old_python()}
    run = partial(subprocess.run, cwd=checkout, env=variables, check=True)
    if has(commit, Feature.DECODED_TOPICS):  # its extras
        run(["make", ".venv/.requirements"])
        run(
            [".venv/bin/pip", "install", "-q", "--no-compile", "-r", "tools/requirements/image.txt"]
        )
    run(["make", "build"])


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
