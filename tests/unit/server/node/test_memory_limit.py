from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.limits import MIB
from regatta.server.node import memory_limit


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
    found = list(memory_limit.cgroup_limits(groups, tmp_path / "own"))
    assert sorted(found) == [2_000_000_000, 3_000_000_000]


def test_cgroup_v1_limits_are_found_in_container(tmp_path: Path, groups: Path) -> None:
    write(tmp_path / "own", "4:cpu,memory:/docker/abc\n3:pids:/docker/abc\n")
    write(groups / "memory/memory.limit_in_bytes", "1073741824\n")
    assert list(memory_limit.cgroup_limits(groups, tmp_path / "own")) == [1 << 30]


def test_no_cgroup_means_no_limit(tmp_path: Path, groups: Path) -> None:
    assert list(memory_limit.cgroup_limits(groups, tmp_path / "own")) == []


def test_lowest_limit_applies(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        memory_limit, "cgroup_limits", lambda root, own: iter([900 * MIB, 800 * MIB])
    )
    monkeypatch.setattr(
        memory_limit.resource,
        "getrlimit",
        lambda kind: (1000 * MIB, memory_limit.resource.RLIM_INFINITY),
    )
    assert memory_limit.memory_bytes() == 800 * MIB
    assert memory_limit.memory_max(0) == 800 * MIB * limits.memory_share
    assert memory_limit.memory_max(0, processes=4) == 50 * MIB


def test_machine_memory_applies_without_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As on most servers: cgroup v2, and no limit anywhere."""
    monkeypatch.setattr(memory_limit, "CGROUPS", tmp_path)
    monkeypatch.setattr(
        memory_limit.resource, "getrlimit", lambda kind: (memory_limit.resource.RLIM_INFINITY,)
    )
    assert memory_limit.memory_bytes() > 100 * MIB


def test_configured_limit_applies_but_never_below_minimum() -> None:
    assert memory_limit.memory_max(400 * MIB) == 400 * MIB
    assert memory_limit.memory_max(400 * MIB, processes=100) == limits.memory_bytes_min
