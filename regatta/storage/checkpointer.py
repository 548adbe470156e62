"""Writes checkpoints of an environment in a separate thread, while batches are committed."""

import errno
import os
import threading
import time
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base._scheduling import run_in_background
from regatta.base.errors import ResourceExhausted, StartError
from regatta.storage._env import READERS_FULL
from regatta.storage._writer_thread import BatchWriter
from regatta.storage.page_release import PageRelease

# Temporary errors, after which a checkpoint is retried: a full disk, and no free reader slot.
transient_errnos = (errno.ENOSPC, errno.EDQUOT, READERS_FULL)


class Checkpointer:
    """Makes the commits of a storage thread durable.

    A checkpoint is made within limits.checkpoint_interval_s after a call of `ask`, or later after a
    costly one or if nobody waits for it. When `durable` has changed, the eventfd
    *wake_descriptor* is written. Each checkpoint frees pages, so it is followed by a PageRelease.
    """

    def __init__(self, writer: BatchWriter, wake_descriptor: int) -> None:
        self.durable = 0  # the number of the writer's items that survive a power cut
        self.failure = ""  # the error that stopped checkpointing
        self._writer = writer
        self._wake_descriptor = wake_descriptor
        self._changed = threading.Condition()
        self._is_asked = False
        self._is_awaited = False
        self._is_urgent = False
        self._is_closed = False
        self._page_release = PageRelease(writer.environment)

    def ask(self, *, at_once: bool = False, is_awaited: bool = True) -> None:
        """Request a checkpoint of everything committed so far, after the interval or *at_once*."""
        if self._is_asked and self._is_awaited >= is_awaited and self._is_urgent >= at_once:
            return
        with self._changed:
            self._is_asked = True
            self._is_awaited |= is_awaited
            self._is_urgent |= at_once
            self._changed.notify()

    def close(self) -> None:
        """Write a final checkpoint and stop the thread. The writer must have stopped already."""
        with self._changed:
            self._is_asked = self._is_closed = True
            self._changed.notify()

    def run(self) -> None:
        """Run the checkpoint thread until close() or a failure."""
        run_in_background()
        made_s, is_costly = float("-inf"), False
        is_last = False
        while not is_last and not self.failure:
            with self._changed:
                self._changed.wait_for(lambda: self._is_asked)
                while (left_s := made_s + self._pause_s(is_costly) - clock.monotonic()) > 0:
                    self._changed.wait(left_s)
                self._is_asked = self._is_awaited = self._is_urgent = False
                is_last = self._is_closed
            made_s, before_s = clock.monotonic(), time.thread_time()
            self._make()
            is_costly = time.thread_time() - before_s > limits.checkpoint_costly_s
            os.eventfd_write(self._wake_descriptor, 1)
            if not self.failure:
                with suppress(OSError, MemoryError, ResourceExhausted, StartError):
                    self._page_release.run()

    def _pause_s(self, was_costly: bool) -> float:
        """Return the time between the previous checkpoint and the requested one."""
        if self._is_urgent or self._is_closed:
            return 0.0
        is_lazy = was_costly or not self._is_awaited
        return limits.checkpoint_interval_s * (limits.checkpoint_lazy_intervals if is_lazy else 1)

    def _make(self) -> None:
        try:
            durable = self._writer.checkpoint()
        except OSError as error:
            if error.errno in transient_errnos:
                self._is_asked = True
            else:
                self.failure = (
                    f"a checkpoint failed in {self._writer.environment.path}: {error.strerror}"
                )
        except MemoryError:
            self._is_asked = True
        else:
            self.durable = durable
