"""Changes that a command is run for, as its variables and its standard input."""

import os
from typing import TYPE_CHECKING, BinaryIO, NamedTuple

from regatta.cli.watching.change_lines import as_json, event_of

if TYPE_CHECKING:
    from regatta_client import Change, Update

batch_bytes_max = 16 << 20  # of changes that wait for a command; then no more are read
variable_bytes_max = 64 << 10  # Linux takes 128 KiB

VARIABLES = (
    *(b"REGATTA_COUNT", b"REGATTA_EVENT", b"REGATTA_REVISION"),
    *(b"REGATTA_KEY", b"REGATTA_VALUE"),
)

Subject = tuple[bytes, bytes | None] | str  # a key with the end of its range, or the name of a mark


class Line(NamedTuple):
    """A change or a mark as a line of JSON."""

    text: bytes
    subject: Subject


class ChangeBatch:
    """Changes in their order."""

    def __init__(self, *, keys_only: bool = False) -> None:
        self._keys_only = keys_only
        self._lines: list[Line] = []
        self._size = 0
        self._keys: set[bytes] = set()
        self._newest: Change | None = None

    def __bool__(self) -> bool:
        """Tell whether there is anything in it."""
        return bool(self._lines)

    @property
    def is_full(self) -> bool:
        """Tell whether no more should be added."""
        return self._size >= batch_bytes_max

    @property
    def key_count(self) -> int:
        """How many keys have changed; a range that was deleted counts as one."""
        return len(self._keys)

    def add(self, update: "Update") -> None:
        """Add what an update of a watch has."""
        subjects: list[Subject]
        subjects = [*((change.key, change.range_end) for change in update.changes), update.kind]
        for text, subject in zip(
            as_json(update, keys_only=self._keys_only), subjects, strict=False
        ):
            self._lines.append(Line(text, subject))
            self._size += len(text)
        for change in update.changes:
            self._keys.add(change.key)
            self._newest = change

    def extend(self, newer: "ChangeBatch") -> None:
        """Append the changes of a later batch."""
        self._lines += newer._lines
        self._size += newer._size
        self._keys |= newer._keys
        self._newest = newer._newest or self._newest

    def compact(self) -> int:
        """Drop the lines that a later change or a later state supersedes; return their number."""
        kept: dict[object, Line] = {}
        for line in reversed(self._lines):
            kept.setdefault(line.subject, line)
            if line.subject == "state-begin":
                break
        dropped_count = len(self._lines) - len(kept)
        self._lines = list(reversed(kept.values()))
        self._size = sum(len(line.text) for line in self._lines)
        self._keys = {subject[0] for subject in kept if isinstance(subject, tuple)}
        return dropped_count

    def variables(self) -> dict[bytes, bytes]:
        """Return what a command finds in its environment: the newest change, and how many keys.

        A key or a value that no variable can hold is only on standard input.
        """
        values: list[bytes | None] = [b"%d" % self.key_count]
        if (newest := self._newest) is not None:
            value = None if self._keys_only else newest.value
            values += [event_of(newest).encode(), b"%d" % newest.revision, newest.key, value]
        return {
            name: value
            for name, value in zip(VARIABLES, values, strict=False)
            if value is not None and b"\0" not in value and len(value) <= variable_bytes_max
        }

    def file(self) -> BinaryIO:
        """Return all changes as lines of JSON in a file without a name, at its beginning."""
        found = os.fdopen(os.memfd_create("regatta-changes"), "w+b")
        found.writelines(line.text for line in self._lines)
        found.seek(0)
        return found
