"""The state of a restore, until the staged table replaces the existing one.

The record ``r`` + group id in ``meta`` holds the progress. The restored keys are stored under a
table id that is not in the catalogue. All parts are entries of the group's log, so that every
replica has them. Functions return 0 or an LMDB code.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._table_sizes cimport Table

cdef enum:
    RESTORE_ID_SIZE = 16
    RESTORING_HEAD_SIZE = 32    # of the fields of Restoring before its table
    SLOT_MAX = 4                # slot 0 has the restore; the others have dry runs
    SLOT_SHIFT = 56

cdef struct Restoring:          # stored verbatim up to the table, little-endian
    uint32_t checksum           # covers the key and everything after this field
    uint8_t purpose             # PURPOSE_*; since format 16, like the next field
    uint8_t ignores_conflicts
    uint8_t[2] unused
    uint8_t[RESTORE_ID_SIZE] id
    uint64_t position           # bytes of backup records applied so far
    Table table
    uint64_t revision_floor     # highest floor of its commands; since format 8

# Return what the functions below take as *group* for one of its slots.
cdef inline uint64_t in_slot(uint64_t group, uint64_t slot) noexcept nogil:
    return group | slot << SLOT_SHIFT

# MDB_NOTFOUND if there is none.
cdef int restoring_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, Restoring *found) noexcept nogil
cdef int restoring_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Restoring *restoring) noexcept nogil
# Delete the record of a restore that has replaced the table.
cdef int restoring_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
# Cancel a group's restore, if there is one. Its records are deleted later.
cdef int restoring_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
# The same for all its slots.
cdef int restoring_drop_all(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
