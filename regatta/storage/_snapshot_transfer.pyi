from typing import NamedTuple

from regatta.storage._env import Environment

class TransferState(NamedTuple):
    """The progress of a snapshot transfer from another node."""

    group: int
    applied_index: int  # index and term of the last entry that the snapshot includes
    applied_term: int
    is_installed: bool  # it has replaced the table; the log is not yet reset to its index
    incarnation: bytes  # incarnation of the transferred table
    byte_count: int  # size of the records received so far
    last: bytes  # the last key received

def stored_transfers(environment: Environment) -> list[TransferState]:
    """Return a TransferState for each incoming snapshot transfer.

    Raises DataLoss if a record is damaged.
    """
