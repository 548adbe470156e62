"""Runs a command under a supervisor process, which can stop everything that the command starts."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, NamedTuple

from regatta.cli.output.text import print_notice
from regatta.cli.processes import control
from regatta.cli.processes.signals import gather_s
from regatta.cli.processes.tree import PR_SET_CHILD_SUBREAPER, Process, Tree, prctl

# Without site-packages the interpreter starts faster, but must be told where this package is.
LAUNCHER = (
    "import sys; sys.path.append(sys.argv[1]); "
    f"from {__package__}.supervisor import main; main(*sys.argv[2:])"
)
ROOT = Path(__file__).parents[3]
kill_poll_s = 0.02


class Result(NamedTuple):
    """The outcome of a command."""

    outcome: str  # control.EXITED, control.STOPPED or control.EXPIRED
    code: int  # the exit code, or the negated number of the fatal signal


class Supervised:
    """A command and its descendants. A process runs one at a time, on its event loop.

    If the command is killed, or exits after a terminating signal, its remaining processes are
    stopped. If it exits by itself, they keep running. If this process dies, all are stopped.
    """

    def __init__(
        self,
        command: Sequence[str],
        variables: Mapping[bytes, bytes],
        *,
        stdin: BinaryIO | None = None,
        has_own_group: bool = False,
        awaits_jobs: bool = False,
    ) -> None:
        """Start the supervisor; wait() starts the command. Raises OSError.

        With *awaits_jobs*, wait() also waits for background jobs, though not for daemons.
        """
        options = [control.OWN_GROUP] * has_own_group + [control.AWAIT_JOBS] * awaits_jobs
        self._channel, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._channel.setblocking(False)
        arguments = str(ROOT), str(other.fileno()), ",".join(options), *command
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            self._supervisor = subprocess.Popen(
                [sys.executable, "-IS", "-c", LAUNCHER, *arguments],
                stdin=stdin,
                env=variables,
                pass_fds=[other.fileno(), *inherited_descriptors()],
            )
        except OSError:
            self._channel.close()
            raise
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            other.close()
        self._start_ticks = Process(self._supervisor.pid).start_ticks

    def set_deadline(self, term_s: float, kill_s: float) -> None:
        """Set the event loop times at which the tree gets SIGTERM and SIGKILL."""
        self._send(control.DEADLINE, term_s, kill_s)

    def forward(self, number: int, has_reached_group: bool) -> None:
        """Forward a signal to the command, or a terminating signal to the whole tree.

        If *has_reached_group*, members of this process group do not receive it again.
        """
        self._send(control.SIGNAL, number, int(has_reached_group))

    def stop(self, number: int = signal.SIGTERM, grace_s: float = control.grace_s) -> None:
        """Signal the whole tree, and send SIGKILL later. Further calls only shorten the delay."""
        self._send(control.STOP, int(number), grace_s)

    async def wait(self) -> Result:
        """Start the command, and return when its tree has exited. Cancellation stops the tree."""
        prctl(PR_SET_CHILD_SUBREAPER, 1)  # in case the supervisor is killed
        self._send(control.START)
        try:
            result = await self._receive_result()
            self._supervisor.wait()  # it has closed the socket, or is about to
            if result is None:
                await self._kill_orphans()
            return result or Result(control.EXITED, -signal.SIGKILL)
        finally:
            prctl(PR_SET_CHILD_SUBREAPER, 0)
            self._channel.close()

    async def _receive_result(self) -> Result | None:
        """Handle the supervisor's messages up to the last one; return None if it dies first."""
        loop = asyncio.get_running_loop()
        while True:
            try:
                message = await loop.sock_recv(self._channel, control.message_bytes_max)
            except ConnectionResetError:  # it exited with unread input; its output is still queued
                continue
            name, numbers = control.decode(message)
            if name == control.WAITING:
                await asyncio.to_thread(  # a full pipe must not block renewals
                    print_notice,
                    "regatta: the command has exited; waiting for its background jobs, "
                    f"such as process {numbers[0]:.0f}",
                )
            elif name == control.DETACHING:
                # The command may have exited because of a signal that is not yet forwarded.
                await asyncio.sleep(2 * gather_s)
                prctl(PR_SET_CHILD_SUBREAPER, 0)
                self._send(control.DETACH)
            else:
                return Result(name, int(numbers[0])) if name else None

    async def _kill_orphans(self) -> None:
        """Kill the processes that this one has inherited from a dead supervisor."""
        while True:
            tree = Tree()
            orphans = [child for child in tree.children if child.start_ticks >= self._start_ticks]
            if not orphans:
                return
            for process in tree.walk(orphans):
                process.send(signal.SIGKILL)
            await asyncio.sleep(kill_poll_s)
            for process in orphans:
                with suppress(ChildProcessError):
                    os.waitpid(process.pid, os.WNOHANG)

    def _send(self, name: str, *numbers: float) -> None:
        with suppress(OSError):  # the supervisor has exited
            self._channel.send(control.encode(name, *numbers))


def inherited_descriptors() -> list[int]:
    """Return the inherited file descriptors, other than the three standard ones."""
    found = []
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with suppress(OSError):  # the descriptor that listdir() used is already closed
            if descriptor > 2 and os.get_inheritable(descriptor):
                found.append(descriptor)
    return found
