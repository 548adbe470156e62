"""Finds the records of ``meta`` that have the counters of a table id.

Their keys are a letter and a group id: ``g`` for a table, ``r`` for a staged table, and ``c`` for a snapshot
transfer. Functions return 0, an LMDB code or CATALOGUE_DAMAGED.
"""
from libc.stdint cimport uint8_t, uint64_t

from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._restoring cimport Restoring
from regatta.storage._snapshot_transfer cimport Transfer
from regatta.storage._table_sizes cimport Table

cdef union OwnerRecord:
    Group group
    Restoring restoring
    Transfer transfer

cdef struct Owner:
    uint8_t letter
    uint64_t id
    OwnerRecord record

cdef inline Table *table_of(Owner *owner) noexcept nogil:
    if owner.letter == c'g':
        return &owner.record.group.table
    return &owner.record.restoring.table if owner.letter == c'r' else &owner.record.transfer.table

# Load the record with the letter and the id in *owner*.
cdef int owner_load(MDB_txn *txn, MDB_dbi meta, Owner *owner) noexcept nogil
cdef int owner_store(MDB_txn *txn, MDB_dbi meta, const Owner *owner) noexcept nogil
# Load the next record with the same letter, skipping damaged ones; begin with the id 0. MDB_NOTFOUND at the end.
cdef int owner_next(MDB_txn *txn, MDB_dbi meta, Owner *owner) noexcept nogil
# Load the record of a table id. MDB_NOTFOUND if the id is history or garbage.
cdef int owner_find(MDB_txn *txn, MDB_dbi meta, uint64_t table, Owner *owner) noexcept nogil
