from typing_extensions import disjoint_base

from regatta.raft._message import ConfState, Entry, HardState, Snapshot

class Compacted(Exception):
    """The requested index was compacted; only a snapshot has its effects."""

    def __init__(self) -> None: ...

class EntryUnavailable(Exception):
    """The requested index is beyond the last entry."""

    def __init__(self) -> None: ...

class SnapshotTemporarilyUnavailable(Exception):
    """There is no snapshot yet; ask again later."""

    def __init__(self) -> None: ...

@disjoint_base
class Storage:
    """The stable part of one replica's log, as its core reads it. Subclasses implement it.

    The log begins after a *compacted* entry, of which only index and term are known (0 and 0 at
    first). The core never writes here: ``Core.ready`` returns its writes. It reads only what was
    acknowledged as stable, within its own calls, so these methods must not wait.
    """

    def initial_state(self) -> tuple[HardState, ConfState]:
        """Return the hard state and the membership as of the last applied entry or snapshot.

        Called once, when the core is created.
        """
    def first_index(self) -> int:
        """Return the index after the compacted entry, whether there is such an entry or not."""
    def last_index(self) -> int:
        """Return the index of the last entry; of the compacted one if nothing follows it."""
    def term(self, index: int) -> int:
        """Return the term of the entry at *index*; the compacted one's is known, too.

        Raises Compacted below that one, EntryUnavailable beyond the last.
        """
    def entries(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return the entries with indexes in [low, high), oldest first.

        Stops before the encoded sizes sum up to more than *bytes_max*, yet returns at least one.
        The list is the caller's.
        Raises Compacted if *low* was compacted away, EntryUnavailable if nothing is stored.
        """
    def snapshot(self) -> Snapshot:
        """Return a snapshot of the applied state, its index not below the compacted entry's.

        Raises SnapshotTemporarilyUnavailable if there is none at the moment.
        """
