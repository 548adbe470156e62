"""Passes replica comparison entries from the storage thread to the event loop."""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pthread_h cimport pthread_mutex_t

cdef enum:
    SLOT_COUNT = 4              # snapshots that can wait for the event loop

cdef class Comparisons:
    cdef Environment environment
    cdef int wake_descriptor
    cdef bint is_open           # the event loop accepts entries
    cdef pthread_mutex_t lock   # guards the fields below, and closing
    cdef Buffer entries
    cdef MDB_txn *slots[SLOT_COUNT]  # read transactions, reset while not in use
    cdef bint is_taken[SLOT_COUNT]

    # Queue an entry's Comparison; a request gets a read snapshot of the newest state.
    cdef void add(self, uint64_t group, uint64_t index, Slice content) noexcept nogil
    cdef size_t _pin(self) noexcept nogil
    cdef object _snapshot_at(self, size_t slot)

# Return whether a Comparison is a request to all nodes rather than a response.
cdef bint comparison_asks(Slice content) noexcept nogil
