"""A call that Python handles."""
from regatta.base.http2._nghttp2_h cimport nghttp2_nv
from regatta.base.http2._stream cimport Source, Stream
from regatta.base.http2._streams cimport Streams
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef class Call:
    cdef Streams streams        # of its connection
    cdef Stream *stream         # NULL once the stream is closed
    cdef bint ended_before, failed_before
    cdef bint is_busy           # counts towards busy_calls_max
    cdef readonly bytes path, method
    cdef readonly bint is_grpc
    cdef readonly list headers
    cdef readonly bytes authority   # :authority, or the header host; empty if there is none
    cdef readonly bint needs_check
    cdef readonly object timeout_ns
    cdef readonly str encoding, response_encoding
    cdef public object listener
    cdef public object added_headers

    # Append the status and the headers of a plain response to *pairs*.
    cdef int put_head(self, Buffer *pairs, int status, object headers) except -1
    cdef int begin(self, const nghttp2_nv *headers, size_t count) except -1
    # Send two more parts of a response that has begun.
    cdef int send_parts(self, Slice head, Slice body) except -1
    # Return whether the output limit is reached; if so, the listener is called when that ends.
    cdef bint check_full(self) noexcept
    # Stop counting the call towards busy_calls_max.
    cdef void leave_busy(self) noexcept
    # Keep the final state of the stream, which is about to be freed.
    cdef void detach(self) noexcept

cdef Call make_call(Streams streams, Stream *stream)
# Separate a call from its stream, which stays open, and return the stream for a Source; NULL if it
# is finished or closed.
cdef Stream *release_stream(Call call) noexcept
# Return a new call for a stream that had a source.
cdef Call take_stream(Streams streams, Source *source)
