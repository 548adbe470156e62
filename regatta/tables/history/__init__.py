"""Reads the changes to a table since a revision, and waits for further changes.

The source of the compiled modules is in the same directory under ext/: ext/regatta/tables/history.
"""

from regatta.tables.history._entries import read_entries
from regatta.tables.history.reading import (
    ReadCursor,
    check_known,
    chunk_after,
    next_part,
    pairs_from,
)
from regatta.tables.history.waiting import wait_for_revision

__all__ = [
    "ReadCursor",
    "check_known",
    "chunk_after",
    "next_part",
    "pairs_from",
    "read_entries",
    "wait_for_revision",
]
