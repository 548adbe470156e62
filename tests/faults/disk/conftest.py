"""Fixtures for daemons on failing disks, and for the report printed at the end of the run."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from testing import fixtures
from testing.daemon import Certificate
from tests.faults.disk import faults
from tests.faults.disk.faults import DiskDaemon, Outcome

certificate, strace = fixtures.certificate, faults.strace


@pytest.fixture
def daemon(tmp_path: Path, certificate: Certificate) -> Iterator[DiskDaemon]:
    """A daemon that the test starts itself; its directories are in ``disk``."""
    daemon = DiskDaemon(tmp_path, certificate)
    yield daemon
    daemon.kill_9()


@pytest.fixture
def report(request: pytest.FixtureRequest, tmp_path: Path) -> Callable[[Outcome], None]:
    """Return a function that adds an entry to the report."""
    table = request.node.user_properties
    return lambda outcome: table.append(("faults of the disk", outcome.text(tmp_path)))


@pytest.fixture
def mount() -> Iterator[Callable[..., None]]:
    """Return a function that mounts a file system for the test: path, then mount's arguments."""
    mounted: list[Path] = []

    def mount_at(path: Path, *arguments: str) -> None:
        path.mkdir(parents=True, exist_ok=True)
        done = subprocess.run(["mount", *arguments, path], capture_output=True, text=True)
        if done.returncode != 0:
            pytest.skip(f"needs permission to mount file systems: {done.stderr.strip()}")
        mounted.append(path)

    yield mount_at
    for path in filter(Path.is_mount, reversed(mounted)):
        subprocess.run(["umount", "--lazy", path], check=True)
