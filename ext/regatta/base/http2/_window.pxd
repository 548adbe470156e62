"""Inbound flow control: computes how much of its request a stream should be able to receive."""
from libc.stddef cimport size_t

from regatta.base.http2._stream cimport Stream

cdef enum:
    WINDOW_BYTES = 65535        # the initial window of each stream

# Return the body's content-length, at most just over the limit; 0 if there is none.
cdef size_t content_length(const Stream *stream) noexcept nogil
# Return the total number of request bytes that the stream should be able to hold; it holds *held*
# now.
cdef size_t wanted_bytes(const Stream *stream, size_t held) noexcept nogil
# Return whether the open window is too small for the rest of the incomplete message.
cdef bint lacks_window(const Stream *stream, size_t opened) noexcept nogil
