"""Limits for requests that are cheap to send but costly to process: long header lists, and PINGs.

libnghttp2 has further limits, for resets and acknowledgements, which _streams sets.
"""
from libc.stddef cimport size_t

from regatta.base.http2._stream cimport Stream

cdef struct AbuseLimits:            # of a connection; initially zero
    int long_header_list_count      # rejected header lists
    int ping_count                  # PINGs since the last check
    int early_ping_count            # PINGs too soon after the previous one, with no data between
    size_t pinged_bytes             # bytes received and sent as of the last check
    double pinged_s                 # time of the last check

# Return whether to close the connection because a header list is too long; *is_new* says that the
# list has just exceeded the limit.
cdef bint is_header_abuse(AbuseLimits *limits, const Stream *stream, bint is_new) noexcept nogil
# Return whether the peer has sent too many PINGs; *now* is in seconds. An *interval_s* of 0 selects
# the default.
cdef bint is_ping_abuse(AbuseLimits *limits, size_t moved_bytes, double now, double interval_s) noexcept nogil
