"""Keeps a staged table in step with the table that it will replace, while that table accepts writes.

A rollback or a sync stages a *copy*: all records are copied in steps, and later entries are applied
to both tables. A write to the guarded range cancels it. A *replacement* begins empty: only the leases
are copied, and a write to a key gives the staged key new revisions (`storage._rebase`).

The keys that change get the restore's revision floor, to which the swap raises the table's revision. If
the table passes that floor first, STAGE_KEYS commands give them a higher one.

The record ``m`` + group id in ``meta`` holds the progress. Functions return 0, an LMDB code or
CATALOGUE_DAMAGED.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Command
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._restoring cimport Restoring
from regatta.storage._table_sizes cimport Table

# Prepare for a new restore with a purpose. A copy begins with its first STAGE_KEYS command.
cdef int staging_begin(MDB_txn *txn, MDB_dbi meta, Group *group, const Restoring *restoring) noexcept nogil
# Execute a STAGE_KEYS command. *more* is set if another one is needed.
cdef int staging_copy(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Restoring *restoring,
                      const Command *command, uint64_t revision, bint *more) noexcept nogil
# Set *more* in the same way, without a change.
cdef int staging_check(MDB_txn *txn, MDB_dbi meta, const Group *group, const Restoring *restoring,
                       bint *more) noexcept nogil
# Apply an entry, which has just changed the table, to the staged table. Clears the group's flag once
# the restore has ended.
cdef int staging_follow(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Slice message,
                        uint64_t revision, Slice marks, Slice deletions) noexcept nogil
cdef int staging_end(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil
# Append the records of a group's restore to *state*, for a snapshot.
cdef int staging_encode(MDB_txn *txn, MDB_dbi meta, uint64_t group, Buffer *state) noexcept nogil
cdef bint staging_is_valid(Slice state) noexcept nogil
# Store such records, which must be valid, for the staged table *staged*.
cdef int staging_install(MDB_txn *txn, MDB_dbi meta, Group *group, Slice state, const Table *staged) noexcept nogil
# Stage the puts and single deletes of a client's transaction.
cdef int staging_write(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring,
                       const Command *command, uint64_t revision) noexcept nogil
# Stage the records in the batch of the command *message* as they are.
cdef int staging_load(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring, Slice message,
                      uint64_t revision) noexcept nogil
# Delete the keys that a rollback has just staged with *message*, if they have expired since it read them.
cdef int staging_drop_expired(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring,
                              Slice message) noexcept nogil
