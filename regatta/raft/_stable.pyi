from collections.abc import Callable

from typing_extensions import disjoint_base

from regatta.base.errors import StartError
from regatta.raft._message import ConfState, Entry, HardState, Message, Snapshot
from regatta.raft._storage import Storage

class DamagedLog(Exception):
    """The stored log is inconsistent; the text begins with a verb."""

class DamagedEntry(StartError):
    """A stored entry is damaged."""

@disjoint_base
class Backing:
    """The storage of a StableLog: a disk, real or simulated. Subclasses implement it.

    Writes return at once and become durable later, in the order in which they were asked for and
    never in another: if one is durable, so are all before it. Each is there whole or not at all
    after a crash, but of an append also the first few entries may be. The driver has to find out
    from the backing what is durable.
    """

    def load(self) -> tuple[HardState, int, int, int]:
        """Return the hard state, index and term of the compacted entry, and the last index.

        Called once, before anything is written. All are 0 for an empty log; the last index is the
        compacted one if no entry follows it.
        """
    def read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return durable entries in [low, high), oldest first, as Storage.entries does.

        Raises DamagedEntry for one that is damaged, and DamagedLog, or an error of its own, for one
        that is missing.
        """
    def readable(self) -> int:
        """Return the last index that `read` can return; by default that of all durable entries.

        The StableLog keeps the others in memory.
        """
    def set_hard_state(self, state: HardState) -> None:
        """Write a hard state in place of the one there."""
    def truncate(self, first: int) -> None:
        """Remove every entry from index *first* on."""
    def append(self, entries: list[Entry]) -> None:
        """Append entries after the last one."""
    def compact(self, index: int, term: int) -> None:
        """Remove the entries up to *index*, whose term is *term*; nothing if they are gone."""
    def reset(self, index: int, term: int) -> None:
        """Remove every entry, and continue after a snapshot of this index and term."""
    def remove(self) -> None:
        """Remove everything: the group is gone."""

def encoded_size(entries: list[Entry]) -> int:
    """Return the sum of the entries' encoded sizes, in bytes."""

@disjoint_base
class StableLog(Storage):
    """The durable log of one replica: a core's storage over a backing.

    It reads as what is durable: `write` asks the backing for what a MsgStorageAppend wants, and
    `written` makes it visible once it is durable. Call both for every such message, in the order
    in which the core made them, and `written` before its responses are stepped.
    """

    def __init__(
        self,
        backing: Backing,
        conf_state: ConfState,
        applied: int = 0,
        applied_term: int = 0,
        *,
        recent_bytes_max: int = 262_144,
        take_snapshot: Callable[[], Snapshot] | None = None,
    ) -> None:
        """Recover what *backing* holds.

        *applied* and *applied_term* name the last entry that the state machine has durably
        applied, *conf_state* the membership after it. *recent_bytes_max* bounds the newest
        entries that stay in memory, by their encoded size in bytes; the last write stays beside
        them until the next one or `trim`. *take_snapshot* returns the state machine's newest
        snapshot for peers that are far behind.

        Every entry that is not applied yet is read and checked. Raises DamagedLog if one is
        missing, out of place or of a falling term; if the log ends before what is applied or
        committed or begins after it, or has another entry there; or if it has later terms than the
        hard state.
        """
    @property
    def backing(self) -> Backing: ...
    @property
    def compacted_index(self) -> int: ...
    @property
    def compacted_term(self) -> int: ...
    @property
    def last_term(self) -> int: ...
    @property
    def hard_state(self) -> HardState:
        """The core's newest, of which term and vote are durable when the message is."""
    @property
    def recent_bytes(self) -> int: ...
    @property
    def recent_index(self) -> int:
        """The first index whose entry is in memory, with all after it."""
    recent_bytes_max: int
    def write(self, message: Message) -> bool:
        """Queue the writes of a MsgStorageAppend. Returns whether it needs a sync.

        If not, nothing was queued: the message's responses may be delivered once all earlier
        messages are durable, and a new commit index is written with the next entries. Raises
        ValueError if entries leave a gap.
        """
    def written(self, message: Message) -> None:
        """Note that the writes of a message are durable."""
    def compact(self, index: int) -> int:
        """Remove old entries up to *index*, but at most the oldest 5,000.

        Returns the index of the last entry that is gone now; call again for the rest. The state
        machine must have durably applied all up to *index* before. Raises EntryUnavailable beyond
        the last entry.
        """
    def trim(self) -> None:
        """Drop old entries from memory until the others are within the bound."""
