"""State that a forked child must not share with its parent."""

import os
from collections.abc import Callable
from typing import Generic, TypeVar

State = TypeVar("State")


class PerProcess(Generic[State]):
    """Keeps one object for each process.

    It compares process IDs, since servers such as uWSGI fork without running Python's hooks. It
    needs no mutex, which another thread could hold at the time of a fork.
    """

    def __init__(self, make: Callable[[State | None], State]) -> None:
        """*make* receives the parent's object in a forked child, and None otherwise."""
        self._make = make
        self._newest = make(None)
        self._states = {os.getpid(): self._newest}

    def get(self) -> State:
        """Return the object of this process."""
        pid = os.getpid()
        state = self._states.get(pid)
        if state is None:
            state = self._newest = self._states.setdefault(pid, self._make(self._newest))
            self._states = {pid: state}  # a descendant may get the ID of a dead ancestor
        return state

    def reset(self) -> State:
        """Replace the object of this process with a new one, and return the old one."""
        old = self.get()
        self._newest = self._states[os.getpid()] = self._make(None)
        return old
