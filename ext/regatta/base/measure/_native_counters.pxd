"""Counts of the calls of one method that a native handler has served."""
from libc.stdint cimport int64_t, uint64_t

from regatta.base.measure._histogram cimport HISTOGRAM_NUMBERS, Histogram

cdef enum:
    CODE_COUNT = 17             # gRPC codes
    NATIVE_CALLS_NUMBERS = CODE_COUNT + HISTOGRAM_NUMBERS

cdef class NativeCalls:
    cdef uint64_t *ended                # finished calls, by code
    cdef uint64_t[CODE_COUNT] own
    cdef object memory                  # owner of *ended*, or None if it is *own*
    cdef uint64_t untimed               # finished calls whose duration is not counted yet
    cdef int64_t batch_ns               # duration of the last timed batch
    cdef Histogram times
    cdef readonly Py_ssize_t kept_count     # pending calls, see begin_pending

    # Count a call of the current batch that ended with *code*.
    cdef void count(self, int code) noexcept nogil
    # Count a call that has its own duration.
    cdef void count_timed(self, int code, int64_t duration_ns) noexcept nogil
    # Count the beginning of a call that completes after its batch, and its end after
    # *duration_ns*.
    cdef void begin_pending(self) noexcept nogil
    cdef void end_pending(self, int code, int64_t duration_ns) noexcept nogil
    # Count *batch_ns* as the duration of all calls since the last timed batch.
    cdef void end_batch(self, int64_t batch_ns) noexcept nogil
