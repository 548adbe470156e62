"""The process between `regatta` and a command, which exits when the command's tree has exited.

It adopts orphans, so no process leaves its tree. It has a session of its own and blocks all
signals, so it still stops the tree in time when `regatta`, or its process group, is killed or
suspended. It starts for every command, and therefore imports little.
"""

import errno
import math
import os
import select
import signal
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress

from regatta.base import clock
from regatta.cli.processes import control
from regatta.cli.processes.environment import inherited_variables
from regatta.cli.processes.tree import (
    PR_SET_CHILD_SUBREAPER,
    PR_SET_PDEATHSIG,
    Process,
    Tree,
    prctl,
)

poll_s = 0.1  # scan interval while stopping the tree: only direct children cause SIGCHLD
jobs_poll_s = 1.0  # scan interval while background jobs run, since they may become daemons
sleep_s_max = 3600.0


class Supervisor:
    """Runs one command, controlled by messages on a socket."""

    def __init__(self, channel: int, options: Sequence[str]) -> None:
        self._channel, self._options = channel, options
        self._session, self._group = os.getsid(0), os.getpgrp()  # of the caller
        self._poll = select.poll()
        self._poll.register(channel, select.POLLIN)
        self._pid = 0
        self._code: int | None = None  # the command's exit code, once it has exited
        self._exited_s = math.inf
        self._outcome = control.EXITED
        self._term_s = self._kill_s = math.inf
        self._leftover_kill_s = math.inf
        self._is_signalled = False  # the command was asked to exit
        self._notified: set[Process] = set()  # processes that were asked to exit
        self._has_reported_jobs = self._is_detaching = self._is_detached = False

    def run(self, command: Sequence[str]) -> None:
        """Run the command, and report its exit code when no process is left to wait for."""
        while (name := self._receive()) != control.START:
            if not name:
                return
        if self._is_stopping or clock.monotonic() >= self._term_s:
            self._send(self._outcome if self._is_stopping else control.EXPIRED, 0)
            return
        prctl(PR_SET_CHILD_SUBREAPER, 1)
        self._pid = start(command, has_own_group=control.OWN_GROUP in self._options)
        os.setsid()
        wakeup = wakeup_on_child_exit()
        self._poll.register(wakeup, select.POLLIN)
        while self._reap() and (self._is_ending or not self._is_detached):
            for descriptor, _ in self._poll.poll(max(self._step(), 0.0) * 1000):
                if descriptor == wakeup:
                    os.read(wakeup, 4096)
                else:
                    self._receive()
        self._send(self._outcome, self._code or 0)

    @property
    def _is_stopping(self) -> bool:
        return self._outcome != control.EXITED

    @property
    def _is_ending(self) -> bool:
        """Whether processes that outlive the command must be stopped."""
        return self._is_stopping or self._is_signalled or (self._code or 0) < 0

    def _reap(self) -> bool:
        """Collect the children that have exited; return whether any are left."""
        try:
            while (found := os.waitpid(-1, os.WNOHANG))[0]:
                if found[0] == self._pid and self._code is None:
                    self._code = os.waitstatus_to_exitcode(found[1])
                    self._exited_s = clock.monotonic()
        except ChildProcessError:
            return False
        return True

    def _step(self) -> float:
        """Send any signals that are due; return the seconds until the next step."""
        now_s = clock.monotonic()
        if now_s >= self._term_s:
            self._stop(control.EXPIRED, signal.SIGTERM, self._kill_s)
        kill_s = min(self._kill_s, self._leftover_kill_s)
        if now_s >= kill_s:
            for process in Tree().walk():
                process.send(signal.SIGKILL)
            return poll_s
        pause_s = sleep_s_max
        if self._code is not None:
            pause_s = self._stop_leftovers() if self._is_ending else self._await_jobs()
        return min(pause_s, min(self._term_s, kill_s) - clock.monotonic())

    def _stop_leftovers(self) -> float:
        """Terminate orphans not yet asked to exit; return the seconds until the next scan.

        Children of signalled processes are spared until SIGKILL, since they may be cleaning up.
        """
        if not self._is_stopping:
            self._leftover_kill_s = min(self._leftover_kill_s, clock.monotonic() + control.grace_s)
        tree = Tree()
        found = tree.walk(child for child in tree.children if child not in self._notified)
        self._notify(
            [process for process in found if process not in self._notified], signal.SIGTERM
        )
        return poll_s

    def _await_jobs(self) -> float:
        """Ask to detach once no background job is left; return the seconds until the next scan."""
        if self._is_detaching:
            return sleep_s_max
        children = Tree().children if control.AWAIT_JOBS in self._options else []
        jobs = [child for child in children if not self._is_daemon(child)]
        if not jobs:
            self._is_detaching = True
            self._send(control.DETACHING)
        elif clock.monotonic() < self._exited_s + jobs_poll_s:
            return poll_s
        elif not self._has_reported_jobs:
            self._has_reported_jobs = True
            self._send(control.WAITING, jobs[0].pid)
        return jobs_poll_s

    def _is_daemon(self, process: Process) -> bool:
        """Return whether a process is meant to outlive the command, as after setsid or nohup."""
        inherits_nohup = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
        has_nohup = process.ignores(signal.SIGHUP) and not inherits_nohup
        return has_nohup or process.session != self._session

    def _stop(self, outcome: str, number: int, kill_s: float) -> None:
        """Signal the whole tree unless it is already stopping, and kill it by *kill_s*."""
        self._term_s, self._kill_s = math.inf, min(self._kill_s, kill_s)
        if not self._is_stopping:
            self._outcome = outcome
            self._notify(Tree().walk(), number)

    def _forward(self, number: int, has_reached_group: bool) -> None:
        """Forward a signal to the command, or a terminating signal to the whole tree."""
        tree = Tree().walk()
        reached = {
            process for process in tree if has_reached_group and process.group == self._group
        }
        if number not in control.TERMINATING:
            tree = [process for process in tree if process.pid == self._pid]
        missed = [process for process in tree if process not in reached]
        if number not in (*control.TERMINATING, signal.SIGHUP):
            for process in missed:
                process.send(number)
            return
        self._is_signalled = True
        if self._has_reported_jobs:  # the command has exited, but its work is incomplete
            self._code = -number
        self._notified = {process for process in reached if not process.ignores(number)}
        self._notify(missed, number)
        for process in reached:
            process.resume()

    def _notify(self, processes: Iterable[Process], number: int) -> None:
        """Ask processes to exit."""
        for process in processes:
            process.send(number)
            process.resume()
            # Shells start background jobs with SIGINT and SIGQUIT ignored, so jobs need SIGTERM.
            if number == signal.SIGTERM or not process.ignores(number):
                self._notified.add(process)

    def _receive(self) -> str:
        """Handle the next message; return its name, which is empty if `regatta` is gone."""
        try:
            name, numbers = control.decode(os.read(self._channel, control.message_bytes_max))
        except ConnectionError:
            name, numbers = "", []
        if not name:
            self._poll.unregister(self._channel)
            self._stop(control.STOPPED, signal.SIGTERM, clock.monotonic() + control.grace_s)
        elif name == control.STOP:
            self._stop(control.STOPPED, int(numbers[0]), clock.monotonic() + numbers[1])
        elif name == control.SIGNAL:
            self._forward(int(numbers[0]), bool(numbers[1]))
        elif name == control.DEADLINE and not self._is_stopping:
            self._term_s, self._kill_s = numbers
        elif name == control.DETACH:
            self._is_detached = True
        return name

    def _send(self, name: str, *numbers: float) -> None:
        with suppress(ConnectionError):
            os.write(self._channel, control.encode(name, *numbers))


def wakeup_on_child_exit() -> int:
    """Return a descriptor that becomes readable when a child exits."""
    reader, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGCHLD})
    return reader


def start(command: Sequence[str], *, has_own_group: bool) -> int:
    """Start the command as a child that dies with this process; return its PID."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # if it is ignored, exit codes are discarded
    parent, pending = os.getpid(), signal.sigpending()
    if pid := os.fork():
        return pid
    try:
        prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.getppid() == parent:
            if has_own_group:
                os.setpgid(0, 0)
            restore_signals(pending)
            execute(command)
    except OSError as error:
        print(f"regatta: cannot run {command[0]}: {error.strerror}", file=sys.stderr, flush=True)
    finally:
        os._exit(control.CANNOT_EXECUTE)


def restore_signals(pending: Iterable[int]) -> None:
    """Reset Python's signal handlers, and re-raise the signals that arrived before the fork."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    if signal.getsignal(signal.SIGINT) != signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    for missed in pending:
        os.kill(os.getpid(), missed)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def execute(command: Sequence[str]) -> None:
    """Replace this process with the command. Raises OSError."""
    variables = inherited_variables()
    try:
        os.execvpe(command[0], list(command), variables)
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    # Run a script without a #! line in a shell.
    os.execve("/bin/sh", ["sh", "-c", '"$0" "$@"', *command], variables)


def main(channel: str, options: str, *command: str) -> None:
    """Supervise a command. All signals must be blocked."""
    os.set_inheritable(int(channel), False)
    Supervisor(int(channel), options.split(",")).run(command)
    os._exit(0)
