"""Determines how much memory this process may use: the machine's, or less if there are limits."""

import os
import resource
from collections.abc import Iterator
from pathlib import Path

from regatta.base import limits

CGROUPS = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")
# Names of the limit files, by directory: for cgroup v2, and for cgroup v1.
LIMIT_FILES = {"": ("memory.max", "memory.high"), "memory": ("memory.limit_in_bytes",)}


def memory_max(configured_bytes: int, processes: int = 1) -> int:
    """Return how many bytes one of *processes* may use for requests and responses.

    All of them together may use *configured_bytes*; if that is 0, a share of the memory.
    """
    share = configured_bytes or int(memory_bytes() * limits.memory_share)
    return max(share // processes, limits.memory_bytes_min)


def memory_bytes() -> int:
    """Return how much memory this process may use."""
    machine = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    own = (resource.getrlimit(kind)[0] for kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA))
    limited = [soft for soft in own if soft != resource.RLIM_INFINITY]
    return min([machine, *limited, *cgroup_limits(CGROUPS, OWN_CGROUPS)])


def cgroup_limits(root: Path, own: Path) -> Iterator[int]:
    """Yield every memory limit of this process's cgroups and of their parents.

    *own* lists them, as `number:controllers:path` with no controllers for version 2. In a container
    the path may exist only on the host: then the limits at *root* apply.
    """
    try:
        lines = own.read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, _, rest = line.partition(":")
        controllers, _, path = rest.partition(":")
        kind = "memory" if "memory" in controllers.split(",") else controllers
        folder = (root / kind / path.lstrip("/")).resolve()
        for directory in (folder, *folder.parents):
            if not directory.is_relative_to(root):
                break
            for name in LIMIT_FILES.get(kind, ()):
                yield from read_limit(directory / name)


def read_limit(path: Path) -> Iterator[int]:
    """Yield the number in a file, or nothing if there is no limit or no such file."""
    try:
        text = path.read_text().strip()
    except OSError:
        return
    if text.isdecimal():
        yield int(text)
