"""Reads key-value pairs from bytes the way `regatta load` reads a file."""

import io
from functools import cache
from pathlib import Path

from regatta.cli.importers.load_warnings import Notes
from regatta.cli.importers.read_file import Pairs, Source, compared, in_lists
from regatta.cli.importers.validation import ImportOptions
from regatta.cli.subcommands import load


class Slow(io.BytesIO):
    """A file that returns a few bytes per read, like a pipe."""

    def __init__(self, data: bytes, step: int) -> None:
        super().__init__(data)
        self._step = step

    def read1(self, size: int | None = -1) -> bytes:
        return super().read1(self._step if size is None or size < 0 else min(size, self._step))


def read(
    data: bytes, form: str = "", columns: tuple[str, ...] = (), step: int = 0
) -> list[tuple[bytes, bytes]]:
    """Return the key-value pairs in a file containing *data*. Raises ValueError."""
    return reported(data, form, columns, step)[0]


def reported(
    data: bytes, form: str = "", columns: tuple[str, ...] = (), step: int = 0
) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the key-value pairs in *data*, and the importer's notes."""
    return loaded(data, ImportOptions(form, columns), step)


def with_flags(data: bytes, *flags: str, step: int = 0) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the pairs and notes for *data*, read with these command-line flags."""
    return loaded(data, wanted_by(flags), step)


@cache
def wanted_by(flags: tuple[str, ...]) -> ImportOptions:
    """Return the import options that these flags select."""
    return load.wanted_by(load.parser().parse_args(["table", *flags]))


def loaded(data: bytes, wanted: ImportOptions, step: int) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the pairs of a file and the notes on it; with a *step*, it is read like a pipe."""
    return pairs_in(Slow(data, step) if step else io.BufferedReader(io.BytesIO(data)), wanted)


def from_path(path: Path, *flags: str) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the pairs and notes for a file or a directory, read with these command-line flags."""
    with load.source_of(str(path)) as source:
        return pairs_in(source, wanted_by(flags))


def pairs_in(file: Source, wanted: ImportOptions) -> tuple[list[tuple[bytes, bytes]], str]:
    """Return the pairs of an open file or a directory, and the notes on it."""
    notes = Notes()
    found = compared(Pairs(file, wanted, notes), notes)
    pairs = [(key, value) for puts in found for key, value, _ in puts]
    return pairs, "\n".join(notes.lines())


def times_left(data: bytes, columns: tuple[str, ...] = ()) -> tuple[dict[bytes, int], str]:
    """Return the remaining TTL of each key in milliseconds, and the importer's notes."""
    notes = Notes()
    found = Pairs(io.BufferedReader(io.BytesIO(data)), ImportOptions("", columns), notes)
    return {key: left_ms for puts in in_lists(found) for key, _, left_ms in puts}, "\n".join(
        notes.lines()
    )
