"""Runs a command when something has changed: at once, never twice at a time, and until it succeeds.

What changes while it runs is for the next run, all together.
"""

import asyncio
import os
import signal
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base.printable import printable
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
pause_s = 0.1  # between two runs, so that quick changes come together
retry_s_min = 1.0  # after a failure; it doubles with each further one, unless new changes wait
retry_s_max = 30.0
notice_s = 10.0  # until changes that wait for a command are mentioned; then after twice as long


class Runner:
    """Runs a command for all that has changed since it last succeeded, on an event loop."""

    def __init__(
        self, command: Sequence[str], table: str, *, keys_only: bool, fails_fast: bool
    ) -> None:
        """*table* is the name that the command finds. If it *fails_fast*, a failure is an error."""
        self._command = command
        variables = inherited_variables()
        inherited = {name: value for name, value in variables.items() if name not in VARIABLES}
        self._variables = {**inherited, b"REGATTA_TABLE": os.fsencode(table)}
        self._keys_only = keys_only
        self._fails_fast = fails_fast
        self._waiting = ChangeBatch(keys_only=keys_only)
        self._is_due = asyncio.Event()  # the next run, or the end
        self._is_taken = asyncio.Event()  # what was waiting
        self._is_finished = False
        self._tree: Supervised | None = None

    async def add(self, update: "Update") -> None:
        """Have an update wait for the next run; return once there is room for more."""
        if update.kind == "progress":
            return
        self._waiting.add(update)
        if update.kind in ("changes", "state-end") or self._waiting.is_full:
            self._is_taken.clear()
            self._is_due.set()
        else:  # the command gets a state as a whole, if it fits
            self._is_due.clear()
        if self._waiting.is_full:
            await self._is_taken.wait()

    def finish(self) -> None:
        """Have run() return after one more run for all that was added, or has failed."""
        self._is_finished = True
        self._is_due.set()

    async def run(self) -> None:
        """Run the command whenever something waits. Raises CommandError if it fails fast."""
        while True:
            while not self._is_due.is_set():
                await self._is_due.wait()
            if not (changes := self._take()):
                return
            await self._run_until_success(changes)
            await asyncio.sleep(pause_s)

    def stop(self, number: int, grace_s: float) -> None:
        """Send a signal to the command's tree, if it runs, and SIGKILL after *grace_s*."""
        if self._tree is not None:
            self._tree.stop(number, grace_s)

    def _take(self) -> ChangeBatch:
        """Return the changes that wait, and make room for more."""
        changes, self._waiting = self._waiting, ChangeBatch(keys_only=self._keys_only)
        self._is_taken.set()
        if not self._is_finished:
            self._is_due.clear()
        return changes

    async def _run_until_success(self, changes: ChangeBatch) -> None:
        """Run the command, and retry it with newer changes added, until the watch has ended."""
        retry_s = retry_s_min
        while problem := await self._run(changes):
            if self._fails_fast:
                raise CommandError(problem)
            if self._is_finished and not self._waiting:
                print_notice(f"regatta: {problem}")
                return
            print_notice(f"regatta: {problem}; trying again within {retry_s:g} s")
            if changes.is_full and (count := changes.compact()):
                print_notice(
                    f"regatta: dropped {counted(count, 'superseded change')} to save memory"
                )
            # Newer changes stay behind a full batch, and the watch stops reading when they fill up.
            if changes.is_full and not self._is_finished:
                await asyncio.sleep(retry_s)
            else:
                await self._back_off(retry_s)
                if self._is_due.is_set():
                    changes.extend(self._take())
            retry_s = min(2 * retry_s, retry_s_max)

    async def _back_off(self, retry_s: float) -> None:
        """Wait before a retry. A new change may be the remedy, so it shortens the wait."""
        await asyncio.sleep(retry_s_min)
        with suppress(TimeoutError):
            async with asyncio.timeout(retry_s - retry_s_min):
                await self._is_due.wait()

    async def _run(self, changes: ChangeBatch) -> str:
        """Run the command once; return what has gone wrong, empty if nothing has."""
        variables = {**self._variables, **changes.variables()}
        try:
            with changes.file() as file:
                self._tree = Supervised(self._command, variables, stdin=file, has_own_group=True)
        except OSError as error:
            return f"can't run {printable(self._command[0])}: {error.strerror}"
        running = asyncio.create_task(self._tree.wait())
        try:
            await self._wait_for(running)
        except asyncio.CancelledError:
            self._tree.stop()  # which changes nothing if a signal has stopped it already
            await running
            raise
        finally:
            self._tree = None
        if (code := running.result().code) < 0:
            return f"the command was ended by signal {-code} ({signal.strsignal(-code)})"
        return f"the command has failed with exit code {code}" if code else ""

    async def _wait_for(self, running: "asyncio.Task[Result]") -> None:
        """Wait until a command ends. If changes wait for that, say so from time to time."""
        waited_s, next_s = 0.0, notice_s
        while True:
            await asyncio.wait([running], timeout=next_s)
            if running.done():
                return
            waited_s, next_s = waited_s + next_s, next_s * 2
            if count := self._waiting.key_count:
                print_notice(
                    f"regatta: the command has been running for {waited_s:.0f} s, and "
                    f"{counted(count, 'changed key')} must wait for its end"
                )


async def run_at(updates: "AsyncIterator[Update]", runner: Runner) -> int:
    """Run a command at all updates of a watch. Returns the signal that has ended this.

    The signal goes to the command's tree first; a second one kills the tree.

    Raises CommandError for a failure of the command, and RegattaError for one of the watch once
    the command has run for all that came before.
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
