"""Term, leader and age of each group, for reads without the GIL."""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint64_t

cdef struct Leader:             # of one group, as far as this node knows
    uint64_t group              # 0 for a free slot
    uint64_t term
    uint64_t node               # 0 if none is known
    # The last time, by boot_ns(), as of which this node has applied all acknowledged writes. 1 if
    # there is none, and 0 while only this node acknowledges writes, so that it never lacks any.
    uint64_t current_ns

cdef struct Page:               # shared with reader processes
    uint64_t writes             # odd while a slot is written
    uint64_t capacity           # number of slots, a power of two
    # Then the slots, open addressing by group id, at most half of them taken.

cdef class Leaders:
    cdef Leader *slots         # open addressing by group id
    cdef size_t capacity        # a power of two, or 0
    cdef size_t count
    cdef Page *page             # a shared copy to keep up to date, or NULL
    cdef size_t page_count
    cdef object memory          # that the page is in
    cdef readonly uint64_t age_ns_max  # of data that reads may return; 0 for no limit

    # Term and node are 0 for an unknown group.
    cdef Leader find(self, uint64_t group) noexcept nogil

    # Whether this node has applied all writes that any node had acknowledged at *since_ns*, by
    # boot_ns().
    cdef bint was_current(self, uint64_t group, int64_t since_ns) noexcept nogil

    # Return a counter that moves whenever the shared page changes.
    cdef uint64_t changes(self) noexcept nogil

    cdef int _share(self, const Leader *known) noexcept nogil
    cdef int _grow(self) except -1

cdef class SharedLeaders(Leaders):
    cdef Leader _read(self, uint64_t group) noexcept nogil
