"""Lets long computations end their time slices on time."""
from libc.stddef cimport size_t

from regatta.base._time_h cimport CLOCK_THREAD_CPUTIME_ID, clock_gettime, timespec

cdef extern from * nogil:
    """
    static __thread size_t unchecked_bytes;
    """
    size_t unchecked_bytes

cdef enum:
    RECORD_BYTES = 512          # the effort for a record, besides its bytes
    CHECKED_BYTES = 64 << 10


cdef inline void offer_processor() noexcept nogil:
    """Let a waiting thread run if the time slice is over.

    Linux notices that only at its next tick, up to 4 ms later, or when it updates the CPU time.
    Unlike sched_yield, this does not give up the thread's share.
    """
    cdef timespec unused
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &unused)


cdef inline void share_processor(size_t size) noexcept nogil:
    """Count a record of *size* bytes, and offer the processor about every 50 microseconds."""
    global unchecked_bytes
    unchecked_bytes += RECORD_BYTES + size
    if unchecked_bytes >= CHECKED_BYTES:
        unchecked_bytes = 0
        offer_processor()
