"""The daemon, with limits so low that rare events happen constantly.

It also logs the start of each compaction, so that cuts can target it, feeds one table with
simulated Kafka batches, and rolls another one back.
If DEATH is not 0, it kills itself just before its DEATH-th directory sync. If CHECKPOINT is not 0,
it kills itself after writing its CHECKPOINT-th checkpoint, before syncing it.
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
from tests.faults.powercut.rewinding import KEPT, ROLLED_BACK, Writer

short_logs = (
    "--raft.log-kept-bytes=0",
    "--raft.snapshot-entries=15",
    "--raft.compaction-overhead=0",
)
short_history = "--history.max-bytes=512KiB"
limits.history_bytes_min = 512 * limits.KIB
limits.staging_step_keys = 5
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
    """Exit immediately if *task* has failed, so that the load fails."""
    if not task.cancelled() and task.exception():
        task.print_stack()
        print(repr(task.exception()), file=sys.stderr, flush=True)
        os._exit(70)


def work_beside(notes: int) -> None:
    """Once the engine runs, feed, recreate and roll back a table each; log all to *notes*."""
    attach = Engine.attach

    def attached(engine: Engine, loop: asyncio.AbstractEventLoop) -> None:
        attach(engine, loop)
        writers = [Writer(engine, notes, prefix).run() for prefix in (ROLLED_BACK, KEPT)]
        for work in (feed(engine, notes), remake(engine, notes), *writers):
            task = loop.create_task(work)
            task.add_done_callback(die_of)

    Engine.attach = attached  # type: ignore[method-assign]


def die_at_directory_sync(number: int) -> None:
    """Kill the process just before its *number*-th directory sync; 0 means never."""
    sync, counter = os.fsync, itertools.count(1)

    def counted(descriptor: int) -> None:
        if next(counter) == number:
            os.kill(os.getpid(), signal.SIGKILL)
        sync(descriptor)

    os.fsync = counted  # type: ignore[assignment]


def die_at_checkpoint(number: int, sign: Path) -> None:
    """Kill the process just before the sync of its *number*-th checkpoint; 0 means never.

    Checkpoints are counted from the moment that the file *sign* exists.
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
    sys.exit(main.main([*sys.argv[5:], *short_logs, short_history]))
