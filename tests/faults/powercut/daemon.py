"""The daemon, with bounds so low that what happens rarely happens all the time.

It also notes when a compaction begins, so that cuts can be aimed at it, and feeds a table of its
own as a topic does.
If DEATH is not 0, it kills itself when it is about to sync a directory for the DEATH-th time; if
CHECKPOINT is not 0, when it has written its CHECKPOINT-th checkpoint and not synced it yet.
Usage: python -m tests.faults.powercut.daemon NOTES DEATH CHECKPOINT SIGN [flags of the daemon]
"""

import asyncio
import itertools
import os
import signal
import sys
from pathlib import Path

from regatta.base import limits
from regatta.cli import main
from regatta.cluster.replica.compaction import Compactor
from regatta.cluster.replica.replica import Replica
from regatta.storage import journal
from regatta.storage.checkpoint import CheckpointFile
from regatta.tables.engine import Engine
from tests.faults.powercut.feeding import feed
from tests.faults.powercut.remaking import remake

short_logs = (
    "--raft.log-kept-bytes=0",
    "--raft.snapshot-entries=15",
    "--raft.compaction-overhead=0",
)
limits.checkpoint_interval_s = 0.02
limits.journal_bytes = journal.bytes_min = 512 * limits.KIB


def note_compactions(notes: int) -> None:
    """Write a line to *notes* whenever a compaction begins."""
    compact = Compactor.compact

    def noted(compactor: Compactor, replica: Replica, target: int) -> None:
        os.write(notes, b"compacting %d\n" % replica.id)
        compact(compactor, replica, target)

    Compactor.compact = noted  # type: ignore[method-assign, assignment]


def die_of(task: asyncio.Task[None]) -> None:
    """End at once when *task* has failed, so that the load fails."""
    if not task.cancelled() and task.exception():
        task.print_stack()
        print(repr(task.exception()), file=sys.stderr, flush=True)
        os._exit(70)


def work_beside(notes: int) -> None:
    """Feed a table and make another one anew as soon as writes flow; *notes* is told of both."""
    attach = Engine.attach

    def attached(engine: Engine, loop: asyncio.AbstractEventLoop) -> None:
        attach(engine, loop)
        for work in (feed(engine, notes), remake(engine, notes)):
            task = loop.create_task(work)
            task.add_done_callback(die_of)

    Engine.attach = attached  # type: ignore[method-assign]


def die_at_directory_sync(number: int) -> None:
    """Let the process be killed instead of its *number*-th sync of a directory; 0: never."""
    sync, counter = os.fsync, itertools.count(1)

    def counted(descriptor: int) -> None:
        if next(counter) == number:
            os.kill(os.getpid(), signal.SIGKILL)
        sync(descriptor)

    os.fsync = counted  # type: ignore[assignment]


def die_at_checkpoint(number: int, sign: Path) -> None:
    """Let the process be killed before the sync of a checkpoint; 0: never.

    It is the *number*-th one from the moment on when there is a file *sign*.
    """
    write, counter = CheckpointFile.write, itertools.count(1)

    def counted(file: CheckpointFile, meta: bytes) -> None:
        write(file, meta)
        if number and sign.exists() and next(counter) == number:
            os.kill(os.getpid(), signal.SIGKILL)

    CheckpointFile.write = counted  # type: ignore[method-assign]


if __name__ == "__main__":
    notes = os.open(Path(sys.argv[1]), os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
    note_compactions(notes)
    work_beside(notes)
    die_at_directory_sync(int(sys.argv[2]))
    die_at_checkpoint(int(sys.argv[3]), Path(sys.argv[4]))
    sys.exit(main.main(sys.argv[5:] + list(short_logs)))
