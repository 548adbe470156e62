"""Counts freed pages, which LMDB cannot reuse while an older read snapshot is open."""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.string cimport memcpy

from regatta.storage._env cimport (
    Environment, cursor_close, cursor_get, cursor_open, error_text, stat, txn_id, txn_renew,
    txn_reset,
)
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_stat, MDB_txn, MDB_val,
)

from regatta.base.errors import Internal, StartError

cdef enum:
    FREE_LIST = 0               # LMDB's database of transaction id -> count, then page numbers


@cython.no_gc                   # see BatchReader
@cython.final
cdef class FreedPages:
    """Counts the pages that transactions free. Older snapshots keep them from being reused.

    While a snapshot is open, all pages freed since it began stay in LMDB's free list, so occasional
    calls of `measure` miss none. Not thread-safe.
    """

    cdef Environment environment
    cdef MDB_txn *txn           # reset between calls, which keeps its reader slot
    cdef size_t counted         # transactions up to this id are counted, or ignored
    cdef uint64_t total

    def __cinit__(self, Environment environment not None):
        self.environment = environment
        cdef int code = environment.begin_reading(&self.txn)
        if code != 0:
            raise StartError(f"cannot read {environment.path}: {error_text(code).decode()}")
        self.counted = txn_id(self.txn)
        txn_reset(self.txn)

    def __dealloc__(self):
        if self.txn != NULL:
            self.environment.end_reading(self.txn)

    def begin(self):
        """Ignore the pages freed so far, and count from the newest transaction on."""
        cdef int code = txn_renew(self.txn)
        if code == 0:
            self.counted = txn_id(self.txn)
            txn_reset(self.txn)
        _check(code)

    def measure(self):
        """Return (pages freed so far, pages used by ``data``, bytes per page)."""
        cdef MDB_stat found
        cdef int code
        with nogil:
            code = txn_renew(self.txn)
            if code == 0:
                code = stat(self.txn, self.environment.data, &found)
                if code == 0:
                    code = self._count()
                txn_reset(self.txn)
        _check(code)
        live = found.ms_branch_pages + found.ms_leaf_pages + found.ms_overflow_pages
        return self.total, live, found.ms_psize

    cdef int _count(self) noexcept nogil:
        cdef MDB_cursor *cursor = NULL
        cdef MDB_val key, value
        cdef size_t transaction = self.counted + 1, count
        cdef int code = cursor_open(self.txn, FREE_LIST, &cursor)
        if code != 0:
            return code
        key.mv_data, key.mv_size = &transaction, sizeof(transaction)
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while code == 0:
            if value.mv_size >= sizeof(count):
                memcpy(&count, value.mv_data, sizeof(count))
                self.total += count
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
        cursor_close(cursor)
        if code != MDB_NOTFOUND:
            return code
        self.counted = txn_id(self.txn)
        return 0


cdef int _check(int code) except -1:
    if code != 0:
        raise Internal(f"cannot read the free list: {error_text(code).decode()}")
    return 0
