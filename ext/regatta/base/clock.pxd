"""The clock of all timeouts, retries, elections and expiry. Tests can make it virtual.

Threads that measure their own work use the real time, `now_ns` in regatta.base.measure._histogram.
"""
from libc.stdint cimport int64_t

from regatta.base._time_h cimport CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, clock_gettime, timespec

cdef int64_t virtual_ns         # 0 while the real clock is used

cdef inline int64_t system_ns(int clock_id) noexcept nogil:
    cdef timespec at
    clock_gettime(clock_id, &at)
    return <int64_t>at.tv_sec * 1_000_000_000 + at.tv_nsec

cdef inline int64_t clock_ns() noexcept nogil:
    """Return the monotonic time."""
    return virtual_ns or system_ns(CLOCK_MONOTONIC)

cdef inline int64_t coarse_ns() noexcept nogil:
    """Return the monotonic time as of the kernel's last tick, which is cheaper to read."""
    return virtual_ns or system_ns(CLOCK_MONOTONIC_COARSE)

cdef inline int64_t boot_ns() noexcept nogil:
    """Return the time since boot, including time spent in suspend."""
    return virtual_ns or system_ns(CLOCK_BOOTTIME)

cdef int64_t unix_ns() noexcept nogil
