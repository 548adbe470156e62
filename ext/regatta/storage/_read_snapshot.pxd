"""Read snapshots for long reads, and the mapping of read errors to exceptions."""
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._load_queue cimport LoadQueue
from regatta.storage._undo cimport Era

cdef class ReadSnapshot:
    """A dedicated read transaction; see the stub."""
    cdef Environment environment
    cdef LoadQueue loader       # owns the check of *txn*; None if reads wait for the disk
    cdef MDB_txn *txn           # NULL once closed
    cdef bint cancelled         # the result of a read on another thread is no longer needed

    cdef void end(self) noexcept
    cdef int check_open(self) except -1

cdef object era_state(const Era *era)
# Return whether an LMDB code, as the result of a read, means that a page is damaged.
cdef bint indicates_damage(int code) noexcept nogil
# Raise the exception for an LMDB code, CATALOGUE_DAMAGED or TABLE_DAMAGED.
cdef int check(int code) except -1
