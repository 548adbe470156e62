"""The state machine's items for a snapshot transfer: store a chunk, install the snapshot, clean up.

Functions return 0 or an error code for the storage thread, and set *status* for the receiver.
"""
from libc.stdint cimport uint64_t

from regatta.storage._commands cimport Execution
from regatta.storage._lanes cimport Item
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pairs cimport CommandStatus

cdef uint64_t TRANSFER_OF       # OR with a group id: the lane and the results of its chunks
cdef uint64_t STAGED_OF         # OR with a group id: the transfer of its staged table

# Add a snapshot chunk. The result is the progress: index, bytes and last key.
cdef int transfer_add(Execution *run, MDB_txn *txn, const Item *item,
                      CommandStatus *status) noexcept nogil
# Replace a group's table with its complete snapshot.
cdef int transfer_install(Execution *run, MDB_txn *txn, const Item *item,
                          CommandStatus *status) noexcept nogil
# Delete the records of a snapshot transfer, and its keys unless it was installed.
cdef int transfer_end(Execution *run, MDB_txn *txn, uint64_t group) noexcept nogil
