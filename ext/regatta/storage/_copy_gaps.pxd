"""Dates the eras before and after a follower's copy by the leader cluster's history."""
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._table_sizes cimport Table
from regatta.storage._tables cimport Tables

# End the era of the table *old*, which was at the revision *last*, and begin that of its copy.
# *finish* is the encoded FINISH_RESTORE. Returns 0 or an LMDB code.
cdef int era_follow_copy(Tables *tables, MDB_txn *txn, Group *group, const Table *old, int cause,
                         uint64_t last, Slice finish) noexcept nogil
