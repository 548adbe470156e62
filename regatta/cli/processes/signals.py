"""Forwards signals to a command, and exits by the same signal that killed it."""

import asyncio
import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from regatta.cli.processes.tree import PR_SET_DUMPABLE, prctl

# systemd and timeout(1) signal this process first, and the command a moment later.
gather_s = 0.02


@contextmanager
def handled(numbers: Iterable[int], handle: Callable[[int], None]) -> Iterator[None]:
    """Handle signals on the event loop. Ignored signals, as under nohup, stay ignored."""
    loop = asyncio.get_running_loop()
    caught = [number for number in numbers if signal.getsignal(number) != signal.SIG_IGN]
    for number in caught:
        loop.add_signal_handler(number, handle, number)
    try:
        yield
    finally:
        for number in caught:
            loop.remove_signal_handler(number)


class SignalForwarder:
    """Finds out whether a signal was sent to this process alone, or to its whole process group.

    The command shares the group so that it can use the terminal, even in a pipeline. It receives
    Ctrl-C or `kill %1` directly, and must not get them twice. The kernel does not report a signal's
    target, so an idle process in the group, the witness, blocks all signals: any signal pending
    there was sent to the group. The witness is `cat`, which `pkill -f regatta` does not match.
    """

    def __init__(self, forward: Callable[[int, bool], None]) -> None:
        """*forward* is called with each signal and whether the group has received it."""
        self._forward = forward
        self._witness = start_witness()
        self._witnessed: set[int] = set()
        self._gathering: set[int] = set()

    def receive(self, number: int) -> None:
        """Forward a signal that this process has received."""
        if number not in self._gathering:
            self._gathering.add(number)
            asyncio.get_running_loop().call_later(gather_s, self._flush, number)

    def close(self) -> None:
        """Stop the witness."""
        if self._witness is not None:
            with self._witness:
                self._witness.kill()
            self._witness = None

    def _flush(self, number: int) -> None:
        if self._pending():  # only a new witness can receive these signals again
            successor = start_witness()
            self._witnessed |= self._pending()
            self.close()
            self._witness = successor
        self._forward(number, number in self._witnessed)
        self._witnessed.discard(number)
        self._gathering.discard(number)

    def _pending(self) -> set[int]:
        if self._witness is None or self._witness.poll() is not None:
            return set()
        status = Path(f"/proc/{self._witness.pid}/status").read_text()
        match = re.search(r"^ShdPnd:\s*(\w+)", status, re.MULTILINE)
        mask = int(match[1], 16) if match else 0
        return {number for number in range(1, signal.NSIG) if mask >> (number - 1) & 1}


def start_witness() -> "subprocess.Popen[bytes] | None":
    """Start a process that blocks all signals and exits with this one; None if that fails."""
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        nowhere = subprocess.DEVNULL
        return subprocess.Popen(["/bin/cat"], stdin=subprocess.PIPE, stdout=nowhere, stderr=nowhere)
    except OSError:
        return None  # without a witness, every signal is forwarded
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def exit_by(number: int) -> int:
    """Kill this process with a signal, without a core dump, so that its parent sees the signal.

    If the process survives, as PID 1 does, return the exit code that shells report for the signal.
    """
    prctl(PR_SET_DUMPABLE, 0)
    with suppress(OSError, ValueError):  # SIGKILL has no handler
        signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, {number})
    os.kill(os.getpid(), number)
    return 128 + number
