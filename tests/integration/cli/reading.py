"""Reads pairs from bytes as `regatta load` does from a file."""

import io
from functools import cache

from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.reader import Pairs, compared
from regatta.cli.importers.validation import ImportOptions
from regatta.cli.subcommands import load


class Slow(io.BytesIO):
    """A file that has some bytes at a time, as pipes do."""

    def __init__(self, data: bytes, step: int) -> None:
        super().__init__(data)
        self._step = step

    def read1(self, size: int | None = -1) -> bytes:
        return super().read1(self._step if size is None or size < 0 else min(size, self._step))


def read(
    data: bytes, form: str = "", columns: tuple[str, ...] = (), step: int = 0
) -> list[tuple[bytes, bytes]]:
    """Return the pairs that a file with *data* has. Raises ValueError."""
    return told(data, form, columns, step)[0]


def told(
    data: bytes, form: str = "", columns: tuple[str, ...] = (), step: int = 0
) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return them, and what is said of the file."""
    return loaded(data, ImportOptions(form, columns), step)


def with_flags(data: bytes, *flags: str, step: int = 0) -> tuple[list[tuple[bytes, bytes]], str]:
    """Do the same with flags as they are written on the command line."""
    return loaded(data, wanted_by(flags), step)


@cache
def wanted_by(flags: tuple[str, ...]) -> ImportOptions:
    """Return what these flags say about a file."""
    return load.wanted_by(load.parser().parse_args(["table", *flags]))


def loaded(data: bytes, wanted: ImportOptions, step: int) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the pairs of a file and the notes on it; with a *step*, it is read like a pipe."""
    notes = Notes()
    file = Slow(data, step) if step else io.BufferedReader(io.BytesIO(data))
    pairs = [(key, value) for key, value, _ in compared(Pairs(file, wanted, notes), notes)]
    return pairs, "\n".join(notes.lines())


def times_left(data: bytes, columns: tuple[str, ...] = ()) -> tuple[dict[bytes, int], str]:
    """Return the milliseconds that the pairs of a file have left, and what is said of it."""
    notes = Notes()
    found = Pairs(io.BufferedReader(io.BytesIO(data)), ImportOptions("", columns), notes)
    return {key: left_ms for key, _, left_ms in found}, "\n".join(notes.lines())
