"""Gives the keys of a staged table the revisions and versions that writes to the table would give them.

A key that equals the table's gets the table's record. Any other key continues that record, or is new.
So a swap leaves the same keys as a write of the differences. Functions return 0 or an LMDB code.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn
from regatta.storage._pairs cimport Step
from regatta.storage._record cimport Record
from regatta.storage._table_sizes cimport Table

cdef struct Rebase:
    MDB_txn *txn
    MDB_dbi data
    const Group *group
    Table *staged
    uint64_t revision           # of the keys that differ
    bint keeps_new_keys         # a key with a TTL or a lease that was staged as a new one stays new
    MDB_cursor *source          # for the table
    bint is_at_key              # the last key was found in the table
    MDB_cursor *target          # for the staged table
    bint has_stored
    bint appends                # the keys so far were stored at the end of the database

# Call rebase_close afterwards, also after an error.
cdef int rebase_open(Rebase *rebase, MDB_txn *txn, MDB_dbi data, const Group *group, Table *staged,
                     uint64_t revision) noexcept nogil
cdef void rebase_close(Rebase *rebase) noexcept nogil
# Stage a put. It creates a new key if it has a create revision other than that of the table's key.
cdef int rebase_put(Rebase *rebase, const Pair *pair) noexcept nogil
# Stage a key with the revisions and the version in *pair*, whatever the table has.
cdef int rebase_load(Rebase *rebase, const Pair *pair) noexcept nogil
cdef int rebase_delete(Rebase *rebase, Slice key) noexcept nogil
# Load a staged record, without decompressing it. Returns MDB_NOTFOUND if it is missing or damaged.
cdef int rebase_find(Rebase *rebase, Slice key, Record *record) noexcept nogil
# Stage a key or the keys of a range again, because the table's have changed. *step* limits their number.
cdef int rebase_range(Rebase *rebase, Slice key, Slice range_end, Step *step) noexcept nogil
