"""Runs checkpoints alongside a commit loop, as the daemon does."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from regatta.base import limits
from regatta.storage._env import Environment


@contextmanager
def checkpointing(environment: Environment) -> Iterator[None]:
    """Checkpoint *environment* periodically during the block, and once at its end."""
    ended = threading.Event()

    def run() -> None:
        while not ended.wait(limits.checkpoint_interval_s):
            environment.checkpoint()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
        environment.checkpoint()
