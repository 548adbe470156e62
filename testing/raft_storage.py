"""An in-memory Raft log, with the history of applied states."""

from regatta.raft import Compacted, ConfState, Entry, EntryUnavailable, HardState, Snapshot, Storage


class SnapshotTooOld(Exception):
    """A snapshot at this index or a later one already exists."""

    def __init__(self) -> None:
        super().__init__("requested index is older than the existing snapshot")


class MemoryStorage(Storage):
    """The persistent state of one node, kept in memory."""

    def __init__(self, snapshot: Snapshot | None = None) -> None:
        """Start empty, or with *snapshot* as both the log and the applied state."""
        self.hard_state = HardState()
        self._stored = snapshot or Snapshot()
        # The entries after _compacted_index. Of the entry at that index only the term is kept.
        self._entries: list[Entry] = []
        self._compacted_index, self._compacted_term = self._stored.index, self._stored.term
        # The initial state, followed by one state per applied entry.
        self.history = [self._stored]

    def initial_state(self) -> tuple[HardState, ConfState]:
        """Return the hard state and membership that a core starts with."""
        return self.hard_state, self._stored.conf_state

    def first_index(self) -> int:
        """Return the index of the first entry, or of the next one if the log is empty."""
        return self._compacted_index + 1

    def last_index(self) -> int:
        """Return the index of the last entry."""
        return self._compacted_index + len(self._entries)

    def term(self, index: int) -> int:
        """Return the term of a stored entry, or of the last compacted entry."""
        if index < self._compacted_index:
            raise Compacted
        if index > self.last_index():
            raise EntryUnavailable
        if index == self._compacted_index:
            return self._compacted_term
        return self._entries[index - self.first_index()].term

    def entries(self, low: int, high: int, bytes_max: int) -> list[Entry]:
        """Return the entries in [low, high), limited to *bytes_max* but at least one."""
        if low <= self._compacted_index:
            raise Compacted
        if not self._entries or high > self.last_index() + 1:
            raise EntryUnavailable
        found = self._entries[low - self.first_index() : high - self.first_index()]
        size_bytes = 0
        for count, entry in enumerate(found):
            size_bytes += entry.size
            if count and size_bytes > bytes_max:
                return found[:count]
        return found

    def snapshot(self) -> Snapshot:
        """Return the state as of the last applied entry."""
        return self.history[-1]

    def append(self, entries: list[Entry]) -> None:
        """Append entries, replacing any stored entries from the first new index on."""
        entries = [entry for entry in entries if entry.index > self._compacted_index]
        if not entries:
            return
        if entries[0].index > self.last_index() + 1:
            raise ValueError(f"entries after {self.last_index()} begin at {entries[0].index}")
        self._entries[entries[0].index - self.first_index() :] = entries

    def apply_snapshot(self, snapshot: Snapshot) -> None:
        """Replace the log; raises SnapshotTooOld."""
        if self._stored.index and self._stored.index >= snapshot.index:
            raise SnapshotTooOld
        self._stored = snapshot
        self._entries = []
        self._compacted_index, self._compacted_term = snapshot.index, snapshot.term

    def compact(self, index: int) -> None:
        """Drop entries up to *index*; raises Compacted."""
        if index <= self._compacted_index:
            raise Compacted
        term = self.term(index)
        self._entries = self._entries[index - self._compacted_index :]
        self._compacted_index, self._compacted_term = index, term

    def all_entries(self) -> list[Entry]:
        """Return all stored entries."""
        return list(self._entries)

    def applied(self, entry: Entry, update: bytes, conf_state: ConfState | None) -> None:
        """Record an applied entry, which appended *update* and set *conf_state* if given."""
        before = self.history[-1]
        conf_state = before.conf_state if conf_state is None else conf_state
        self.history.append(Snapshot(entry.index, entry.term, conf_state, before.data + update))
