"""Cluster time: the clock that all nodes agree on and that keys expire by."""
from libc.stdint cimport int64_t, uint64_t

from regatta.base.clock cimport boot_ns


cdef class ClusterClock:
    cdef public int64_t offset_ms   # cluster time minus steady_ms
    cdef public bint is_set
    cdef public bint is_open        # all nodes support key expiry

    cdef inline uint64_t now_ms(self) noexcept nogil:
        return <uint64_t>(boot_ns() // 1_000_000 + self.offset_ms)

    # Return the time with which proposals are stamped: the wall clock until the clock is set.
    cpdef uint64_t stamp_ms(self) noexcept
