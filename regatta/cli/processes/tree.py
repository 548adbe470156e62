"""Finds the descendants of a process in /proc, and sends signals to them."""

import ctypes
import os
import signal
from collections.abc import Iterable
from contextlib import suppress

# Options of prctl(2).
PR_SET_PDEATHSIG, PR_SET_DUMPABLE, PR_SET_CHILD_SUBREAPER = 1, 4, 36


class Process:
    """A snapshot of a process's state. Snapshots of the same process compare equal."""

    def __init__(self, pid: int) -> None:
        """Read the state of a process. Raises OSError if it is gone."""
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()  # the name may contain anything
        if not fields:
            raise ProcessLookupError(pid)
        self.pid = pid
        self.is_stopped = fields[0] == b"T"
        self.parent, self.group, self.session = map(int, fields[1:4])
        self.start_ticks = int(fields[19])
        self._ignored_mask = int(fields[30])

    def __eq__(self, other: object) -> bool:
        """Compare the start time too, because the kernel reuses PIDs."""
        if not isinstance(other, Process):
            return NotImplemented
        return (self.pid, self.start_ticks) == (other.pid, other.start_ticks)

    def __hash__(self) -> int:
        return self.pid

    def ignores(self, number: int) -> bool:
        """Return whether the process ignores a signal."""
        return bool(self._ignored_mask >> (number - 1) & 1)

    def send(self, number: int) -> None:
        """Send a signal, unless the process is gone or belongs to another user."""
        with suppress(ProcessLookupError, PermissionError):
            os.kill(self.pid, number)

    def resume(self) -> None:
        """Continue the process if it is stopped, so that it can handle a signal."""
        if self.is_stopped:
            self.send(signal.SIGCONT)


class Tree:
    """A snapshot of the calling process's descendants."""

    def __init__(self) -> None:
        self._children: dict[int, list[Process]] = {}
        for name in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):
                process = Process(int(name))
                self._children.setdefault(process.parent, []).append(process)
        self.children = self._children.pop(os.getpid(), [])

    def walk(self, roots: Iterable[Process] | None = None) -> list[Process]:
        """Return *roots*, by default the caller's children, and all their descendants.

        Parents come first: a script that is signalled after its child would start its next step.
        """
        found = list(self.children if roots is None else roots)
        for process in found:
            found += self._children.get(process.pid, ())
        return found


def prctl(option: int, value: int) -> None:
    """Set an attribute of the calling process."""
    ctypes.CDLL(None).prctl(option, *map(ctypes.c_ulong, (value, 0, 0, 0)))
