"""Ends a table's line of history when a staged table is swapped in.

If the command says which keys may differ, the record ``w`` + group id + index in ``meta`` links the
new line to the old one, so that readers of other keys can continue (`tables.history.swaps`). It is
an outcome, and is removed together with its log entry.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport PURPOSE_REPLACEMENT, PURPOSE_ROLLBACK, PURPOSE_SYNC, Command
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn

# Restart the known changes, and set the revisions of the key space. Call it before the command
# *finish*, decoded from *message*, changes the group. Returns 0 or an LMDB code.
cdef int line_end(MDB_txn *txn, MDB_dbi meta, Group *group, Slice message, const Command *finish,
                  uint64_t revision_floor) noexcept nogil

# Return whether a swap stands for a write that was too large for one entry.
cdef inline bint is_staged_write(uint64_t purpose) noexcept nogil:
    return purpose in (PURPOSE_SYNC, PURPOSE_ROLLBACK, PURPOSE_REPLACEMENT)
