"""The cost of a native read, by which the reads of an iteration of the event loop are limited."""
from libc.stddef cimport size_t

from regatta.storage._batch_reader cimport BatchReader

cdef enum:
    PAIR_COST = 64
    CHECK_COST = 2048           # of a read while the event loop is cold, with its system calls
    FREE_COST_MAX = 4096        # such a read takes no longer than its HTTP/2 frames


cdef inline size_t read_cost(BatchReader view, size_t pairs, size_t size) noexcept nogil:
    """Return Reply.cost for a read that has visited *pairs* keys, and written *size* bytes."""
    cdef size_t cost = PAIR_COST * pairs + size
    if view.check != NULL and view.check.is_cold:
        return cost + CHECK_COST
    return cost if cost > FREE_COST_MAX else 0
