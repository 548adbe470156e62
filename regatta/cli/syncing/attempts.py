"""Compares and writes until the keys equal the files, and starts over after a conflict."""

import math
import time
from collections.abc import Callable

from regatta.base import limits
from regatta.base.waiting import DOWN_TO_HALF, Backoff
from regatta.cli.client.undo_guard import UndoGuard
from regatta.cli.exits import CONDITION_FALSE, FAILED, CommandError
from regatta.cli.output.text import print_notice
from regatta.cli.syncing import writing
from regatta.cli.syncing.directory import Directory, DirectoryChanged
from regatta.cli.syncing.planning import Scope, SyncPlan
from regatta.cli.syncing.writing import SyncStep
from regatta_client import Aborted, Table
from regatta_client.blocking.bulk import as_one_change

attempts_max = 5
first_pause_s = 0.1  # doubles with each attempt


class Sync:
    """One run of the command. Its results remain available after an error."""

    def __init__(self, table: Table, directory: bytes, scope: Scope, *, keys_only: bool) -> None:
        self._table, self._directory, self._scope = table, directory, scope
        self._keys_only = keys_only
        self.undo = UndoGuard(table)
        self._plans: list[SyncPlan] = []  # that of each step, and at most one that was not written
        # A second step repairs the mix of the first with a write that its guard could not detect.
        self.steps: list[SyncStep] = []

    @property
    def plans(self) -> list[SyncPlan]:
        """The plans that were written, or else the one that a dry run or a refusal shows."""
        return self._plans[: len(self.steps) or 1]

    def close(self) -> None:
        """Discard the differences."""
        for plan in self._plans:
            plan.close()

    def run(self, check: Callable[[SyncPlan], None], *, dry_run: bool) -> None:
        """Make the keys equal to the files, unless *check* raises an error for the plan.

        Raises CommandError or RegattaError.
        """
        backoff = Backoff(first_pause_s, math.inf, jitter=DOWN_TO_HALF)
        for attempt in range(1, attempts_max + 1):
            try:
                self._attempt(check, dry_run=dry_run)
            except DirectoryChanged as changed:
                problem, exit_code = f"{changed} has changed while it was read", FAILED
                remedy = "Stop the program that writes it, or use --exclude."
            except Aborted as error:
                problem, exit_code = error.text, CONDITION_FALSE
                remedy = "Run the command again, or stop the writers that `regatta history` shows."
            else:
                return
            if attempt < attempts_max:
                print_notice(f"regatta: {problem}; comparing again")
                time.sleep(backoff.next_s())
        result = "the keys may differ from the files" if self.steps else "nothing was written"
        problem = f"aborted after {attempts_max} attempts: {problem}; {result}"
        raise CommandError(problem, remedy, exit_code=exit_code)

    def _attempt(self, check: Callable[[SyncPlan], None], *, dry_run: bool) -> None:
        scope = self._scope
        path_bytes_max = limits.key_bytes_max - len(scope.prefix)
        directory = Directory(self._directory, scope.exclusions, path_bytes_max)
        self._plans.append(plan := SyncPlan(scope, directory, keeps_old_values=not self._keys_only))
        try:
            plan.compare(self._table)
        except BaseException:
            self._plans.pop().close()
            raise
        check(plan)
        if dry_run or not plan.write_count:
            return
        try:
            self.steps.append(step := self._write(plan))
        except BaseException as error:
            self._plans.pop().close()
            if isinstance(error, KeyboardInterrupt):
                print_notice("regatta: the sync may still take effect; --dry-run shows if it has")
            raise
        if writing.may_be_mixed(self._table, plan, step):
            raise Aborted(writing.CONFLICT)

    def _write(self, plan: SyncPlan) -> SyncStep:
        if not self.steps:
            return writing.write(self._table, plan, self.undo)
        return writing.repair(as_one_change(self._table, self.steps[0].revision), plan, self.undo)
