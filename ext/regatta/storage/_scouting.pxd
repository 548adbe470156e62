"""Loads pages for the access patterns that a cursor's own read-ahead misses. Only cold threads do so."""
from libc.stddef cimport size_t

from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val

# Like `get`, for a job that looks up very many keys in no particular order.
cdef int get_scattered(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value) noexcept nogil

# A run of deletes consumes leaves without moving to them, so a second cursor scans the keys first. Call this
# before each delete with the cursor's *key*, the *end* of the run, and the most keys that are *left*. *scouted*
# begins at 0, and the caller subtracts the keys that it deletes. Returns an LMDB code: damage ends the transaction.
cdef int scout_deletes(MDB_cursor *cursor, const MDB_val *key, const MDB_val *end, size_t left,
                       Py_ssize_t *scouted) noexcept nogil
