"""Reads what a watch event shows beyond its log entry: revisions, expiry times and previous values.

Functions return 0, an LMDB code, a code for a damaged record, or HISTORY_GONE.
"""
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._put_notes cimport PutNote, PutNoteReader
from regatta.storage._record cimport STORED_KEY_MAX, Record

cdef enum:
    HISTORY_GONE = -24          # distinct from LMDB's codes: the history lacks the revision

cdef struct Details:            # for the entries of one table in one read snapshot
    MDB_txn *txn
    MDB_dbi data
    MDB_dbi meta
    MDB_dbi history
    PutNoteReader notes
    bint has_group              # *group* is loaded, and not just its id
    Group group

cdef struct Previous:           # a key as it was before a revision
    bint exists
    MDB_val key
    Record record
    uint8_t[STORED_KEY_MAX] scratch

cdef struct DeletedKeys:        # iterates over the keys that a range delete has removed
    MDB_cursor *cursor
    bint is_emptied             # it reads the former table, and not undo records
    uint64_t table
    uint64_t revision
    Slice start                 # NULL data after the first key
    Slice range_end

# Start at the log entry *first*; always call details_end afterwards.
cdef int details_begin(Details *details, Environment environment, MDB_txn *txn, uint64_t group,
                       uint64_t first) noexcept
cdef void details_end(Details *details) noexcept nogil
# Load the note of the next put. Call it for every put, in order. Unless the put *is_wanted*, the
# note may be left unset.
cdef int details_of_put(Details *details, const Pair *pair, uint64_t revision, bint is_wanted,
                        PutNote *note) noexcept nogil
# Return the oldest revision that the table's history has; 0 if it cannot be read.
cdef uint64_t oldest_revision(Details *details) noexcept nogil
# The value is valid until the thread opens another record.
cdef int previous_load(Details *details, Slice key, uint64_t revision, Previous *previous) noexcept nogil
# Begin at *key*, in a range that *revision* has deleted. Always call deleted_keys_end afterwards.
cdef int deleted_keys_begin(DeletedKeys *keys, Details *details, uint64_t revision, Slice key,
                            Slice range_end) noexcept nogil
# MDB_NOTFOUND at the end. *key* is borrowed from the snapshot.
cdef int deleted_keys_next(DeletedKeys *keys, Slice *key) noexcept nogil
cdef void deleted_keys_end(DeletedKeys *keys) noexcept nogil
