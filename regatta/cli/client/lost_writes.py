"""Reads the writes that a diverged table has and its leader cluster lacks.

They come from the table's history, or else from its log. If neither has them all, every key of the
table is returned instead.
"""

import os
import tempfile
from array import array
from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise
from typing import IO, TYPE_CHECKING, NamedTuple

from regatta.cli.formats.json_lines import field, to_json, version_fields
from regatta.cli.output.history_lines import TABLE_EVENTS, as_object

if TYPE_CHECKING:
    from regatta_client import DivergedTable, Table

Record = Mapping[str, object]
PRESENT = "present"  # the event of a key that the table has, whenever it was written


class Incomplete(Exception):
    """A source does not have every write."""


class LostWrites(NamedTuple):
    """JSON lines in a temporary file."""

    file: IO[bytes]
    offsets: "array[int]"  # of each line, and of the end
    is_reversed: bool  # the newest write comes first in the file
    is_whole_table: bool

    @property
    def line_count(self) -> int:
        """The number of writes, or of keys."""
        return len(self.offsets) - 1

    def lines(self) -> Iterator[bytes]:
        """Yield the lines, oldest first."""
        for pair in pairwise(reversed(self.offsets) if self.is_reversed else self.offsets):
            self.file.seek(min(pair))
            yield self.file.read(max(pair) - min(pair))


def read_lost_writes(table: "Table", diverged: "DivergedTable", directory: str) -> LostWrites:
    """Read the writes into a temporary file in *directory*, which the caller closes."""
    from regatta_client import FailedPrecondition, OutOfRange

    file = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115

    def spool(source: Callable[["Table", "DivergedTable"], Iterator[Record]]) -> LostWrites:
        file.seek(0)
        offsets, name = array("Q", [0]), field("table", table.name)
        for record in source(table, diverged):
            offsets.append(offsets[-1] + file.write(f"{to_json({**name, **record})}\n".encode()))
        return LostWrites(file, offsets, source is from_history, source is all_keys)

    for source in (from_history, from_log) if diverged.shared_revision else ():
        try:
            return spool(source)
        except (Incomplete, FailedPrecondition, OutOfRange):
            continue
    return spool(all_keys)


def table_events(diverged: "DivergedTable") -> list[bytes]:
    """Return a line for a lost deletion of the table, and one for its lost options."""
    records: list[Record] = [{"event": "table-deleted"}] if diverged.was_deleted else []
    if diverged.lost_options:
        records.append({"event": "table-options", "options": dict(diverged.lost_options)})
    # Readers of the file expect these fields in every line.
    head = {**field("table", os.fsencode(diverged.name)), "revision": diverged.revision}
    lines = (to_json({**head, **record, "key": "", "after": None}) for record in records)
    return [f"{line}\n".encode() for line in lines]


def from_history(table: "Table", diverged: "DivergedTable") -> Iterator[Record]:
    """Yield the changes after the shared revision, newest first, with their times and authors."""
    if diverged.revision <= diverged.shared_revision:
        return
    for change in table.history(since=diverged.shared_revision):
        if change.kind in TABLE_EVENTS:
            raise Incomplete
        yield {
            name: value
            for name, value in as_object(change, undo_to=None, keys_only=False).items()
            if name != "undo_to"
        }


def from_log(table: "Table", diverged: "DivergedTable") -> Iterator[Record]:
    """Yield the changes after the shared revision, oldest first."""
    with table.watch(since=diverged.shared_revision, progress_s=0.1) as watch:
        for update in watch.updates():
            for change in update.changes:
                event = "expired" if change.expired else "changed" if change.pair else "deleted"
                yield {
                    "revision": change.revision,
                    "event": event,
                    **field("key", change.key),
                    **(field("range_end", change.range_end) if change.range_end else {}),
                    "after": change.pair and version_fields(change.pair),
                }
            if update.error is not None:
                raise update.error
            if update.position.revision >= diverged.revision:
                return


def all_keys(table: "Table", _: "DivergedTable") -> Iterator[Record]:
    """Yield every key of the table."""
    for pair in table.scan():
        yield {
            "revision": pair.mod_revision,
            "event": PRESENT,
            **field("key", pair.key),
            "after": version_fields(pair),
        }
