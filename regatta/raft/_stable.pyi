from collections.abc import Callable

from typing_extensions import disjoint_base

from regatta.base.errors import StartError
from regatta.raft._message import ConfState, Entry, HardState, Message, Snapshot
from regatta.raft._storage import Storage

class DamagedLog(Exception):
    """The stored log is inconsistent. The message follows the words `the log of group N`."""

class DamagedEntry(StartError):
    """A stored entry is damaged."""

@disjoint_base
class Backing:
    """The storage of a StableLog: a disk, real or simulated. Subclasses implement it.

    Writes return at once and become durable later, strictly in order: if a write is durable, so are
    all earlier ones. Each write is atomic across a crash, except that a prefix of an append may
    survive. The driver must ask the backing which writes are durable.
    """

    def load(self) -> tuple[HardState, int, int, int]:
        """Return the hard state, the compacted entry's index and term, and the last index.

        Called once, before any write. All are 0 for a new log. The last index is the compacted
        index if no entry follows it.
        """
    def read(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return durable entries in [low, high), oldest first, as Storage.entries does.

        Raises DamagedEntry for a damaged entry, and DamagedLog or a subclass-specific error for a
        missing entry.
        """
    def readable(self) -> int:
        """Return the last index that `read` can return. By default it can read all durable entries.

        The StableLog keeps later entries in memory.
        """
    def set_hard_state(self, state: HardState) -> None:
        """Replace the stored hard state."""
    def truncate(self, first: int) -> None:
        """Remove every entry from index *first* on."""
    def append(self, entries: list[Entry]) -> None:
        """Append entries after the last one."""
    def compact(self, index: int, term: int) -> None:
        """Remove the entries up to *index*, whose term is *term*, unless already removed."""
    def reset(self, index: int, term: int) -> None:
        """Remove every entry, and continue after a snapshot of this index and term."""
    def remove(self) -> None:
        """Remove everything, because the group was deleted."""

def encoded_size(entries: list[Entry]) -> int:
    """Return the sum of the entries' encoded sizes, in bytes."""

@disjoint_base
class StableLog(Storage):
    """A replica's durable log: implements the core's Storage on top of a Backing.

    Reads see only durable entries. `write` queues a MsgStorageAppend in the backing, and `written`
    makes it visible once it is durable. Call both for every such message, in the order that the
    core produced them, and call `written` before stepping the message's responses.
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
        """Recover the log from *backing*.

        *applied* and *applied_term* identify the last entry that the state machine has durably
        applied, and *conf_state* is the membership after it. *recent_bytes_max* limits the encoded
        size of the newest entries cached in memory; the last write is cached in addition, until the
        next write or `trim`. *take_snapshot* returns the state machine's newest snapshot for peers
        that are far behind.

        Every unapplied entry is read and checked. Raises DamagedLog if an entry is missing, is out
        of place or has a decreasing term; if the log ends before the applied or commit index,
        starts after the applied index, or has a different entry there; or if it has later terms
        than the hard state.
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
        """The core's latest hard state. Its term and vote are durable once its message is."""
    @property
    def recent_bytes(self) -> int: ...
    @property
    def recent_index(self) -> int:
        """The first index from which all entries are cached in memory."""
    recent_bytes_max: int
    def write(self, message: Message) -> bool:
        """Queue the writes of a MsgStorageAppend. Returns whether it needs a sync.

        If not, nothing was queued: the message's responses may be delivered once all earlier
        messages are durable, and a new commit index is written with the next entries. Raises
        ValueError if entries leave a gap.
        """
    def write_commit(self, index: int) -> None:
        """Queue a write of the commit index, unless the stored one already covers *index*."""
    def written(self, message: Message) -> None:
        """Record that a message's writes are durable."""
    def compact(self, index: int) -> int:
        """Remove old entries up to *index*, but at most the oldest 5,000.

        Return the index of the last removed entry; call again for the rest. The state machine must
        already have durably applied all entries up to *index*. Raises EntryUnavailable if *index*
        is beyond the last entry.
        """
    def trim(self) -> None:
        """Evict the oldest cached entries until the cache is within its limit."""
