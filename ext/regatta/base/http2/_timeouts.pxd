"""Time limits for requests and responses that make no progress.

This module has no clock: a session is called with the time about once a second while calls are
unfinished. Progress means that a certain share of the held bytes was received or sent, so that a
few bytes are not enough.
"""
from libc.stddef cimport size_t

from regatta.base.http2._stream cimport Stream

cdef enum Timeout:
    IN_TIME = 0
    REQUEST_TIMEOUT = 1         # the peer does not continue its request
    RESPONSE_TIMEOUT = 2        # the peer does not read the response
    QUEUE_TIMEOUT = 3           # the call waits for other calls, whose responses are not read

cdef struct Progress:           # of a connection; initially zero
    size_t moved_bytes          # bytes of requests received and of responses sent
    size_t marked_bytes         # moved_bytes at the time marked_s
    double marked_s             # time of the last progress; 0.0 before the first check

cdef double headers_s_max       # for a block of headers

# Return for how long a connection that holds *held_bytes* has made no progress.
cdef double progress_idle_s(Progress *progress, size_t held_bytes, double now) noexcept nogil
# Return which time limit a stream has exceeded at the time *now*, in seconds. *progress_s* is the
# time of its connection's last progress. Unsent responses have less time while memory is *tight*.
cdef Timeout check_timeout(Stream *stream, double now, double progress_s, bint tight) noexcept nogil
