"""Executes the commands that change a table's metadata.

Functions return 0 or an LMDB code. A command that sets *status* has changed nothing.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport Command
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._pairs cimport CommandStatus

# Execute a command that changes only metadata. The group's applied index is the entry's index.
cdef int meta_change(MDB_txn *txn, MDB_dbi meta, Group *group, const Command *command,
                     CommandStatus *status) noexcept nogil
# Move a table to the command's upstream position, if it is at the command's previous revision.
cdef void upstream_advance(Group *group, const Command *command, CommandStatus *status) noexcept nogil
# Raise a table's revision to at least *floor*. If the revision changes, its history restarts.
cdef int revision_raise(MDB_txn *txn, MDB_dbi meta, Group *group, uint64_t floor) noexcept nogil
# Derive the role of a table that is not followed from its Kafka positions.
cdef int role_update(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil
