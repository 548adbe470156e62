"""Compresses the values of records, and restores them.

Compression is local to a node. Code that needs a stored value gets it from `record_open`, and sizes
that replicas must agree on come from `plain_size`.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.storage._lmdb_h cimport MDB_txn, MDB_val
from regatta.storage._record cimport COMPRESSED_OVERHEAD, Record, number_read, record_verify
from regatta.storage._table_sizes cimport Table

cdef enum:
    RECORD_DAMAGED = -2         # distinct from LMDB's codes
    COMPRESSION_EFFORT = 8      # compressing a byte takes about as long as storing this many

# A thread has these buffers for decompressed values. A value is valid until its buffer is used again.
cdef enum ValueBuffer:
    FIRST_VALUE
    SECOND_VALUE

# Decompress the value of a verified record of that table id; the record is then like an uncompressed one.
# Returns 0, RECORD_DAMAGED, DICTIONARY_DAMAGED, ENOMEM or an LMDB code.
cdef int record_decompress(MDB_txn *txn, uint64_t table, Record *record, ValueBuffer buffer) noexcept nogil

# The same for a record that may be uncompressed.
cdef inline int record_restore(MDB_txn *txn, const MDB_val *key, Record *record, ValueBuffer buffer) noexcept nogil:
    if record.frame.data == NULL:
        return 0
    return record_decompress(txn, number_read(<const uint8_t *>key.mv_data), record, buffer)

# Verify and parse a stored record, with its value in FIRST_VALUE if it is compressed.
cdef inline int record_open(MDB_txn *txn, const MDB_val *key, const MDB_val *value, Record *record) noexcept nogil:
    return RECORD_DAMAGED if record_verify(key, value, record) < 0 else record_restore(txn, key, record, FIRST_VALUE)

# Return the size up to which a frame is stored. A value must shrink by an eighth to be worth the time of its reads.
cdef inline size_t frame_size_max(size_t value_size) noexcept nogil:
    return value_size - value_size // 8 - COMPRESSED_OVERHEAD

# Set the frame of a record that is about to be stored in *table*, if it should have one. The frame is valid until
# the next call. Returns 0, ENOMEM or an LMDB code.
cdef int record_compress(MDB_txn *txn, Table *table, Record *record) noexcept nogil
# Append a stored record to *out* as *table* would store it under *new_key*. A damaged record stays damaged.
# Returns 0, ENOMEM or an LMDB code.
cdef int record_convert(MDB_txn *txn, Table *table, const MDB_val *key, const MDB_val *value,
                        const MDB_val *new_key, Buffer *out) noexcept nogil
