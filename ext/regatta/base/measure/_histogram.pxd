"""A histogram of durations that C code fills without the GIL, and the clock that goes with it."""
from libc.stdint cimport int64_t, uint64_t

from regatta.base._time_h cimport CLOCK_MONOTONIC, clock_gettime, timespec

cdef enum:
    BOUNDS_MAX = 16
    TOTAL = BOUNDS_MAX + 1
    HISTOGRAM_NUMBERS = BOUNDS_MAX + 2

cdef inline int64_t now_ns() noexcept nogil:
    cdef timespec at
    clock_gettime(CLOCK_MONOTONIC, &at)
    return <int64_t>at.tv_sec * 1_000_000_000 + at.tv_nsec

cdef class Histogram:
    cdef readonly tuple bounds_s            # upper bounds in ascending order
    cdef int64_t[BOUNDS_MAX] bounds_ns
    cdef int bound_count
    cdef uint64_t *counts                   # by bucket; at TOTAL the sum of all in ns
    cdef uint64_t[HISTOGRAM_NUMBERS] own
    cdef object memory                      # owner of *counts*, or None if it is *own*

    # Count *times* events of *duration_ns* each. Only one thread may call it; reads need no lock.
    cdef void add_ns(self, int64_t duration_ns, uint64_t times) noexcept nogil
