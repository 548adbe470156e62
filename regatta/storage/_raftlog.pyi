from typing import NamedTuple, final

from regatta.raft._message import Entry, HardState
from regatta.raft._stable import Backing
from regatta.storage._durable import DurableCount
from regatta.storage._writer_thread import BatchWriter

class GroupState(NamedTuple):
    """The hard state of a group, and where its log begins."""

    term: int
    vote: int = 0  # node id, 0 for none
    commit: int = 0
    compacted_index: int = 0  # entries up to here are removed; 0 for none
    compacted_term: int = 0

class JournalPosition(NamedTuple):
    """The position from which to replay a journal."""

    identity: bytes  # id of the journal
    epoch: int
    page: int
    done: int  # items of the batch on that page that are already in the environment

class LogItem(NamedTuple):
    """A change of a group's log in the journal, such as a new entry."""

    kind: int  # ENTRY, STATE, or one that removes entries: TRUNCATE, COMPACT, RESET, REMOVE
    group: int
    entry_index: int  # index of the new entry, or where a removal begins or ends
    term: int  # term of the new entry
    state: GroupState | None  # the group's new state, if it changes

ENTRY: int
STATE: int
TRUNCATE: int
COMPACT: int
RESET: int
REMOVE: int

def stored_state(record: bytes) -> GroupState:
    """Return the GroupState in a group's record. Raises ValueError if it has a wrong size."""

def stored_position(record: bytes) -> JournalPosition:
    """Return the JournalPosition in a log's record. Raises ValueError if it has a wrong size."""

def items_of(batch: bytes) -> list[LogItem]:
    """Return a LogItem for each item of a batch. Raises ValueError if one is malformed."""

@final
class RaftLog(BatchWriter):
    """The log of all groups: a journal, synced batch by batch, in front of an LMDB environment.

    The journal is created if there is none yet. `replay` writes its items to the environment.
    """

    @property
    def durable(self) -> DurableCount:
        """The number of items in the journal, which the data thread must not get ahead of."""
    @property
    def entry_bytes_max(self) -> int:
        """The size of the largest entry that the journal can hold."""
    @property
    def has_discarded_entries(self) -> bool:
        """Whether the environment may still have entries that a leader has replaced.

        Their successors may be applied already, since they are durable in the journal.
        """
    @property
    def wants_checkpoint(self) -> bool:
        """Whether a checkpoint is due, also to free space in the journal before it is full."""
    def replay(self) -> None:
        """Write the journal's items to the environment, and begin an empty journal.

        Call this on a separate RaftLog, before the one for the log thread is created. Raises
        StartError if synced data is missing or the disk is full.
        """
    def group(self, group: int, state: GroupState | None = None) -> GroupLog:
        """Return the log of one group; *state* is its value in `states`, None if it has none."""
    def states(self) -> dict[int, GroupState]:
        """Return {group id: GroupState} as stored. Raises StartError for a damaged record."""
    def last_index(self, group: int) -> int:
        """Return the index of a group's last entry, or 0 if it has none."""
    def read(self, group: int, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return a group's durable entries in [low, high) or up to the last, oldest first.

        Stops before their total encoded size exceeds *bytes_max*, but returns at least one entry if
        any exists. Raises StartError if an entry is damaged or missing.
        """

@final
class GroupLog(Backing):
    """One group's part of the node's log: the storage of its StableLog.

    Writes are queued for the log thread, which starts on them at the next `RaftLog.flush`. They are
    durable once `RaftLog.committed` reaches the value that `RaftLog.queued` had after them.
    """

    def __init__(self, log: RaftLog, group: int, state: GroupState) -> None: ...
    def load(self) -> tuple[HardState, int, int, int]: ...
    def read(self, low: int, high: int, bytes_max: int) -> list[Entry]: ...
    def set_hard_state(self, state: HardState) -> None: ...
    def truncate(self, first: int) -> None: ...
    def append(self, entries: list[Entry]) -> None: ...
    def compact(self, index: int, term: int) -> None: ...
    def reset(self, index: int, term: int) -> None: ...
    def remove(self) -> None: ...
