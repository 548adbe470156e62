from typing_extensions import disjoint_base

from regatta.raft._message import ConfState, Entry, HardState, Snapshot

class Compacted(Exception):
    """The requested index was compacted, and is available only as part of a snapshot."""

    def __init__(self) -> None: ...

class EntryUnavailable(Exception):
    """The requested index is beyond the last entry."""

    def __init__(self) -> None: ...

class SnapshotTemporarilyUnavailable(Exception):
    """No snapshot is available yet; retry later."""

    def __init__(self) -> None: ...

@disjoint_base
class Storage:
    """The stable part of a replica's log, as its core reads it. Subclasses implement it.

    The log starts after a *compacted* entry, of which only the index and term are known (initially
    both 0). The core never writes here: ``Core.ready`` returns its writes. It reads only entries
    that were acknowledged as stable. It reads them synchronously, so these methods must not block.
    """

    def initial_state(self) -> tuple[HardState, ConfState]:
        """Return the hard state and the membership as of the last applied entry or snapshot.

        Called once, when the core is created.
        """
    def first_index(self) -> int:
        """Return the index after the compacted entry, even if no entry has that index yet."""
    def last_index(self) -> int:
        """Return the index of the last entry, or of the compacted entry if the log is empty."""
    def term(self, index: int) -> int:
        """Return the term of the entry at *index*, which may be the compacted entry.

        Raises Compacted for an earlier index, and EntryUnavailable for one beyond the last entry.
        """
    def entries(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return the entries with indexes in [low, high), oldest first.

        The total encoded size is at most *bytes_max*, but at least one entry is returned. The
        caller owns the list. Raises Compacted if *low* was compacted, and EntryUnavailable if
        nothing is stored.
        """
    def snapshot(self) -> Snapshot:
        """Return a snapshot of the applied state, at or after the compacted entry.

        Raises SnapshotTemporarilyUnavailable if there is none at the moment.
        """
