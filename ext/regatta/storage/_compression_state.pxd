"""Switches the compression of a table id, and stores how far its existing records are converted.

The record ``y`` + table id in ``meta`` exists while a conversion is unfinished. It has a checksum and the
first user key that is left. Functions return 0, ENOMEM or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._table_sizes cimport Table

cdef struct PlainWrites:        # values that were written to a large table without a dictionary
    uint64_t table
    uint64_t byte_count

# Note a write of *size* bytes in the environment's PlainWrites, if the table is large.
cdef int note_plain_write(MDB_txn *txn, const Table *table, size_t size) noexcept nogil
# Change how new records are stored, and begin to convert the others. *dictionary* is used unless the table has one.
cdef int compression_switch(MDB_txn *txn, Table *table, bint is_on, Slice dictionary) noexcept nogil
# Delete the dictionary and the conversion of a table id that has no records left.
cdef int compression_drop(MDB_txn *txn, uint64_t table) noexcept nogil
# Load the position of a conversion, which is borrowed from *txn*. MDB_NOTFOUND if there is none.
cdef int conversion_load(MDB_txn *txn, uint64_t table, Slice *position) noexcept nogil
cdef int conversion_store(MDB_txn *txn, uint64_t table, Slice position) noexcept nogil
cdef int conversion_remove(MDB_txn *txn, uint64_t table) noexcept nogil
