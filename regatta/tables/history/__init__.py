"""Reads the changes to a table since a revision, and waits for further changes.

The source of the compiled modules is in the same directory under ext/: ext/regatta/tables/history.
"""

from regatta.tables.history.reading import (
    ReadCursor,
    chunk_after,
    last_key_in,
    next_part,
    pairs_from,
)
from regatta.tables.history.waiting import wait_for_revision

__all__ = [
    "ReadCursor",
    "chunk_after",
    "last_key_in",
    "next_part",
    "pairs_from",
    "wait_for_revision",
]
