"""Leases: records with a TTL, whose end deletes the keys that are attached to them.

A lease's record is a key of its table with a reserved prefix (`regatta.storage.leases`). Functions
return 0 or an LMDB code.
"""
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._reader cimport Slice
from regatta.storage._deletions cimport Deletions
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn
from regatta.storage._record cimport (
    LEASE_KEY_SIZE, LEASE_PREFIX_SIZE, Record, is_lease_key, lease_prefix, number_read, number_write,
)
from regatta.storage._recorder cimport Recorder
from regatta.storage._table_sizes cimport Table


# Return the id of the lease whose record has that user key, or 0 for any other key.
cdef inline uint64_t lease_of(Slice key) noexcept nogil:
    return number_read(key.data + LEASE_PREFIX_SIZE) if key.size == LEASE_KEY_SIZE and is_lease_key(key) else 0


# Write the user key of a lease's record to *scratch*, which has LEASE_KEY_SIZE bytes.
cdef inline Slice lease_key(uint8_t *scratch, uint64_t lease) noexcept nogil:
    memcpy(scratch, lease_prefix(), LEASE_PREFIX_SIZE)
    number_write(scratch + LEASE_PREFIX_SIZE, lease)
    return Slice(scratch, LEASE_KEY_SIZE)


# Returns MDB_NOTFOUND unless the lease exists.
cdef int lease_find(MDB_txn *txn, MDB_dbi data, uint64_t table, uint64_t lease) noexcept nogil
# The same, and load its record, without decompressing it.
cdef int lease_load(MDB_txn *txn, MDB_dbi data, uint64_t table, uint64_t lease, Record *record) noexcept nogil
# Delete the keys of a lease, and add their number to *count*. Unless *deletions* is NULL, each is
# passed to deletions_take.
cdef int lease_release(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t lease,
                       Deletions *deletions, uint64_t *count) noexcept nogil
