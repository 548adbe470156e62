"""The counters of a table id, and their stored form."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._varint cimport varint_size
from regatta.storage._lmdb_h cimport MDB_val
from regatta.storage._record cimport TABLE_ID_SIZE, Record, plain_size, record_parse

cdef enum:
    COMPRESSION_NONE = 0        # the table id has no dictionary
    COMPRESSION_ON = 1
    COMPRESSION_OFF = 2         # it has a dictionary, but new records are not compressed

cdef struct Table:              # stored in the same transaction as the records
    uint64_t id                 # prefix of the table's keys; never reused
    uint64_t key_count
    uint64_t byte_count         # total size of keys and uncompressed records; the same on all replicas
    uint64_t logical_bytes      # total logical_size of the records
    uint64_t stored_bytes       # total size of keys and records on this node
    uint32_t compression        # COMPRESSION_*
    # logical_bytes is not exact, nor is byte_count if the table has a dictionary; see `storage._logical_sizes`.
    bint is_estimate

cdef struct StoredTable:        # the part of a Table that all formats store; little-endian
    uint64_t id
    uint64_t key_count
    uint64_t byte_count

cdef struct StoredSizes:        # the rest. A table without a dictionary has at most the first field
    uint64_t logical_bytes
    uint64_t stored_bytes       # since format 23, like the next fields
    uint32_t compression
    uint32_t is_estimate

cdef enum:
    LOGICAL_OVERHEAD = 16       # a table id, a checksum and two revisions below 128
    LOGICAL_FIELD_SIZE = 8
    STORED_SIZES_MAX = 24

# Return what a user key and its value count against a byte quota: the size of their smallest
# uncompressed record. Log entries depend on it, so it must not follow changes of the record format.
cdef inline uint64_t logical_size(size_t key_size, size_t value_size) noexcept nogil:
    return LOGICAL_OVERHEAD + key_size + (1 + varint_size(value_size) + value_size if value_size else 0)

cdef inline Table empty_table(uint64_t id) noexcept nogil:
    return Table(id, 0, 0, 0, 0, COMPRESSION_NONE, False)

# Add a stored record to a table's counters. *record* is the parsed *value*, or NULL if that is damaged.
cdef inline void count_record(Table *table, const MDB_val *key, const MDB_val *value,
                              const Record *record) noexcept nogil:
    table.key_count += 1
    table.byte_count += key.mv_size + plain_size(value)
    table.stored_bytes += key.mv_size + value.mv_size
    if record != NULL:
        table.logical_bytes += logical_size(key.mv_size - TABLE_ID_SIZE, record.value.size)
    else:
        table.logical_bytes += key.mv_size + value.mv_size
        table.is_estimate = True

# Do the same for a record that is not parsed yet.
cdef inline void count_added(Table *table, const MDB_val *key, const MDB_val *value) noexcept nogil:
    cdef Record record
    count_record(table, key, value, &record if record_parse(value, &record) == 0 else NULL)

cdef inline void count_removed(Table *table, const Table *removed) noexcept nogil:
    table.key_count -= removed.key_count
    table.byte_count -= min(table.byte_count, removed.byte_count)
    table.stored_bytes -= min(table.stored_bytes, removed.stored_bytes)
    table.logical_bytes -= min(table.logical_bytes, removed.logical_bytes)
    table.is_estimate |= removed.is_estimate

# Return whether byte_count may be wrong: the uncompressed size of a malformed record is unknown.
cdef inline bint has_estimated_bytes(const Table *table) noexcept nogil:
    return table.is_estimate and table.compression != COMPRESSION_NONE

cdef inline StoredTable table_head(const Table *table) noexcept nogil:
    return StoredTable(table.id, table.key_count, table.byte_count)

# Write as much of a table's StoredSizes to *field* as it needs. Returns the bytes written.
cdef inline size_t sizes_write(const Table *table, uint8_t *field) noexcept nogil:
    cdef StoredSizes sizes = StoredSizes(table.logical_bytes, table.stored_bytes, table.compression, table.is_estimate)
    cdef size_t size = STORED_SIZES_MAX
    if table.compression == COMPRESSION_NONE:
        size = 0 if table.is_estimate or table.key_count == 0 else LOGICAL_FIELD_SIZE
    memcpy(field, &sizes, size)
    return size

cdef inline bint is_sizes_length(size_t size) noexcept nogil:
    return size in (0, LOGICAL_FIELD_SIZE, STORED_SIZES_MAX)

# Return the table in a record. *field* has *size* bytes from sizes_write.
cdef inline Table table_read(StoredTable head, const uint8_t *field, size_t size) noexcept nogil:
    cdef StoredSizes sizes = StoredSizes(head.byte_count, head.byte_count, COMPRESSION_NONE,
                                         size == 0 and head.key_count != 0)
    memcpy(&sizes, field, size)
    return Table(head.id, head.key_count, head.byte_count, sizes.logical_bytes, sizes.stored_bytes,
                 sizes.compression, sizes.is_estimate != 0)
