"""Prints the backups at a location, for --list."""

import json
from collections.abc import Iterable
from typing import NamedTuple

from regatta.base.printable import printable
from regatta.cli.output.columns import aligned
from regatta.cli.output.text import print_text, time_text
from regatta_client.backup_files import SavedTable


class ListedBackup(NamedTuple):
    """A full backup with its increments."""

    location: str  # as `regatta restore` takes it
    from_ms: int  # 0 if it is unknown
    to_ms: int
    tables: int
    bytes: int


def describe(location: str, chains: list[SavedTable], size: int) -> ListedBackup:
    """Return the summary of a backup that consists of *chains*."""
    from_ms, names = min(map(first_ms, chains), default=0), {table.name for table in chains}
    return ListedBackup(location, rounded_up(from_ms), end_ms(chains), len(names), size)


def end_ms(chains: list[SavedTable]) -> int:
    """Return the listed end of a backup."""
    return rounded_up(max((table.taken_ms for table in chains), default=0))


def rounded_up(time_ms: int) -> int:
    """Round a time up to a second, so that --to with the printed time does not miss the backup."""
    return time_ms + -time_ms % 1000


def first_ms(table: SavedTable) -> int:
    """Return the earliest time that a table's files cover."""
    return table.ends[0].taken_ms if table.ends else table.taken_ms


def print_backups(backups: Iterable[ListedBackup], *, as_json: bool) -> None:
    """Print one line for each backup."""
    lines: Iterable[str]
    if as_json:
        lines = (json.dumps({"event": "backup", **one._asdict()}) for one in backups)
    else:
        header = "BACKUP", "FROM", "TO", "TABLES", "BYTES"
        lines = aligned([header, *map(row_of, backups)])
    for line in lines:
        print_text(line)


def row_of(backup: ListedBackup) -> list[str]:
    """Return the columns of a backup."""
    times = [time_text(at_ms) if at_ms else "-" for at_ms in (backup.from_ms, backup.to_ms)]
    return [printable(backup.location), *times, f"{backup.tables:,}", f"{backup.bytes:,}"]
