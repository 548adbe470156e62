"""The server side of an HTTP/2 connection, as used by the owner of the socket."""
from libc.stdint cimport uint8_t

from regatta.base.http2._call cimport Call
from regatta.base.http2._stream cimport Stream
from regatta.base.http2._streams cimport Streams

cdef class Session:
    cdef object __weakref__
    cdef Streams streams
    cdef object on_call
    cdef public object connection       # the owner's handler for this connection's calls, or None
    cdef int busy_calls_max             # if there is a scheduler

    # Process received bytes, which may cause output.
    cdef int feed(self, const uint8_t *data, Py_ssize_t size) except -1
    cpdef bytes output(self, size_t bytes_max)
    cdef bint is_reading_paused(self) noexcept
    cdef bint is_finished(self) noexcept
    cpdef int limit_pings(self, double now) except -1
    cpdef Py_ssize_t sweep(self, double now) except -1
    cdef int expire(self, Stream *stream, double now) noexcept nogil

    # For each iteration of the event loop: reset the limits, and continue postponed work.
    cdef void begin_iteration(self) noexcept
    cdef void decompress_next(self) noexcept nogil
    cdef int serve_more(self) except -1
    cdef int begin_call(self) except -1

    # After each batch of input or output.
    cdef int end_batch(self) except -1
    cdef void serve_postponed(self) noexcept nogil
    cdef void notify_writable(self) noexcept nogil
    cdef int dispatch(self) except -1
    cdef bint may_begin(self) except -1
    cdef int deliver(self, Stream *stream) except -1
    # Call *callback*; an exception in it only fails this one call.
    cdef int call_back(self, Call call, object callback, tuple arguments) except -1
