"""When checkpoints are written, and what happens if one fails."""

import itertools
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from regatta.base import limits
from regatta.storage import StateMachine
from regatta.storage._env import Environment
from testing.waiting import TIMEOUT_S, wait_until
from tests.unit.storage.storage import Applier, checkpointing, put, running


def made_at(path: Path) -> int:
    """Return when a checkpoint was written last, in nanoseconds."""
    return (path / "checkpoint").stat().st_mtime_ns


@pytest.fixture
def slow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "checkpoint_interval_s", TIMEOUT_S)


def test_commits_are_durable_after_next_checkpoint(tmp_path: Path) -> None:
    with (
        running(StateMachine, tmp_path / "data") as machine,
        checkpointing(machine) as checkpointer,
    ):
        applier = Applier(machine)
        for _ in range(3):
            applier.apply(put(b"key"))
            committed = machine.committed
            assert checkpointer.durable < committed
            checkpointer.ask()
            wait_until(lambda at_least=committed: checkpointer.durable >= at_least)


@pytest.mark.usefixtures("slow")
def test_checkpoint_is_immediate_only_on_request(tmp_path: Path) -> None:
    with (
        running(StateMachine, tmp_path / "data") as machine,
        checkpointing(machine) as checkpointer,
    ):
        applier = Applier(machine)
        checkpointer.ask()  # the first checkpoint is not delayed
        wait_until(lambda: checkpointer.durable == machine.committed)
        applier.apply(put(b"key"))
        checkpointer.ask()
        time.sleep(0.2)
        assert checkpointer.durable < machine.committed
        checkpointer.ask(at_once=True)
        wait_until(lambda: checkpointer.durable == machine.committed)


@pytest.mark.usefixtures("slow")
def test_close_writes_final_checkpoint(tmp_path: Path) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        with checkpointing(machine) as checkpointer:
            applier = Applier(machine)
            checkpointer.ask()
            wait_until(lambda: checkpointer.durable == machine.committed)
            applier.apply(put(b"key"))
            checkpointer.ask()
        assert checkpointer.durable == machine.committed


@pytest.mark.long
def test_no_checkpoint_is_written_without_request(tmp_path: Path) -> None:
    path = tmp_path / "data"
    with running(StateMachine, path) as machine, checkpointing(machine) as checkpointer:
        Applier(machine)
        checkpointer.ask()
        wait_until(lambda: checkpointer.durable == machine.committed)
        before = made_at(path)
        time.sleep(3 * limits.checkpoint_interval_s)
        assert made_at(path) == before


def writer_with(checkpoint, path):
    """Return a writer whose checkpoints are calls of *checkpoint*."""
    return SimpleNamespace(checkpoint=checkpoint, environment=Environment(path))


@pytest.mark.long
def test_costly_checkpoints_are_less_frequent(tmp_path: Path) -> None:
    begun_s = []

    def checkpoint() -> int:
        begun_s.append(time.monotonic())
        until_s = time.thread_time() + 2 * limits.checkpoint_costly_s
        while time.thread_time() < until_s and len(begun_s) == 1:
            pass
        return len(begun_s)

    with checkpointing(writer_with(checkpoint, tmp_path)) as checkpointer:
        for count in 1, 2:
            checkpointer.ask()
            wait_until(lambda count=count: checkpointer.durable == count)
    assert begun_s[1] - begun_s[0] > 2 * limits.checkpoint_interval_s


@pytest.mark.parametrize("is_awaited", [False, True])
def test_checkpoint_that_nobody_waits_for_is_postponed(is_awaited, monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(limits, "checkpoint_interval_s", 0.01)
    monkeypatch.setattr(limits, "checkpoint_lazy_intervals", 100 * TIMEOUT_S)
    monkeypatch.setattr(limits, "checkpoint_costly_s", TIMEOUT_S)
    with checkpointing(writer_with(itertools.count(1).__next__, tmp_path)) as checkpointer:
        checkpointer.ask()
        wait_until(lambda: checkpointer.durable == 1)
        checkpointer.ask(is_awaited=False)
        time.sleep(0.1)
        assert checkpointer.durable == 1
        checkpointer.ask(at_once=not is_awaited, is_awaited=is_awaited)
        wait_until(lambda: checkpointer.durable == 2)


def test_failed_checkpoint_stops_checkpointer(tmp_path: Path) -> None:
    path = tmp_path / "data"
    with running(StateMachine, path) as machine, checkpointing(machine) as checkpointer:
        applier = Applier(machine)
        checkpointer.ask()
        wait_until(lambda: checkpointer.durable == machine.committed)
        (path / "checkpoint").rename(path / "moved")
        applier.apply(put(b"key"))
        checkpointer.ask()
        wait_until(lambda: checkpointer.failure)
        assert checkpointer.failure == f"a checkpoint failed in {path}: No such file or directory"
        assert checkpointer.durable < machine.committed
        (path / "moved").rename(path / "checkpoint")
