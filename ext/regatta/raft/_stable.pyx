from regatta.raft._message cimport Entry, entry_size, hard_state_new
from regatta.raft._storage import Compacted, SnapshotTemporarilyUnavailable, EntryUnavailable

from regatta.base.errors import StartError

cdef enum:
    COMPACTION_ENTRIES_MAX = 5_000      # removed per call: about 2 ms on the log thread
    RECOVERY_READ_BYTES = 8 << 20       # bytes per read
    RECENT_BYTES_MAX = 256 << 10


class DamagedLog(Exception):
    """The stored log is inconsistent. The message follows the words `the log of group N`."""


class DamagedEntry(StartError):
    """A stored entry is damaged."""


cdef class Backing:

    cpdef tuple load(self):
        raise NotImplementedError

    cpdef list read(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        raise NotImplementedError

    cpdef uint64_t readable(self) except? 0:
        return <uint64_t>-1     # all durable entries

    cpdef void set_hard_state(self, HardState state) except *:
        raise NotImplementedError

    cpdef void truncate(self, uint64_t first) except *:
        raise NotImplementedError

    cpdef void append(self, list entries) except *:
        raise NotImplementedError

    cpdef void compact(self, uint64_t index, uint64_t term) except *:
        raise NotImplementedError

    cpdef void reset(self, uint64_t index, uint64_t term) except *:
        raise NotImplementedError

    cpdef void remove(self) except *:
        raise NotImplementedError


cdef class StableLog(Storage):

    def __init__(self, Backing backing not None, ConfState conf_state not None,
                 uint64_t applied=0, uint64_t applied_term=0, *,
                 uint64_t recent_bytes_max=RECENT_BYTES_MAX, take_snapshot=None):
        self.backing = backing
        self.conf_state = conf_state
        self.recent_bytes_max = recent_bytes_max
        self.take_snapshot = take_snapshot
        self.recent = []
        self._recover(applied, applied_term)

    # Reads by the core.

    cpdef tuple initial_state(self):
        return self.hard_state, self.conf_state

    cpdef uint64_t first_index(self) except? 0:
        return self.compacted_index + 1

    cpdef uint64_t last_index(self) except? 0:
        return self.last

    cpdef uint64_t term(self, uint64_t index) except? 0:
        cdef uint64_t recent_first = self._recent_first()
        if index == self.last:
            return self.last_term
        if index == self.compacted_index:
            return self.compacted_term
        if index < self.compacted_index:
            raise Compacted()
        if index > self.last:
            raise EntryUnavailable()
        if index >= recent_first:
            return (<Entry>self.recent[index - recent_first]).term
        return (<Entry>self._read(index, index + 1, 0)[0]).term

    cpdef list entries(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        cdef uint64_t recent_first = self._recent_first()
        cdef uint64_t size = 0
        cdef uint64_t i
        cdef Entry entry
        cdef list found = []
        if low <= self.compacted_index:
            raise Compacted()
        if high > self.last + 1:
            raise EntryUnavailable()
        if low >= high:
            return found
        if low < recent_first:
            found = self._read(low, min(high, recent_first), bytes_max)
            low += <uint64_t>len(found)
            if low < min(high, recent_first):
                return found            # *bytes_max* is reached
            size = encoded_size(found)
        for i in range(low, high):
            entry = <Entry>self.recent[i - recent_first]
            size += entry_size(entry)
            if size > bytes_max and found:
                break
            found.append(entry)
        return found

    cpdef Snapshot snapshot(self):
        if self.take_snapshot is None:
            raise SnapshotTemporarilyUnavailable()
        return self.take_snapshot()

    # Writes by the core.

    cpdef bint write(self, Message message) except -1:
        cdef HardState kept
        cdef Snapshot snapshot = message.snapshot
        cdef list entries = message.entries
        cdef uint64_t staying           # the last entry that this write keeps
        if message.term or message.vote or message.commit:
            self.hard_state = hard_state_new(message.term, message.vote, message.commit)
        kept = self.hard_state
        if (snapshot is None and not entries
                and kept.term == self.stored.term and kept.vote == self.stored.vote):
            return False
        # Term and vote are written before the entries. The commit index must not cover entries of
        # the same write, because they may be missing after a crash.
        staying = self.queued_last
        if entries:
            staying = min(staying, (<Entry>entries[0]).index - 1)
        if kept.commit > staying:
            kept = hard_state_new(kept.term, kept.vote, staying)
        if kept != self.stored:
            self.backing.set_hard_state(kept)
            self.stored = kept
        if snapshot is not None:
            self.backing.reset(snapshot.index, snapshot.term)
            self.queued_last = snapshot.index
        if entries:
            self._queue(entries)
        return True

    cpdef void write_commit(self, uint64_t index) except *:
        index = min(index, self.queued_last)
        if index > self.stored.commit:
            self.stored = hard_state_new(self.stored.term, self.stored.vote, index)
            self.backing.set_hard_state(self.stored)

    def _queue(self, list entries):
        cdef uint64_t first = (<Entry>entries[0]).index
        if first > self.queued_last + 1:
            raise ValueError(f"gap before entry {first}: the log ends at {self.queued_last}")
        if first <= self.queued_last:
            self.backing.truncate(first)
        self.backing.append(entries)
        self.queued_last = newest_of(entries).index

    cpdef void written(self, Message message) except *:
        cdef Snapshot snapshot = message.snapshot
        if snapshot is not None:
            self._drop_oldest(len(self.recent))
            self.compacted_index = self.last = snapshot.index
            self.compacted_term = self.last_term = snapshot.term
        if message.entries:
            # Trim before adding, because the new entries are needed immediately.
            self.trim()
            self._add(message.entries)

    cpdef uint64_t compact(self, uint64_t index) except? 0:
        cdef uint64_t recent_first = self._recent_first()
        if index > self.last:
            raise EntryUnavailable()
        index = min(index, self.compacted_index + COMPACTION_ENTRIES_MAX)
        if index <= self.compacted_index:
            return self.compacted_index
        self.compacted_term = self.term(index)
        self.compacted_index = index
        self.backing.compact(index, self.compacted_term)
        if index >= recent_first:
            self._drop_oldest(<Py_ssize_t>(index - recent_first + 1))
        return index

    cpdef void trim(self) except *:
        cdef Py_ssize_t count = 0
        cdef uint64_t left = self.recent_bytes
        cdef uint64_t first = self._recent_first()
        cdef uint64_t readable
        if left <= self.recent_bytes_max:
            return
        readable = self.backing.readable()
        while left > self.recent_bytes_max and first + <uint64_t>count <= readable:
            left -= entry_size(<Entry>self.recent[count])
            count += 1
        self._drop_oldest(count)

    # Memory.

    @property
    def recent_index(self):
        return self._recent_first()

    cdef uint64_t _recent_first(self) noexcept:
        return self.last - <uint64_t>len(self.recent) + 1

    cdef int _drop_oldest(self, Py_ssize_t count) except -1:
        """Drop the oldest *count* entries from memory."""
        cdef Py_ssize_t i
        for i in range(count):
            self.recent_bytes -= entry_size(<Entry>self.recent[i])
        if count:
            del self.recent[:count]
        return 0

    cdef int _add(self, list entries) except -1:
        """Add entries to the cache, replacing cached entries from their first index on."""
        cdef uint64_t first = (<Entry>entries[0]).index
        cdef uint64_t recent_first = self._recent_first()
        cdef Entry newest = newest_of(entries)
        if not self.compacted_index < first <= self.last + 1:
            raise ValueError(
                f"entry {first} does not continue the log ({self.compacted_index} to {self.last})")
        if first <= recent_first:
            self.recent[:] = entries
            self.recent_bytes = encoded_size(entries)
        else:
            self.recent_bytes -= encoded_size(self.recent[first - recent_first:])
            self.recent[first - recent_first:] = entries
            self.recent_bytes += encoded_size(entries)
        self.last, self.last_term = newest.index, newest.term
        return 0

    cdef list _read(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        """Read from the backing, and check that no entry is missing."""
        cdef list found = self.backing.read(low, high, bytes_max)
        cdef uint64_t expected = low
        cdef Entry entry
        if not found:
            raise DamagedLog(f"has no entry {low}")
        for entry in found:
            if entry.index != expected:
                raise DamagedLog(f"has entry {entry.index} where entry {expected} should be")
            expected += 1
        return found

    # Recovery.

    cdef int _recover(self, uint64_t applied, uint64_t applied_term) except -1:
        """Load the state of the backing; read and check all entries that are not applied yet."""
        cdef uint64_t next_index, term
        cdef list found
        cdef Entry entry
        (self.stored, self.compacted_index, self.compacted_term, self.last) = self.backing.load()
        self.hard_state = self.stored
        self.queued_last = self.last
        self.last_term = self.compacted_term
        self._check_ends(applied, applied_term)
        next_index = max(applied, self.compacted_index) + 1
        term = applied_term if applied > self.compacted_index else self.compacted_term
        while next_index <= self.last:
            found = self._read(next_index, self.last + 1, RECOVERY_READ_BYTES)
            for entry in found:
                if entry.term < term:
                    raise DamagedLog(f"has entry {entry.index} of term {entry.term} after term {term}")
                term = entry.term
            next_index += <uint64_t>len(found)
        self.last_term = term
        if term > self.stored.term:
            raise DamagedLog(f"ends in term {term}, but the stored term is only {self.stored.term}")
        return 0

    cdef int _check_ends(self, uint64_t applied, uint64_t applied_term) except -1:
        """Check that the log covers the compacted, the applied and the committed index."""
        cdef uint64_t term
        if self.last < self.compacted_index:
            raise DamagedLog(f"ends at entry {self.last}, before the compacted "
                             f"index {self.compacted_index}")
        if self.last < applied:
            raise DamagedLog(f"ends at entry {self.last}, but {applied} entries are applied")
        if applied < self.compacted_index:
            raise DamagedLog(f"begins after entry {self.compacted_index}, "
                             f"but only {applied} entries are applied")
        if self.stored.commit > self.last:
            raise DamagedLog(f"ends at entry {self.last}, but {self.stored.commit} are committed")
        if self.compacted_index < self.last:
            self._term_at(self.compacted_index + 1)
        if applied == 0:
            return 0
        if applied == self.compacted_index:
            term = self.compacted_term
        else:
            term = self._term_at(applied)
        if term != 0 and term != applied_term:
            raise DamagedLog(f"has entry {applied} of term {term}, "
                             f"but the applied entry has term {applied_term}")
        return 0

    cdef uint64_t _term_at(self, uint64_t index) except? 0:
        """Return the term of an entry that must exist, or 0 if the entry is damaged.

        Damage to an applied entry is harmless, and recovery reads all other entries anyway.
        """
        try:
            return (<Entry>self._read(index, index + 1, 0)[0]).term
        except DamagedEntry:
            return 0


cdef inline Entry newest_of(list entries):
    return <Entry>entries[len(entries) - 1]


cpdef uint64_t encoded_size(list entries) except? 0:
    """Return the sum of the entries' encoded sizes, in bytes."""
    cdef uint64_t size = 0
    cdef Entry entry
    for entry in entries:
        size += entry_size(entry)
    return size
