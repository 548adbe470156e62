"""The queue between reads that were set aside and the threads that load their pages."""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint16_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.storage._lanes cimport Lanes
from regatta.storage._page_cache cimport BRANCH_SLOTS, CacheCheck
from regatta.storage._pthread_h cimport pthread_cond_t, pthread_mutex_t

cdef enum:                      # the counts of a queue
    WAITED_READS
    WAITED_NS
    LOAD_COUNTS

cdef class PageWaiter:
    """A read that waits for pages. The queue calls exactly one of its methods."""
    cdef int64_t deadline_ns    # by clock_ns(); 0 for none
    cdef int64_t since_ns
    cdef bytes extents

    cpdef int resume(self) except -1
    cpdef int expire(self) except -1

cdef class LoadQueue:
    """See the stub."""
    cdef CacheCheck check       # of all reads of the event loop
    cdef uint16_t[BRANCH_SLOTS] branches    # of *check*
    cdef uint64_t[::1] counts
    cdef dict waiters           # by number
    cdef uint64_t last_number
    cdef size_t used_bytes      # by waiters, also by expired ones whose pages are not loaded yet
    cdef int64_t next_deadline_ns   # the earliest one that `expire_at` was called with; 0 for none
    cdef Buffer added           # items since the last flush
    cdef readonly int wake      # an eventfd, written when pages are loaded
    cdef pthread_mutex_t lock   # guards the rest
    cdef pthread_cond_t filled
    cdef Lanes lanes            # one for each client
    cdef Buffer loaded          # a Loaded for each item whose pages have arrived
    cdef bint is_closed

    # Queue the pages that the last attempt of a read has missed. *client* is an address that stands for its
    # connection, and *is_first* is true unless it has waited before. Returns False if the queue is full.
    cpdef bint add(self, PageWaiter waiter, size_t client, bint is_first) except -1

    cdef void _watch(self, int64_t deadline_ns)
    cdef bint _load_some(self, bint waits) noexcept nogil
