"""The Raft core's view of its log, which is ahead of what storage has.

    first_index()           offset              offset_in_progress       last_index()
    |-- read from storage --|-- being written --|-- not handed out yet --|
                            |----------------- unstable -----------------|

The core changes this log at once, and learns later that a write is durable. `accept` hands entries
out, and `stored_to` moves *offset* past those that storage has acknowledged. *applying* and
*applied* do the same for the committed entries and the state machine.

Invariants:

- applied <= applying <= committed <= last_index(), and none of the first three ever decreases.
- unstable[i].index == offset + i. From *offset* on, storage may still have entries that a new
  leader has replaced, so it is never read there.
- A committed entry is never replaced by another entry. Later ones may be, which can move *offset*
  and *offset_in_progress* back, so that the new entries are handed out too.
- An acknowledgement counts only if both its index and its term match, since the entry may have
  been replaced during the write.
- *committed* may be at or above *offset*, because a quorum need not include this node. With
  *only_stable*, such entries are not handed out to be applied: after a crash, the applied state
  would be ahead of the log.
- While there is a *snapshot*, no entry is read from storage or handed out to be applied. It
  replaces both the stored log and the applied state.

The log has no lock and does no I/O of its own. Only the thread that runs its core may use it.
"""
cimport cython
from libc.stdint cimport uint64_t

from regatta.raft._message cimport ENTRY_NORMAL, Entry, Snapshot, entry_size
from regatta.raft._storage cimport Storage

from logging import INFO

from regatta.raft._storage import Compacted, EntryUnavailable

cdef enum:
    SCAN_BYTES_MAX = 1 << 20    # batch size when scanning for membership changes


@cython.final
cdef class Log:

    def __cinit__(self, Storage storage not None, uint64_t applying_bytes_max, logger):
        self.storage = storage
        self.logger = logger
        self.unstable = []
        self.offset = self.offset_in_progress = storage.last_index() + 1
        self.applying_bytes_max = applying_bytes_max
        # Compacted entries were applied.
        self.committed = self.applying = self.applied = storage.first_index() - 1

    # --- State -----------------------------------------------------------------------------------

    cdef uint64_t first_index(self) except? 0:
        if self.snapshot is not None:
            return self.snapshot.index + 1
        return self.storage.first_index()

    cdef uint64_t last_term(self) except? 0:
        return self.term_or_zero(self.last_index())

    cdef bint find_term(self, uint64_t index, uint64_t *term) except -1:
        term[0] = 0
        if index > self.last_index():
            return False
        if index >= self.offset:
            term[0] = (<Entry>self.unstable[<Py_ssize_t>(index - self.offset)]).term
            return True
        if self.snapshot is not None:
            # Stored entries are about to be replaced.
            if index != self.snapshot.index:
                return False
            term[0] = self.snapshot.term
            return True
        try:
            term[0] = self.storage.term(index)
        except (Compacted, EntryUnavailable):
            return False
        return True

    cdef uint64_t term_or_zero(self, uint64_t index) except? 0:
        cdef uint64_t term = 0
        self.find_term(index, &term)
        return term

    cdef bint has(self, uint64_t index, uint64_t term) except -1:
        cdef uint64_t own = 0
        return self.find_term(index, &own) and own == term

    cdef bint is_up_to_date(self, uint64_t last_index, uint64_t last_term) except -1:
        cdef uint64_t own = self.last_term()
        return last_term > own or (last_term == own and last_index >= self.last_index())

    cdef uint64_t last_within_term(self, uint64_t index, uint64_t term,
                                   uint64_t *found) except? 0:
        while index > 0:
            if not self.find_term(index, found) or found[0] <= term:
                return index
            index -= 1
        found[0] = 0
        return 0

    cdef list entries(self, uint64_t low, uint64_t high, uint64_t bytes_max, uint64_t *size_bytes):
        cdef list found
        cdef Py_ssize_t start, stop, fitting
        size_bytes[0] = 0
        if low >= high:
            return []
        if low >= self.offset:
            found = []
        elif self.snapshot is not None:
            raise Compacted
        else:
            found = self.storage.entries(low, min(high, self.offset), bytes_max)
            size_bytes[0] = entries_size(found)
            if high <= self.offset or <uint64_t>len(found) < self.offset - low:
                return found
            low = self.offset
        start = <Py_ssize_t>(low - self.offset)
        stop = <Py_ssize_t>(high - self.offset)
        fitting = fitting_stop(self.unstable, start, stop, bytes_max, len(found) == 0, size_bytes)
        return found + self.unstable[start:fitting] if found else self.unstable[start:fitting]

    cdef Snapshot newest_snapshot(self):
        return self.storage.snapshot() if self.snapshot is None else self.snapshot

    cdef bint has_conf_change_to_apply(self) except -1:
        cdef uint64_t low = self.applied + 1, size_bytes = 0
        cdef list found
        cdef Entry entry
        # A snapshot that is yet to be stored covers all entries up to its index.
        if self.snapshot is not None:
            low = max(low, self.snapshot.index + 1)
        while low <= self.committed:
            found = self.entries(low, self.committed + 1, SCAN_BYTES_MAX, &size_bytes)
            for entry in found:
                if entry.kind != ENTRY_NORMAL:
                    return True
            low += <uint64_t>len(found)
        return False

    # --- Changes ---------------------------------------------------------------------------------

    cdef int append(self, list entries) except -1:
        cdef uint64_t first
        if not entries:
            return 0
        first = (<Entry>entries[0]).index
        if first <= self.committed:
            raise AssertionError(f"entry {first} would replace a committed entry")
        if first > self.last_index() + 1:
            raise AssertionError(f"entry {first} leaves a gap after {self.last_index()}")
        if first == self.last_index() + 1:
            self.unstable.extend(entries)
        elif first <= self.offset:
            if self.logger is not None:
                self.logger(INFO, f"replace the unstable entries from index {first}")
            self.unstable = entries[:]
            self.offset = self.offset_in_progress = first
        else:
            if self.logger is not None:
                self.logger(INFO, f"truncate the unstable entries before index {first}")
            self.unstable = self.unstable[:<Py_ssize_t>(first - self.offset)] + entries
            # Replacements for entries that were already handed out must be handed out too.
            self.offset_in_progress = min(self.offset_in_progress, first)
        return 0

    cdef bint append_after(self, uint64_t index, uint64_t term, list entries) except -1:
        cdef Py_ssize_t known
        if not self.has(index, term):
            return False
        known = count_of_known(self, entries)
        if known < len(entries):
            self.append(entries[known:] if known else entries)
        return True

    cdef int commit_to(self, uint64_t index) except -1:
        # The commit index never moves back.
        if index <= self.committed:
            return 0
        if index > self.last_index():
            raise AssertionError(f"commit {index} is beyond the last entry {self.last_index()}")
        self.committed = index
        return 0

    cdef int restore(self, Snapshot snapshot) except -1:
        if self.logger is not None:
            self.logger(INFO, f"log {self} starts to restore snapshot "
                              f"[index: {snapshot.index}, term: {snapshot.term}]")
        self.committed = snapshot.index
        self.unstable = []
        self.offset = self.offset_in_progress = snapshot.index + 1
        self.snapshot = snapshot
        self.snapshot_in_progress = False
        return 0

    # --- Handing out -----------------------------------------------------------------------------

    cdef list entries_to_store(self):
        cdef Py_ssize_t handed_count = <Py_ssize_t>(self.offset_in_progress - self.offset)
        return self.unstable[handed_count:]

    cdef bint has_entries_to_apply(self, bint only_stable) noexcept:
        if self.applying_paused or self.snapshot is not None:
            return False
        return self.applying < appliable(self, only_stable)

    cdef list entries_to_apply(self, bint only_stable):
        cdef uint64_t size_bytes = 0
        if not self.has_entries_to_apply(only_stable):
            return []
        return self.entries(self.applying + 1, appliable(self, only_stable) + 1,
                            self.applying_bytes_max - self.applying_bytes, &size_bytes)

    cdef int accept(self, list entries_to_apply, bint only_stable) except -1:
        self.offset_in_progress = self.last_index() + 1
        self.snapshot_in_progress = self.snapshot is not None
        if entries_to_apply:
            self.applying += <uint64_t>len(entries_to_apply)
            self.applying_bytes += entries_size(entries_to_apply)
            self.applying_paused = (self.applying_bytes >= self.applying_bytes_max
                                    or self.applying < appliable(self, only_stable))
        return 0

    # --- Acknowledgements ------------------------------------------------------------------------

    cdef int stored_to(self, uint64_t index, uint64_t term) except -1:
        cdef uint64_t own
        if index < self.offset or index > self.last_index():
            if self.logger is not None:
                explain_unknown(self, index)
            return 0
        own = (<Entry>self.unstable[<Py_ssize_t>(index - self.offset)]).term
        if own != term:
            # The entry was replaced while storage wrote it; the new one is yet to be acknowledged.
            if self.logger is not None:
                self.logger(INFO, f"entry at (index,term)=({index},{term}) mismatched with entry "
                                  f"at ({index},{own}) in unstable log; ignoring")
            return 0
        del self.unstable[:<Py_ssize_t>(index + 1 - self.offset)]
        self.offset = index + 1
        self.offset_in_progress = max(self.offset_in_progress, self.offset)
        return 0

    cdef int stored_snapshot(self, uint64_t index) except -1:
        if self.snapshot is not None and self.snapshot.index == index:
            self.snapshot = None
            self.snapshot_in_progress = False
        return 0

    cdef int applied_to(self, uint64_t index, uint64_t size_bytes) except -1:
        if index > self.committed or index < self.applied:
            raise AssertionError(
                f"applied {index} is out of range [{self.applied}, {self.committed}]")
        self.applied = index
        self.applying = max(self.applying, index)
        self.applying_bytes -= min(self.applying_bytes, size_bytes)
        self.applying_paused = self.applying_bytes >= self.applying_bytes_max
        return 0

    def __str__(self):
        return (f"[committed={self.committed}, applied={self.applied}, applying={self.applying}, "
                f"unstable.offset={self.offset}, unstable.offsetInProgress={self.offset_in_progress}, "
                f"len(unstable.Entries)={len(self.unstable)}]")


cdef uint64_t entries_size(list entries) noexcept:
    cdef uint64_t size_bytes = 0
    cdef Py_ssize_t i
    for i in range(len(entries)):
        size_bytes += entry_size(<Entry>entries[i])
    return size_bytes


cdef inline uint64_t appliable(Log log, bint only_stable) noexcept:
    # Other nodes may commit an entry that this one has not stored yet.
    return min(log.committed, log.offset - 1) if only_stable else log.committed


cdef Py_ssize_t count_of_known(Log log, list entries) except -1:
    # Return how many leading *entries* are already in the log.
    cdef Py_ssize_t i
    cdef uint64_t own = 0
    cdef Entry entry
    for i in range(len(entries)):
        entry = <Entry>entries[i]
        if entry.index > log.last_index():
            return i
        if not log.find_term(entry.index, &own) or own != entry.term:
            if log.logger is not None:
                log.logger(INFO, f"found conflict at index {entry.index} [existing term: {own}, "
                                 f"conflicting term: {entry.term}]")
            return i
    return len(entries)


cdef int explain_unknown(Log log, uint64_t index) except -1:
    if log.snapshot is not None and index == log.snapshot.index:
        log.logger(INFO, f"entry at index {index} matched unstable snapshot; ignoring")
    else:
        log.logger(INFO, f"entry at index {index} missing from unstable log; ignoring")
    return 0


# Return the end of the longest prefix of entries[start:stop] that keeps *size_bytes*, which is
# updated, within *bytes_max*. With *even_if_large*, the first entry always fits.
cdef Py_ssize_t fitting_stop(list entries, Py_ssize_t start, Py_ssize_t stop, uint64_t bytes_max,
                             bint even_if_large, uint64_t *size_bytes) noexcept:
    cdef Py_ssize_t i
    cdef uint64_t size
    for i in range(start, stop):
        size = size_bytes[0] + entry_size(<Entry>entries[i])
        if size > bytes_max and not (even_if_large and i == start):
            return i
        size_bytes[0] = size
    return stop
