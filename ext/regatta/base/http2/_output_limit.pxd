"""Limits the unsent responses of a connection."""
from libc.stddef cimport size_t

cdef struct OutputLimit:
    size_t unsent_bytes         # built responses that output() has not returned
    size_t unsent_bytes_max     # current limit, at which further calls are postponed
    size_t endless_bytes        # the part of unsent_bytes that belongs to long-lived streams
    size_t endless_bytes_max    # current limit, up to which unread streams do not block the others
    # The part of unsent_bytes that belongs to reset calls. It counts until the batch ends, since a
    # flood of calls and resets could otherwise allocate unlimited memory.
    size_t reset_bytes
    size_t credit_bytes         # bytes that the peer has read recently, which raise the limit
    bint is_stalled             # the peer's windows were closed at the last output()
    bint has_blocked            # calls may wait for unsent_bytes to fall
    bint was_full               # the limit was reached, so that calls waited
    bint window_updated         # a window was opened since then


cdef inline bint output_is_full(const OutputLimit *limit) noexcept nogil:
    """Return whether the unsent responses, including those of long-lived streams, are at the limit."""
    return limit.unsent_bytes >= limit.unsent_bytes_max


cdef inline bint calls_must_wait(const OutputLimit *limit) noexcept nogil:
    """Return whether calls must wait until the peer has read more."""
    return limit.unsent_bytes >= limit.unsent_bytes_max + limit.endless_bytes


cdef inline bint endless_must_wait(const OutputLimit *limit, bint has_unsent) noexcept nogil:
    """Return whether a long-lived stream must wait. One that is read passes those that are not."""
    return output_is_full(limit) and (
        has_unsent or not limit.is_stalled or limit.endless_bytes >= limit.endless_bytes_max
        or calls_must_wait(limit))


cdef void output_limit_init(OutputLimit *limit) noexcept nogil
# Set the current limit; *closed* says that the peer's window is closed.
cdef void output_limit_update(OutputLimit *limit, bint closed) noexcept nogil
# Add *size* bytes that the peer has read.
cdef void output_limit_credit(OutputLimit *limit, size_t size) noexcept nogil
