"""Term, leader and data age of each group, readable without the GIL."""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint64_t

cdef struct Leader:             # this node's view of one group
    uint64_t group              # 0 for a free slot
    uint64_t term
    uint64_t node               # 0 if no leader is known
    # The latest boot_ns() time as of which this node has applied all acknowledged writes. 1 if
    # there is no such time yet; 0 while only this node acknowledges writes, so it cannot lag.
    uint64_t current_ns

cdef struct Page:               # shared with reader processes
    uint64_t writes             # sequence lock: odd while a slot is being written
    uint64_t capacity           # number of slots, a power of two
    # The slots follow: open addressing by group id, at most half full.

cdef class Leaders:
    cdef Leader *slots         # open addressing by group id
    cdef size_t capacity        # a power of two, or 0
    cdef size_t count
    cdef Page *page             # a shared copy to keep up to date, or NULL
    cdef size_t page_count
    cdef object memory          # the buffer that holds the page
    cdef readonly uint64_t age_ns_max  # maximum age of data that reads may return; 0 for no limit

    cpdef bint set(self, uint64_t group, uint64_t term, uint64_t node, bint may_lag=*) except -1

    # Term and node are 0 for an unknown group.
    cdef Leader find(self, uint64_t group) noexcept nogil

    # Return whether this node has applied all writes that any node had acknowledged at *since_ns*,
    # a boot_ns() time.
    cdef bint was_current(self, uint64_t group, int64_t since_ns) noexcept nogil

    # Return a counter that increases whenever the shared page changes.
    cdef uint64_t changes(self) noexcept nogil

    cdef int _share(self, const Leader *known) noexcept nogil
    cdef int _grow(self) except -1

cdef class SharedLeaders(Leaders):
    cdef Leader _read(self, uint64_t group) noexcept nogil
