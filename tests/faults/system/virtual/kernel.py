"""Replaces the clocks, random numbers, standard streams and file locks of this process."""

import faulthandler
import fcntl
import gc
import io
import os
import random
import sys
import time
from contextlib import suppress
from typing import Any

import regatta_client.clock
import regatta_client.compiled
from regatta.base import clock
from tests.faults.system.virtual import threads
from tests.faults.system.virtual.scheduler import Scheduler


class Stream:
    """Stands for a standard stream of the running process."""

    def __init__(self, scheduler: Scheduler, name: str) -> None:
        self._scheduler, self._name = scheduler, name

    def __getattr__(self, attribute: str) -> Any:
        return getattr(getattr(self._scheduler.current, self._name), attribute)


def install() -> Scheduler:
    """Do so for good, before the server is imported."""
    scheduler, flock, seed = Scheduler(), fcntl.flock, random.Random.seed

    def lock_until_exit(file: Any, operation: int) -> None:
        flock(file, operation)
        descriptor = file if isinstance(file, int) else file.fileno()
        owner = owners[descriptor] = scheduler.current

        def unlock() -> None:
            if owners[descriptor] is owner:
                with suppress(OSError):  # it was closed
                    flock(descriptor, fcntl.LOCK_UN)

        owner.at_exit.append(unlock)

    owners = {}
    fcntl.flock = lock_until_exit
    gc.disable()
    gc.enable = gc.freeze = lambda: None
    time.monotonic, time.time, time.thread_time = clock.monotonic, clock.unix_time, lambda: 0.0
    os.urandom = random._urandom = random.randbytes
    random.Random.seed = lambda self, a=None: seed(self, random.random() if a is None else a)
    regatta_client.clock.monotonic = clock.monotonic
    faulthandler.enable = faulthandler.disable = lambda *_, **__: None
    regatta_client.compiled.is_used = False  # the client's own transport needs real sockets
    sys.stdin = io.StringIO()
    sys.stdout, sys.stderr = Stream(scheduler, "stdout"), Stream(scheduler, "stderr")
    threads.install(scheduler)
    return scheduler
