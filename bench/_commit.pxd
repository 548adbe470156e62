"""Ends write transactions for the floors: minimal loops that the daemon is compared with."""
from regatta.storage._env cimport error_text, txn_abort, txn_commit
from regatta.storage._lmdb_h cimport MDB_txn


cdef inline int end(MDB_txn *txn, int code) noexcept nogil:
    """Commit, or abort if *code* is not 0. Return the first error code, or 0."""
    if code != 0:
        txn_abort(txn)
        return code
    return txn_commit(txn)


cdef inline int check(int code) except -1:
    """Raise OSError if the LMDB result *code* is not 0."""
    if code != 0:
        raise OSError(error_text(code).decode())
    return 0
