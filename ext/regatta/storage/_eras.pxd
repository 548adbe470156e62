"""The former contents of emptied, replaced and deleted tables, which stay readable as history.

The record ``e`` + name size (1 byte) + table name + last revision in ``meta`` describes an era that
has ended. Its keys and undo records stay under its table id. Eras belong to a name, so the history
continues if a deleted table is created again. Functions return 0, an LMDB code or
CATALOGUE_DAMAGED.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._table_sizes cimport StoredTable
from regatta.storage._undo cimport AUTHOR_SIZE_MAX, Era

cdef enum:                      # why an era has ended; as in regatta.v1.HistoryChange.Kind
    END_UNRECORDED = 0          # the table's history starts over
    END_EMPTIED = 3
    END_RESTORED = 4
    END_ROLLED_BACK = 5
    END_DELETED = 6
    END_COPIED = 7
    END_REPLACED = 9

cdef enum:
    ENDED_ERA_COST = 16 << 10   # bytes charged for each, which limits their number

cdef struct EndedQuotas:
    uint64_t byte_count
    uint64_t key_count

cdef struct EndedEra:           # stored without the unused part of the author, little-endian
    uint32_t checksum
    uint8_t cause               # END_*
    uint8_t author_size
    uint8_t is_detached         # later history was trimmed first: only its own states can be read
    uint8_t unused
    StoredTable table           # with the stored size as its byte count
    Era era
    uint64_t last               # the last revision that can be read
    uint64_t end                # the revision that ended it; above last + 1 if some are unknown
    uint64_t end_ms
    uint64_t retention_ms       # the table's option at that time
    uint8_t[AUTHOR_SIZE_MAX] author
    EndedQuotas quotas          # at that time; omitted if the rest is zeroes, and before format 16
    uint64_t jumped_to          # see jump_end; omitted if it is 0, and before format 27


cdef inline uint64_t ended_cost(const EndedEra *ended) noexcept nogil:
    return ENDED_ERA_COST + ended.table.byte_count + ended.era.byte_count


cdef int ended_store(MDB_txn *txn, MDB_dbi meta, Slice name, EndedEra *ended) noexcept nogil
# Delete an era's record, and schedule its keys and undo records for deletion.
cdef int ended_drop(MDB_txn *txn, MDB_dbi meta, Slice name, const EndedEra *ended) noexcept nogil
# Drop the eras whose last revision is at least *low* and below *high*.
cdef int ended_drop_between(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t low,
                            uint64_t high) noexcept nogil
# Load the first era whose last revision is at least *revision*, or else MDB_NOTFOUND.
cdef int ended_from(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t revision,
                    EndedEra *ended) noexcept nogil
# Like ended_from, with a cursor on ``meta``.
cdef int ended_seek(MDB_cursor *cursor, Slice name, uint64_t revision, EndedEra *ended) noexcept nogil
# Load the last era whose last revision is below *revision*.
cdef int ended_seek_before(MDB_cursor *cursor, Slice name, uint64_t revision,
                           EndedEra *ended) noexcept nogil
# Load the next era of the same name, or with *backwards* the previous one.
cdef int ended_step(MDB_cursor *cursor, Slice name, bint backwards, EndedEra *ended) noexcept nogil
# Move to the first era of the next name that has one; start with an empty *name*. The name is
# borrowed from the cursor's page.
cdef int ended_next_name(MDB_cursor *cursor, Slice *name) noexcept nogil
