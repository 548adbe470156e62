"""Executes the commands of a table that is served through etcd's API."""
from regatta.base.wire._command cimport Command
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._commands cimport Execution
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pairs cimport CommandStatus

# Execute a command for which is_of_key_space holds, and set its mark. Returns as command_run does.
cdef int key_space_run(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                       CommandStatus *status) noexcept nogil
