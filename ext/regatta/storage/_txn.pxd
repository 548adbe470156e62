"""Transactions of the API (mvcc.v1.Txn): comparisons, then one of two lists of operations."""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Command, Comparison
from regatta.storage._deletions cimport Deletions
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_env, MDB_txn
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._recorder cimport Recorder
from regatta.storage._scan cimport Work
from regatta.storage._table_sizes cimport Table
from regatta.storage._undo cimport Past

# Run the transaction of a command inside *txn*. Appends one ResponseOp for each operation to
# *result*, sets *status* for the caller, and returns 0 or an LMDB code. If *status* is an error,
# *result* is unchanged. Returns ITEM_UNDONE if the transaction is rejected after it has changed
# something: then *txn* must not be committed. With *nested*, a nested LMDB transaction undoes the
# changes instead. The deletes are added to *deletions*, even if the transaction is rejected.
cdef int transact(MDB_env *env, MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder,
                  const Command *command, uint64_t revision, bint nested, Buffer *result,
                  Deletions *deletions, CommandStatus *status) noexcept nogil
# Evaluate one comparison, as of *past* unless that is NULL. Returns 0, RECORD_DAMAGED, WORK_* or an
# LMDB code.
cdef int comparison_holds(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Past *past,
                          const Comparison *comparison, Work *work, bint *holds) noexcept nogil
# Set the limits of a read-only transaction, which ends early when *cancelled* becomes True.
cdef void reading_begin(Work *work, const bint *cancelled) noexcept nogil
# Set the limits of a write command: if it visits more than *pairs* keys, it is rejected with the
# error *text*.
cdef void writing_begin(Work *work, uint64_t pairs, const char *text) noexcept nogil
