"""The storage threads wait out a full disk, and stop after a failed sync."""

import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command
from regatta.raft import Entry
from regatta.storage import RaftLog, StateMachine
from regatta.storage._env import sync_counts
from testing.waiting import wait_until
from tests.faults.disk.faults import fill
from tests.unit.storage.storage import Applier, checkpointing, put, running, settle


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of 1 MiB."""
    path = tmp_path / "small"
    path.mkdir()
    command = ["mount", "-t", "tmpfs", "-o", "size=1m", "none", str(path)]
    if subprocess.run(command, capture_output=True, check=False).returncode != 0:
        pytest.skip("needs permission to mount a small file system")
    yield path
    subprocess.run(["umount", path], check=True)


def grow(disk: Path) -> None:
    subprocess.run(["mount", "-o", "remount,size=64m", disk], check=True)


def too_much() -> list[Command]:
    """Return commands whose first one already does not fit, since a batch may end after any."""
    large = put(b"large", bytes(limits.value_bytes_max))
    return [large, *(put(b"%d" % i, bytes([i]) * 20_000) for i in range(99))]


def test_batch_is_retried_until_disk_has_space(small_disk: Path) -> None:
    with running(StateMachine, small_disk / "data") as machine:
        applier = Applier(machine)
        applier.apply(put(b"before"))
        commands = too_much()
        applier.queue(*commands)
        wait_until(lambda: machine.stalled)
        assert machine.failure is None
        assert machine.stalled in ("No space left on device", "Input/output error")
        assert applier.pairs() == {b"before": b"value"}  # reads continue
        grow(small_disk)
        assert applier.apply(put(b"after")) == [(0, False, b"")] * 101
        assert machine.stalled is None
        expected = {command.kv.key: command.kv.value for command in commands}
        assert applier.pairs() == {b"before": b"value", b"after": b"value", **expected}
        state = applier.state()
        assert (state.key_count, state.applied_index) == (102, 102)


def test_state_machine_can_be_closed_while_disk_is_full(small_disk: Path) -> None:
    with running(StateMachine, small_disk / "data") as machine:
        applier = Applier(machine)
        applier.queue(*too_much())
        wait_until(lambda: machine.stalled)
    grow(small_disk)
    with running(StateMachine, small_disk / "data") as machine:
        assert Applier(machine).pairs() == {}


def test_checkpoint_is_retried_on_full_disk(small_disk: Path) -> None:
    path = small_disk / "data"
    with running(StateMachine, path) as machine, checkpointing(machine) as checkpointer:
        filler = fill(small_disk)
        checkpointer.ask()
        time.sleep(2 * limits.checkpoint_interval_s)
        assert not checkpointer.failure
        assert not (path / "checkpoint").exists()
        filler.unlink()
        wait_until((path / "checkpoint").exists)


# Prints the log's counters and failure after its syncs have started to fail.
APPENDING = """
import sys
from pathlib import Path
from regatta.raft import Entry
from regatta.storage import RaftLog
from tests.unit.storage.storage import running, settle
with running(RaftLog, Path(sys.argv[1])) as log:
    for index in range(1, 13):
        log.group(5).append([Entry(1, index)])
        settle(log)
    print(log.committed, log.queued, log.failure)
"""

# Prints the errors of two checkpoints, the first of which has a failing sync.
CHECKPOINTING = """
import os
import sys
from pathlib import Path
from regatta.storage import StateMachine
from tests.unit.storage.storage import Applier, put, running
with running(StateMachine, Path(sys.argv[1])) as machine:
    Applier(machine).apply(put(b"later"))
    for _ in range(2):
        try:
            machine.environment.checkpoint()
        except OSError as error:
            print(error.strerror, flush=True)
    os._exit(0)
"""


def under_strace(*arguments: str | Path, failing_from: int) -> list[str | Path]:
    """Return a command line in which the syncs of each thread fail from the *n*-th on."""
    strace = shutil.which("strace")
    if (
        strace is None
        or subprocess.run([strace, "-o", "/dev/null", "true"], check=False).returncode
    ):
        pytest.skip("needs strace, and permission to use it")
    inject = f"inject=fdatasync:error=EIO:when={failing_from}+"
    return [
        strace,
        "-f",
        "-qq",
        "-o",
        "/dev/null",
        "-e",
        "trace=fdatasync",
        "-e",
        inject,
        *arguments,
    ]


@pytest.mark.long
def test_nothing_is_committed_after_failed_sync(tmp_path: Path) -> None:
    with running(RaftLog, tmp_path / "log"):
        pass  # creates the environment, which needs syncs of its own
    # Startup needs fewer than ten syncs, and the log thread needs one per append.
    command = under_strace(*(sys.executable, "-c", APPENDING, tmp_path / "log"), failing_from=10)
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    expected = f"9 12 a sync failed in {tmp_path / 'log'}: Input/output error"
    assert done.stdout.startswith(expected)


# Startup needs three syncs. The fourth is that of data.mdb, the fifth that of the checkpoint file.
@pytest.mark.long
@pytest.mark.parametrize("failing_from", [4, 5])
def test_no_checkpoint_succeeds_after_failed_sync(tmp_path: Path, failing_from: int) -> None:
    with running(StateMachine, tmp_path / "data") as machine:
        Applier(machine).apply(put(b"key"))
    command = under_strace(
        *(sys.executable, "-c", CHECKPOINTING, tmp_path / "data"), failing_from=failing_from
    )
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    assert done.stdout.splitlines() == ["Input/output error"] * 2
    with running(StateMachine, tmp_path / "data") as machine:
        assert Applier(machine).pairs()[b"key"] == b"value"


def test_syncs_are_counted(tmp_path: Path) -> None:
    with running(RaftLog, tmp_path / "log") as log:
        before = sync_counts()[0]
        log.group(5).append([Entry(1, 1)])
        settle(log)
        assert sync_counts()[0] == before + 1
    with running(StateMachine, tmp_path / "data") as machine:
        applier = Applier(machine)
        machine.environment.checkpoint()
        before = sync_counts()[0]
        applier.apply(put(b"key"))
        assert sync_counts()[0] == before
        machine.environment.checkpoint()
        assert sync_counts()[0] == before + 2  # data.mdb and the checkpoint file
