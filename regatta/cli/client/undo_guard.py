"""Protects a table's state before a command changes it, and warns if that is impossible."""

import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, TypeVar

from regatta.base import limits
from regatta.base.errors import Reason
from regatta.base.printable import table_name
from regatta.cli.output.text import counted, print_notice

if TYPE_CHECKING:
    from regatta_client import RegattaError, Table

Result = TypeVar("Result")
UNDO_HELP = f"""\
The history keeps the earlier state for at least {limits.undo_protection_s / 60:.0f} minutes, or \
else the command warns first."""


def warn_of_dropped_table(name: bytes) -> None:
    """Warn that a new table without history is about to take the name of a deleted one."""
    print_notice(
        f"regatta: warning: assume that the deletion of table {table_name(name)} cannot be undone "
        "after this: the new table's history is off, so the deleted keys are dropped early"
    )


class UndoGuard:
    """The protection of one command's changes to a table."""

    def __init__(
        self, table: "Table", action: str = "rolled back", *, has_warned: bool = False
    ) -> None:
        self._table, self._action = table, action
        self._has_failed = has_warned
        self._duration_s = 0.0

    @property
    def is_protected(self) -> bool:
        """Whether the command may print how to undo its changes."""
        return bool(self._duration_s) and not self._has_failed

    @property
    def promise(self) -> str:
        """For how long the changes are protected; empty if they are not."""
        minutes = counted(int(self._duration_s // 60), "minute")
        return f"can be undone for at least {minutes}" if self.is_protected else ""

    def print_promise(self, subject: str = "this") -> None:
        """Tell a person for how long the changes are protected."""
        if self.is_protected and sys.stderr.isatty():
            print_notice(f"regatta: {subject} {self.promise}")

    def protect(
        self,
        *,
        key: bytes | None = None,
        prefix: bytes | None = None,
        start: bytes | None = None,
        end: bytes | None = None,
        keys: Sequence[bytes] = (),
        dry_run: bool = False,
    ) -> None:
        """Call `Table.protect`, and warn once if that fails. Raises if no node responds."""
        from regatta_client import RegattaError

        if self._has_failed:
            return
        try:
            for begin in range(0, len(keys) or 1, limits.undo_listed_keys_max):
                some = keys[begin : begin + limits.undo_listed_keys_max]
                self._duration_s = self._table.protect(
                    key=key, prefix=prefix, start=start, end=end, keys=some, dry_run=dry_run
                )
        except RegattaError as error:
            if error.code == "UNAVAILABLE":
                raise
            self._has_failed = True
            # For these, the change itself reports the better error.
            if error.code not in ("PERMISSION_DENIED", "UNAUTHENTICATED", "INVALID_ARGUMENT"):
                self._warn(error)

    def write(self, change: Callable[[bool], Result], first_key: bytes | None = None) -> Result:
        """Call *change* with `require_undo`; after a warning, call it without.

        *first_key* is a key that the caller may write, unless it may write all.
        """
        from regatta_client import FailedPrecondition

        # This finds older nodes, which ignore require_undo, and tables without history.
        self.protect(key=first_key or b"\0", dry_run=True)
        if self.is_protected:
            try:
                return change(True)
            except FailedPrecondition as error:
                if error.reason != Reason.CANNOT_UNDO:
                    raise
                self._has_failed = True
                self._warn(error)
        return change(False)

    def _warn(self, error: "RegattaError") -> None:
        print_notice(
            f"regatta: warning: assume that table {table_name(self._table.name)} cannot be "
            f"{self._action} after this: {error.metadata.get('problem', error.text)}"
        )
