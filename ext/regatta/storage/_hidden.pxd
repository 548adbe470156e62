"""Reveals and closes hidden tables, which do not exist for clients until they are filled.

A hidden table has neither keys nor an era, so the history of its name is that of a deleted table.
No table becomes hidden after its creation. Functions return 0 or an LMDB code.
"""
from regatta.base.wire._command cimport Command
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._tables cimport Tables

# Make a table visible if it is hidden. Call it before the entry changes keys or ends an era.
cdef int table_reveal(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil
# Reveal a hidden table if *command* creates it or writes to it directly. During an undelete, reject
# such a command instead.
cdef int reveal_for_write(Tables *tables, MDB_txn *txn, Group *group, const Command *command,
                          CommandStatus *status) noexcept nogil
# Execute a CLOSE_TABLE.
cdef int table_close(Tables *tables, MDB_txn *txn, Group *group, const Command *command,
                     CommandStatus *status) noexcept nogil
