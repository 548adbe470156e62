"""Determines the memory and the CPUs of this process: the machine's, unless they are limited."""

import os
import resource
from collections.abc import Iterator
from pathlib import Path

from regatta.base import limits

CGROUPS = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")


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


def cpu_count() -> int:
    """Return how many whole CPUs this process may use."""
    return min([len(os.sched_getaffinity(0)), *cgroup_cpus(CGROUPS, OWN_CGROUPS)])


def cgroup_limits(root: Path, own: Path) -> Iterator[int]:
    """Yield every memory limit of this process's cgroups and of their parents."""
    for directory in cgroup_directories(root, own, "memory"):
        for name in "memory.max", "memory.high", "memory.limit_in_bytes":
            yield from numbers_in(directory / name)


def cgroup_cpus(root: Path, own: Path) -> Iterator[int]:
    """Yield every CPU limit of this process's cgroups and of their parents, rounded down."""
    for directory in cgroup_directories(root, own, "cpu"):
        match numbers_in(directory / "cpu.max") or [
            *numbers_in(directory / "cpu.cfs_quota_us"),
            *numbers_in(directory / "cpu.cfs_period_us"),
        ]:
            case [quota, period] if period:
                yield quota // period


def cgroup_directories(root: Path, own: Path, controller: str) -> Iterator[Path]:
    """Yield the directories of this process's cgroups for a controller, and their parents.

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
        if not controllers or controller in controllers.split(","):
            folder = (root / (controllers and controller) / path.lstrip("/")).resolve()
            yield from (
                directory
                for directory in (folder, *folder.parents)
                if directory.is_relative_to(root)
            )


def numbers_in(path: Path) -> list[int]:
    """Return the numbers in a file, or none if there is no limit or no such file."""
    try:
        words = path.read_text().split()
    except OSError:
        return []
    return list(map(int, words)) if all(word.isdecimal() for word in words) else []
