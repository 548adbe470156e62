"""The server side of an HTTP/1.1 connection, as used by the owner of the socket."""
from libc.stdint cimport uint8_t

from regatta.base.http1._framing cimport Framing
from regatta.base.http1._parser cimport Parsed, Parser
from regatta.base.http2._call cimport Call
from regatta.base.http2._handler cimport NativeHandler, Reply, Responder
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef class Http1Session

cdef class Http1Call(Call):
    cdef Http1Session session   # None once the response is complete, or the call is cancelled
    cdef bytes body
    cdef bint is_blocked        # it waits until it is writable
    cdef bint has_begun         # the headers of the response are sent
    cdef bint sends_events      # the response is a stream of server-sent events
    cdef bint is_amid_event

    cdef int send_headers(self, int status, object headers, Py_ssize_t body_size) except -1

cdef class Http1Session(Responder):
    cdef Parser parser
    cdef Framing framing                # of the current response
    cdef Buffer input_                  # pipelined requests that wait for the current one
    cdef Buffer unsent
    cdef size_t parsed_bytes, taken_bytes       # of these two buffers
    cdef Py_ssize_t requests_left       # in this iteration of the event loop

    cdef NativeHandler handler
    cdef bint handler_asked             # since the last on_batch_end
    cdef object on_call, on_output, scheduler
    cdef public object accepts_host
    cdef bytes trusted_host             # the last host that was accepted
    cdef Http1Call call                 # the request that Python handles, or None

    cdef readonly bint is_busy          # a request is being served, and has no complete response yet
    cdef bint is_streaming              # *call* has begun, although its body is incomplete
    cdef bint is_running                # the session is running, and will process new output itself
    cdef bint is_notified               # on_output was called, and output() was not called since
    cdef bint is_draining               # the next response closes the connection
    cdef bint has_eof                   # the peer sends nothing more
    cdef bint is_closed                 # no more requests are parsed
    cdef readonly bint is_broken        # the connection must be closed at once
    cdef readonly str fault             # why a request was rejected as invalid HTTP, or None
    cdef readonly bint was_cut_short    # the peer may still be sending a rejected body
    cdef readonly double idle_since_s   # when the last response was complete

    cdef readonly size_t held_bytes
    cdef size_t budgeted_received, budgeted_unsent      # as counted in the process's budget
    cdef double body_begun_s            # when the sweeper first saw the current body, or 0.0

    # Process received bytes, which may cause output.
    cdef int feed(self, const uint8_t *data, size_t size) except -1
    cpdef bytes output(self, size_t bytes_max)
    cdef bint is_reading_paused(self) noexcept
    cdef bint is_finished(self) noexcept
    # Return whether a request is incomplete, so that time limits apply.
    cdef bint is_receiving(self) noexcept
    cpdef Py_ssize_t sweep(self, double now) except -1

    cdef bint may_parse(self) noexcept
    cdef int parse(self, Slice *rest) except -1
    cdef bint is_streamed(self) except -1
    cdef int pass_body(self, Parsed parsed) except -1
    cdef int end_batch(self) except -1
    cdef int parse_buffered(self) except -1
    cdef int serve(self) except -1
    cdef bint is_host_accepted(self, const Stream *stream) except -1
    cdef int ask_handler(self, Reply *reply) noexcept
    cdef int send_native(self, const uint8_t *message, size_t size, int code,
                         const char *text) noexcept
    cdef int leave_to_python(self, bint needs_check) except -1
    cdef int refuse(self, int status) except -1
    cdef int send_head(self, const Buffer *pairs, Py_ssize_t body_size) noexcept
    cdef void end_response(self) noexcept
    cdef void drop_request(self) noexcept
    cdef int cancel_call(self) except -1
    cdef int call_back(self, object callback, tuple arguments) except -1
    # Update the memory count, and call on_output unless the session is running.
    cdef int wake(self) except -1
    cdef void count_memory(self) noexcept
