"""A replica's log: stable entries, unstable entries, and the commit index."""
cimport cython
from libc.stdint cimport uint64_t

from regatta.raft._message cimport Snapshot
from regatta.raft._storage cimport Storage

cdef enum:
    UNLIMITED = 0xFFFFFFFFFFFFFFFF


@cython.final
cdef class Log:
    cdef Storage storage
    cdef object logger          # called with (level, text), or None

    # Invariant: applied <= applying <= committed <= last_index().
    cdef uint64_t committed
    cdef uint64_t applying      # the last entry handed out to be applied
    cdef uint64_t applied

    # Entries that storage has not acknowledged, starting at index *offset*. They may supersede
    # stored entries. Invariant: offset <= offset_in_progress <= offset + len(unstable).
    cdef list unstable
    cdef uint64_t offset
    cdef uint64_t offset_in_progress    # entries below this index were handed to storage
    # A snapshot that replaces everything before *offset*, until storage has it; or None.
    cdef Snapshot snapshot
    cdef bint snapshot_in_progress

    # Flow control for entries being applied: the byte limit, the current bytes, and whether handing
    # out is paused until some entries finish.
    cdef uint64_t applying_bytes_max
    cdef uint64_t applying_bytes
    cdef bint applying_paused

    cdef inline uint64_t last_index(self) noexcept:
        return self.offset + <uint64_t>len(self.unstable) - 1
    cdef uint64_t first_index(self) except? 0
    cdef uint64_t last_term(self) except? 0

    # Return whether the entry's term is known, that is, the entry is neither compacted nor beyond
    # the end. Write the term to *term*, or 0 if it is unknown.
    cdef bint find_term(self, uint64_t index, uint64_t *term) except -1
    # Return the entry's term, or 0 if it is unknown.
    cdef uint64_t term_or_zero(self, uint64_t index) except? 0
    cdef bint has(self, uint64_t index, uint64_t term) except -1
    # Whether a log that ends with this entry is at least as up-to-date as this one.
    cdef bint is_up_to_date(self, uint64_t last_index, uint64_t last_term) except -1
    # Return the largest index up to *index* whose term is unknown or at most *term*. Write that
    # entry's term to *found*, or 0 if it is unknown.
    cdef uint64_t last_within_term(self, uint64_t index, uint64_t term,
                                   uint64_t *found) except? 0

    # Return as many entries in [low, high) as fit into *bytes_max*, but at least one. Write their
    # size to *size_bytes*. Raises Compacted or EntryUnavailable.
    cdef list entries(self, uint64_t low, uint64_t high, uint64_t bytes_max, uint64_t *size_bytes)
    # Raises SnapshotTemporarilyUnavailable.
    cdef Snapshot newest_snapshot(self)
    cdef bint has_conf_change_to_apply(self) except -1

    # Write *entries* at their indexes, replacing all existing entries from the first index on.
    cdef int append(self, list entries) except -1
    # Append a leader's *entries*, which follow (index, term), and remove conflicting entries.
    # Return False if this log has no entry (index, term).
    cdef bint append_after(self, uint64_t index, uint64_t term, list entries) except -1
    cdef int commit_to(self, uint64_t index) except -1
    # Replace the whole log with *snapshot*, whose index is above committed.
    cdef int restore(self, Snapshot snapshot) except -1

    # The entries for ready(). `accept` marks them as handed out.
    cdef list entries_to_store(self)
    cdef bint has_entries_to_apply(self, bint only_stable) noexcept
    cdef list entries_to_apply(self, bint only_stable)
    cdef int accept(self, list entries_to_apply, bint only_stable) except -1

    # Acknowledgements.
    cdef int stored_to(self, uint64_t index, uint64_t term) except -1
    cdef int stored_snapshot(self, uint64_t index) except -1
    cdef int applied_to(self, uint64_t index, uint64_t size_bytes) except -1

# The encoded size of all *entries*.
cdef uint64_t entries_size(list entries) noexcept
