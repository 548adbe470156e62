"""What changed in a table since one of its revisions, and waiting for further changes."""

from regatta.tables.history._entries import read_entries
from regatta.tables.history.reading import ReadCursor, check_known, next_part, pairs_from
from regatta.tables.history.waiting import wait_for_revision

__all__ = [
    "ReadCursor",
    "check_known",
    "next_part",
    "pairs_from",
    "read_entries",
    "wait_for_revision",
]
