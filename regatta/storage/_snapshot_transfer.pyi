from typing import NamedTuple

from regatta.storage._env import Environment

class CopyState(NamedTuple):
    """The progress of a snapshot transfer from another node."""

    group: int
    applied_index: int  # index and term of the last entry that the snapshot includes
    applied_term: int
    is_installed: bool  # it has replaced the table; the log is not yet reset to its index
    incarnation: bytes  # incarnation of the transferred table
    byte_count: int  # size of the records received so far
    last: bytes  # the last key received

def copies(environment: Environment) -> list[CopyState]:
    """Return a CopyState for each incoming snapshot transfer.

    Raises DataLoss if a record is damaged.
    """
