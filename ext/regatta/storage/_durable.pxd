"""The number of durable items in a node's log, which the data thread must not get ahead of."""
from libc.stdint cimport int64_t, uint64_t

from regatta.storage._pthread_h cimport pthread_cond_t, pthread_mutex_t


cdef class DurableCount:
    cdef uint64_t count         # number of durable items; any thread may read it
    cdef uint64_t awaited       # the count that a thread waits for; 0 if none does
    cdef pthread_mutex_t lock   # guards count and awaited
    cdef pthread_cond_t moved

    # Set the count. Returns whether a thread was waiting for it.
    cdef bint move(self, uint64_t count) noexcept nogil
    # Wait until *count* items are durable; for one thread at a time. Returns False on a timeout.
    cdef bint wait(self, uint64_t count, int64_t patience_ns) noexcept nogil
