from typing import NamedTuple

from regatta.storage._env import Environment

class CopyState(NamedTuple):
    """The progress of a copy of a table from another node."""

    group: int
    applied_index: int  # of the last entry that the copy includes, and its term
    applied_term: int
    is_installed: bool  # it has replaced the table; the log is not yet reset to its index
    incarnation: bytes  # of the copied table
    byte_count: int  # of the pairs copied so far
    last: bytes  # the last key copied

def copies(environment: Environment) -> list[CopyState]:
    """Return a CopyState for each table that is being copied to this node.

    Raises DataLoss if a record is damaged.
    """
