"""Runs a command on changes: immediately, never concurrently, and with retries until it succeeds.

Changes that arrive during a run are batched for the next run.
"""

import asyncio
import math
import os
import signal
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.base.waiting import Backoff
from regatta.cli.exits import CommandError
from regatta.cli.output.text import counted, print_notice
from regatta.cli.processes import control
from regatta.cli.processes.environment import inherited_variables
from regatta.cli.processes.signals import handled
from regatta.cli.processes.supervised import Result, Supervised
from regatta.cli.watching.change_batch import VARIABLES, ChangeBatch

if TYPE_CHECKING:
    from regatta_client import Update

ENDING = (*control.TERMINATING, signal.SIGHUP)
pause_s = 0.1  # between runs, so that rapid changes are batched
retry_s_min = 1.0  # initial retry delay; doubles after each failure, unless new changes are pending
retry_s_max = 30.0
notice_s = 10.0  # delay before reporting that changes wait for the command; doubles each time


class Runner:
    """Runs a command, on an event loop, for all changes since its last success."""

    def __init__(
        self, command: Sequence[str], table: str, *, keys_only: bool, fails_fast: bool
    ) -> None:
        """*table* is passed as REGATTA_TABLE. With *fails_fast*, a failure is not retried."""
        self._command = command
        variables = inherited_variables()
        inherited = {name: value for name, value in variables.items() if name not in VARIABLES}
        self._variables = {**inherited, b"REGATTA_TABLE": os.fsencode(table)}
        self._keys_only = keys_only
        self._fails_fast = fails_fast
        self._waiting = ChangeBatch(keys_only=keys_only)
        self._is_due = asyncio.Event()  # set when it is time to run again, or to finish
        self._is_taken = asyncio.Event()  # set when a run has taken the pending changes
        self._is_finished = False
        self._tree: Supervised | None = None

    async def add(self, update: "Update") -> None:
        """Queue an update for the next run; block while the queue is full."""
        if update.kind == "progress":
            return
        self._waiting.add(update)
        if update.kind in ("changes", "state-end") or self._waiting.is_full:
            self._is_taken.clear()
            self._is_due.set()
        else:  # wait for the complete state, if it fits in one batch
            self._is_due.clear()
        if self._waiting.is_full:
            await self._is_taken.wait()

    def finish(self) -> None:
        """Make run() return after a final run for all pending or previously failed changes."""
        self._is_finished = True
        self._is_due.set()

    async def run(self) -> None:
        """Run the command whenever changes are pending. Raises CommandError when failing fast."""
        while True:
            while not self._is_due.is_set():
                await self._is_due.wait()
            if not (changes := self._take()):
                return
            await self._run_until_success(changes)
            await asyncio.sleep(pause_s)

    def stop(self, number: int, grace_s: float) -> None:
        """Send a signal to the command's tree if it is running, and SIGKILL after *grace_s*."""
        if self._tree is not None:
            self._tree.stop(number, grace_s)

    def _take(self) -> ChangeBatch:
        """Take the pending changes, and start a new batch."""
        changes, self._waiting = self._waiting, ChangeBatch(keys_only=self._keys_only)
        self._is_taken.set()
        if not self._is_finished:
            self._is_due.clear()
        return changes

    async def _run_until_success(self, changes: ChangeBatch) -> None:
        """Run the command, and retry it with newer changes added, until the watch has ended."""
        backoff = Backoff(retry_s_min, retry_s_max)
        while problem := await self._run(changes):
            if self._fails_fast:
                raise CommandError(problem)
            if self._is_finished and not self._waiting:
                print_notice(f"regatta: {problem}")
                return
            retry_s = backoff.next_s()
            print_notice(f"regatta: {problem}; retrying within {retry_s:g} s")
            if changes.is_full and (count := changes.compact()):
                print_notice(
                    f"regatta: dropped {counted(count, 'superseded change')} to save memory"
                )
            # Newer changes wait in a second batch; the watch stops reading once that is full too.
            if changes.is_full and not self._is_finished:
                await asyncio.sleep(retry_s)
            else:
                await self._back_off(retry_s)
                if self._is_due.is_set():
                    changes.extend(self._take())

    async def _back_off(self, retry_s: float) -> None:
        """Wait before a retry. A new change may fix the failure, so it shortens the wait."""
        await asyncio.sleep(retry_s_min)
        with suppress(TimeoutError):
            async with asyncio.timeout(retry_s - retry_s_min):
                await self._is_due.wait()

    async def _run(self, changes: ChangeBatch) -> str:
        """Run the command once; return a description of its failure, or "" on success."""
        variables = {**self._variables, **changes.variables()}
        try:
            with changes.file() as file:
                self._tree = Supervised(self._command, variables, stdin=file, has_own_group=True)
        except OSError as error:
            return f"cannot run {printable(self._command[0])}: {error.strerror}"
        running = asyncio.create_task(self._tree.wait())
        try:
            await self._wait_for(running)
        except asyncio.CancelledError:
            self._tree.stop()  # no effect if a signal has already stopped it
            await running
            raise
        finally:
            self._tree = None
        if (code := running.result().code) < 0:
            return f"the command was killed by signal {-code} ({signal.strsignal(-code)})"
        return f"the command failed with exit code {code}" if code else ""

    async def _wait_for(self, running: "asyncio.Task[Result]") -> None:
        """Wait for the command to exit, periodically reporting any pending changes."""
        waited_s, backoff = 0.0, Backoff(notice_s, math.inf)
        while True:
            await asyncio.wait([running], timeout=backoff.current_s)
            if running.done():
                return
            waited_s += backoff.next_s()
            if count := self._waiting.key_count:
                print_notice(
                    f"regatta: the command has been running for {waited_s:.0f} s, and "
                    f"{counted(count, 'changed key')} must wait for it to finish"
                )


async def run_at(updates: "AsyncIterator[Update]", runner: Runner) -> int:
    """Run a command on all updates of a watch; return the signal that ended the watch, or 0.

    The signal goes to the command's tree first; a second one kills the tree.

    Raises CommandError if the command fails. If the watch fails, raises its RegattaError after
    the command has run for all earlier changes.
    """
    from regatta_client import RegattaError

    task = asyncio.current_task()
    received: list[int] = []
    failure: RegattaError | None = None

    def receive(number: int) -> None:
        runner.stop(number, 0.0 if received else control.grace_s)
        if task is not None and not received:
            task.cancel()
        received.append(number)

    with handled(ENDING, receive):
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(runner.run())
                try:
                    async for update in updates:
                        await runner.add(update)
                except RegattaError as error:
                    failure = error
                runner.finish()
        except asyncio.CancelledError:
            if not received:
                raise
        except BaseExceptionGroup as several:
            raise several.exceptions[0] from None
    if failure is not None:
        raise failure
    return received[0] if received else 0
