"""Begins, ends, compacts and trims the eras of tables, within the data thread's transactions.

Functions return 0 or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._table_sizes cimport Table
from regatta.storage._tables cimport Tables

cdef struct Trim:               # which of the oldest history of a name to delete
    uint64_t before_ms          # all that is older than this time
    uint64_t held               # unless it is needed to read this revision
    uint64_t free_bytes         # and this many bytes, even if they are newer or held
    uint64_t first              # eras that end before this revision stay, and become detached
    uint64_t protected          # this revision stays readable, whatever *free_bytes* is
    size_t records_left         # the remaining work

# Make the recorder write to the history of *group*, which may be the catalogue.
cdef int history_select(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil
# If the entry has changed keys without undo records, drop the table's ended eras, so that all
# revisions from the oldest on are known.
cdef int history_close_gap(Tables *tables, MDB_txn *txn, const Group *group) noexcept nogil
# Begin the history of a group's table at *revision*.
cdef int era_begin(Tables *tables, MDB_txn *txn, Group *group, uint64_t revision,
                   uint64_t time_ms) noexcept nogil
# Return the table's last *revision* if its revisions have jumped since its last change, or else 0.
cdef uint64_t jump_end(const Group *group, uint64_t revision) noexcept nogil
# Keep the group's former table *old* as history up to the revision *last*, or schedule it for
# deletion. The revision *end* has ended it, for the *cause* END_*. *jumped_to* is from jump_end.
cdef int era_end(Tables *tables, MDB_txn *txn, const Group *group, const Table *old, int cause,
                 uint64_t last, uint64_t end, uint64_t jumped_to) noexcept nogil
# Make the revisions of a name below *revision* unreadable. *group* is NULL for a deleted table.
cdef int history_compact(Tables *tables, MDB_txn *txn, Slice name, Group *group,
                         uint64_t revision) noexcept nogil
cdef int history_trim(Tables *tables, MDB_txn *txn, Slice name, Trim *trim) noexcept nogil
# Delete the history of a table id that is no longer used, as pairs_discard does its keys.
cdef int history_discard(Tables *tables, MDB_txn *txn, uint64_t table, size_t *pairs_left,
                         size_t *bytes_left) noexcept nogil
# Give up the history of all tables without reading its pages, which stay unused.
cdef int history_abandon(Tables *tables, MDB_txn *txn) noexcept nogil
