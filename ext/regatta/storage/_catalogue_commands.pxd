"""Creates, empties, replaces and deletes tables, within the data thread's transactions.

Functions return 0, or an LMDB code.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport Command, Restore
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lanes cimport Item
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._restoring cimport Restoring
from regatta.storage._tables cimport Tables

cdef uint64_t OUTCOMES_OF       # OR with a group id: the id of its outcomes in the garbage list

# Execute a command of the catalogue's log. May also return COMMAND_UNKNOWN.
cdef int catalogue_run(Tables *tables, MDB_txn *txn, Group *catalogue, Command *command,
                       uint64_t revision, CommandStatus *status) noexcept nogil
# Empty a table at the recorder's revision.
cdef int table_empty(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil
# Remove a table id from the catalogue. The caller must end its era.
cdef int pairs_detach(Tables *tables, MDB_txn *txn, const Group *group) noexcept nogil
# Load the restore that *part* continues. The first part begins a new restore, unless another
# one has precedence.
cdef int restore_claim(Tables *tables, MDB_txn *txn, Group *group, const Restore *part,
                       Restoring *found, CommandStatus *status) noexcept nogil
# Replace a table by the restored one, with a new *incarnation*.
cdef int restore_end(Tables *tables, MDB_txn *txn, Group *group, const Restoring *restored,
                     Slice incarnation) noexcept nogil
# Load the counters, unless they are loaded.
cdef int counters_need(Tables *tables, MDB_txn *txn) noexcept nogil
# Replace the tables with those of another node's catalogue. Tables new to this node are empty.
cdef int catalogue_replace(Tables *tables, MDB_txn *txn, const Item *item,
                           CommandStatus *status) noexcept nogil
