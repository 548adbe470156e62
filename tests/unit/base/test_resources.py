from pathlib import Path

import pytest

from regatta.base import limits, resources
from regatta.base.limits import MIB
from regatta.config import api


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture
def groups(tmp_path: Path) -> Path:
    return (tmp_path / "cgroup").resolve()


def test_cgroup_v2_limits_are_found_up_to_root(tmp_path: Path, groups: Path) -> None:
    write(tmp_path / "own", "0::/system/regatta\n")
    write(groups / "system/regatta/memory.max", "max\n")
    write(groups / "system/memory.high", "2000000000\n")
    write(groups / "system/memory.max", "3000000000\n")
    found = list(resources.cgroup_limits(groups, tmp_path / "own"))
    assert sorted(found) == [2_000_000_000, 3_000_000_000]


def test_cgroup_v1_limits_are_found_in_container(tmp_path: Path, groups: Path) -> None:
    write(tmp_path / "own", "4:cpu,memory:/docker/abc\n3:pids:/docker/abc\n")
    write(groups / "memory/memory.limit_in_bytes", "1073741824\n")
    assert list(resources.cgroup_limits(groups, tmp_path / "own")) == [1 << 30]


def test_no_cgroup_means_no_limit(tmp_path: Path, groups: Path) -> None:
    assert list(resources.cgroup_limits(groups, tmp_path / "own")) == []


def test_lowest_limit_applies(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resources, "cgroup_limits", lambda root, own: iter([900 * MIB, 800 * MIB]))
    monkeypatch.setattr(
        resources.resource,
        "getrlimit",
        lambda kind: (1000 * MIB, resources.resource.RLIM_INFINITY),
    )
    assert resources.memory_bytes() == 800 * MIB
    assert resources.memory_max(0) == 800 * MIB * limits.memory_share
    assert resources.memory_max(0, processes=4) == 50 * MIB


def test_machine_memory_applies_without_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As on most servers: cgroup v2, and no limit anywhere."""
    monkeypatch.setattr(resources, "CGROUPS", tmp_path)
    monkeypatch.setattr(
        resources.resource, "getrlimit", lambda kind: (resources.resource.RLIM_INFINITY,)
    )
    assert resources.memory_bytes() > 100 * MIB


def test_configured_limit_applies_but_never_below_minimum() -> None:
    assert resources.memory_max(400 * MIB) == 400 * MIB
    assert resources.memory_max(400 * MIB, processes=100) == limits.memory_bytes_min


@pytest.mark.parametrize(
    ("own", "files", "expected"),
    [
        ("0::/a/b", {"a/b/cpu.max": "max 100000", "a/cpu.max": "450000 100000"}, [4]),
        ("0::/host/path", {"cpu.max": "50000 100000"}, [0]),
        (
            "3:cpu,cpuacct:/",
            {"cpu/cpu.cfs_quota_us": "800000", "cpu/cpu.cfs_period_us": "100000"},
            [8],
        ),
        ("3:cpu,cpuacct:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, []),
    ],
)
def test_cpu_limits_are_found(tmp_path: Path, groups: Path, own, files, expected) -> None:
    write(tmp_path / "own", f"{own}\n")
    for name, text in files.items():
        write(groups / name, f"{text}\n")
    assert list(resources.cgroup_cpus(groups, tmp_path / "own")) == expected


@pytest.mark.parametrize(
    ("affinity", "limit", "memory_mib", "workers"),
    [(2, 8, 8192, 0), (64, 3, 8192, 0), (64, 4, 8192, 3), (8, 64, 768, 2), (64, 64, 8192, 15)],
)
def test_auto_workers_follow_the_limits(monkeypatch, affinity, limit, memory_mib, workers) -> None:
    monkeypatch.setattr(resources.os, "sched_getaffinity", lambda pid: range(affinity))
    monkeypatch.setattr(resources, "cgroup_cpus", lambda root, own: [limit])
    monkeypatch.setattr(resources, "cgroup_limits", lambda root, own: [memory_mib * MIB])
    monkeypatch.setattr(resources.os, "sysconf", lambda name: 1 << 20)
    assert api.auto_workers() == workers
