"""The threads that write a node's log and data, and checkpoint both."""

import asyncio
import os
import threading

from regatta.base import limits
from regatta.base._scheduling import run_in_short_slices
from regatta.storage._raftlog import RaftLog
from regatta.storage._state_machine import StateMachine
from regatta.storage._writer_thread import BatchWriter
from regatta.storage.checkpointer import Checkpointer
from regatta.storage.opening import Stores

thread_names = ("regatta-log", "regatta-data", "regatta-log-cp", "regatta-checkpoint")


class StorageThreads:
    """Owns the storage threads. They write to the eventfd `wake` when they have made progress."""

    def __init__(self, stores: Stores) -> None:
        self.wake = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self.log = RaftLog(stores.log, self.wake)
        self.machine = StateMachine(stores.data, self.wake)
        self.machine.follow(self.log.durable)
        self.log_checkpointer = Checkpointer(self.log, self.wake)
        self.checkpointer = Checkpointer(self.machine, self.wake)
        # In shutdown order.
        self._parts: tuple[BatchWriter | Checkpointer, ...] = (
            self.log,
            self.machine,
            self.log_checkpointer,
            self.checkpointer,
        )
        self._threads: list[threading.Thread] = []

    def start(self) -> None:
        """Start the threads, before the event loop uses them."""
        for name, part in zip(thread_names, self._parts, strict=True):
            thread = threading.Thread(target=run, args=(part,), name=name, daemon=True)
            thread.start()
            self._threads.append(thread)

    async def close(self) -> bool:
        """Let each thread finish its work and end. Returns False if one is blocked by its disk."""
        for part, thread in zip(self._parts, self._threads, strict=False):
            part.close()
            await asyncio.to_thread(thread.join, limits.storage_timeout_s)
            if thread.is_alive():
                return False
        os.close(self.wake)
        return True

    def request_checkpoints_now(self) -> None:
        """Request all due checkpoints immediately."""
        if self.log.wants_checkpoint:
            self.log_checkpointer.ask(at_once=True)
        if self.machine.wants_checkpoint:
            self.checkpointer.ask(at_once=True)

    # For metrics and status. Thread-safe.

    @property
    def writers(self) -> dict[str, BatchWriter]:
        """Return the writing threads, by the name of their environment."""
        return {"log": self.log, "data": self.machine}

    @property
    def failure(self) -> str:
        """The error that stopped storage permanently, or an empty string."""
        return (
            self.log.failure
            or self.machine.failure
            or self.log_checkpointer.failure
            or self.checkpointer.failure
        )

    @property
    def stall_reason(self) -> str:
        """The error for which a write is being retried, or an empty string."""
        return self.log.stalled or self.machine.stalled or ""


def run(part: BatchWriter | Checkpointer) -> None:
    """Run a part in the calling thread."""
    # On a shared core, entries are then applied while the journal waits for the disk.
    run_in_short_slices(is_urgent=isinstance(part, RaftLog))
    part.run()
