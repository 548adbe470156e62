"""gRPC calls on the client side of an HTTP/2 connection."""
cimport cython
from libc.stdint cimport int32_t

from regatta.base.http2._nghttp2_h cimport nghttp2_session
from regatta.base.wire._buffer cimport Buffer


@cython.final
cdef class Call:
    cdef int32_t id             # the stream ID
    cdef bytes message
    cdef size_t sent_bytes      # of the message, including its prefix
    cdef Buffer received
    cdef int http_status, grpc_status
    cdef readonly int code
    cdef readonly bytes response, reason, details
    cdef readonly bint is_refused
    cdef bint is_reset          # the server has sent RST_STREAM
    cdef public object waiter
    cdef readonly object messages   # of a streaming call; else None
    cdef double deadline_s      # for the owner of the session


cdef class Session:
    cdef nghttp2_session *h2
    cdef tuple headers          # common to all calls
    cdef size_t response_bytes_max
    cdef Call latest            # the last result of find()
    cdef list ended             # calls that are yet to be delivered
    cdef readonly dict calls
    cdef readonly bint is_open, is_leaving, is_closed

    cpdef Call begin(self, str path, bytes message, double timeout_s, object metadata)
    cpdef bint receive(self, bytes data) except -1
    cpdef bytes output(self, size_t bytes_max)
    cdef Call find(self, int32_t stream_id)
    cdef int end(self, Call call, int code, bytes reason) except -1
    cdef int reset(self, Call call, int code, bytes reason) except -1
    cdef int check_received(self, Call call) except -1
    cdef int take_messages(self, Call call) except -1
    cdef int complete(self, Call call) except -1
    cdef int deliver_all(self) except -1
    # Notify the owner of a call that it has ended. This may start other calls.
    cdef int deliver(self, Call call) except -1
