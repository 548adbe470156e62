"""Copies a table into its staged replacement, and keeps the copy current, for a large rollback or update.

The proposer then changes some keys of the copy, and finishes as a restore does. Writes to other
keys continue meanwhile, and are applied to both tables. The record ``m`` + group id in ``meta`` holds
the progress. Functions return 0, an LMDB code or CATALOGUE_DAMAGED.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport Command
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._pairs cimport Table

# Execute a STAGE_KEYS command. *more* is set if keys remain to be copied.
cdef int staging_copy(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Table *staged,
                      const Command *command, bint *more) noexcept nogil
# Apply an entry, which has just changed the table, to the copy. Cancels the restore if the entry
# writes to the keys that are being rolled back. Clears the group's flag once the restore has ended.
cdef int staging_follow(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Slice message,
                        uint64_t revision, Slice marks, Slice deletions) noexcept nogil
cdef int staging_end(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil
# Apply the puts and single deletes of a replacement's transaction to the *staged* table.
cdef int staging_write(MDB_txn *txn, MDB_dbi data, Table *staged, const Command *command,
                       uint64_t revision) noexcept nogil
