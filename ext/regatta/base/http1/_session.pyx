"""The server side of an HTTP/1.1 connection, without a socket.

Requests are served one at a time, in order: by the native handler, or by Python as a Call, exactly
as over HTTP/2. Either way, only the session's parser decides where requests begin and end.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from libc.string cimport memcmp, memmove

import logging

from regatta.base import limits
from regatta.base.error_encoding import as_json
from regatta.base.errors import HTTP_FAULTS, Internal

from regatta.base.clock cimport coarse_ns
from regatta.base.http1._framing cimport UNKNOWN_SIZE, write_body, write_end, write_head
from regatta.base.http1._parser cimport (
    PARSED_FAULT, PARSED_REQUEST, Parsed, parser_drop, parser_free, parser_init, parser_run,
)
from regatta.base.http2._budget cimport Budget, process_budget
from regatta.base.http2._handler cimport (
    BATCHED, ERROR, FALLBACK, PENDING, SET_ASIDE, reply_begin, reply_end,
)
from regatta.base.http2._headers cimport add_pairs, list_headers
from regatta.base.http2._stream cimport PREFIX_BYTES, stream_text
from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_recycle, buffer_reserve
from regatta.base.wire._text cimport append_text

cdef enum:
    REQUEST_COST = 256          # a long read counts as one more request for each such part of Reply.cost

cdef size_t unsent_bytes_max = limits.connection_stalled_bytes_max
cdef size_t buffered_bytes_max = limits.http1_buffered_bytes_max
cdef size_t progress_bytes_min = limits.body_progress_bytes_min
cdef Py_ssize_t pipelined_max = limits.http1_pipelined_max
cdef double headers_s_max = limits.headers_s_max
cdef double request_idle_s_max = limits.request_idle_s_max
cdef double body_s_max = limits.body_s_max

cdef dict FAULTS = HTTP_FAULTS | {
    431: HTTP_FAULTS[431].replace(
        f"the URL and the headers exceed {limits.http1_head_bytes_max // limits.KIB} KiB"),
    500: Internal("internal error"),
}
cdef tuple EVENTS = (b"content-type", b"text/event-stream")

cdef Budget *budget = process_budget()

logger = logging.getLogger("server")


@cython.final
cdef class Http1Call(Call):
    """A request that Python handles. The stub of Call describes its members."""

    @property
    def connection(self):
        return None

    @property
    def writable(self):
        if self.session is None:
            return False
        self.is_blocked = self.session.unsent.size > 0
        return not self.is_blocked

    @property
    def buffer_full(self):
        if self.session is None or self.session.unsent.size < unsent_bytes_max:
            return False
        self.is_blocked = True
        return True

    @property
    def unread_bytes(self):
        return len(self.body)

    def trust_authority(self):
        pass                    # the session checks hosts itself, with accepts_host

    def take_body(self):
        cdef bytes body = self.body
        self.body = b""
        if self.session is not None and self.session.is_streaming and self.session.input_.size:
            self.session.wake()
        elif self.session is not None:
            self.session.count_memory()
        return body

    def send_head(self, int status, object headers):
        if self.session is not None and not self.has_begun:
            self.sends_events = EVENTS in headers
            self.send_headers(status, headers, UNKNOWN_SIZE)
            self.session.wake()

    def send_data(self, bytes data not None, *, bint encoded):
        cdef Http1Session session = self.session
        if session is None or not data:
            return
        self.is_amid_event = not data.endswith(b"\n\n")
        if write_body(&session.unsent, &session.framing, PyBytes_AS_STRING(data), len(data)) < 0:
            session.is_broken = True
        session.wake()

    def end_response(self, *, bint complete=True):
        cdef Http1Session session = self.session
        if session is None or not self.has_begun:
            return
        # Closing the connection is the only way to show that a response is incomplete.
        if not complete or write_end(&session.unsent, &session.framing) < 0:
            session.framing.closes = True
        session.end_response()
        session.wake()

    def respond(self, int status, object headers, bytes body not None):
        if self.session is not None and not self.has_begun:
            self.send_headers(status, headers, len(body))
            self.send_data(body, encoded=False)
            self.end_response()

    cdef int send_headers(self, int status, object headers, Py_ssize_t body_size) except -1:
        cdef Buffer pairs = [NULL, 0, 0]
        try:
            self.put_head(&pairs, status, headers)
            self.has_begun = True
            return self.session.send_head(&pairs, body_size)
        finally:
            buffer_free(&pairs)


@cython.final
cdef class Http1Session(Responder):
    """The server side of an HTTP/1.1 connection. The stub describes its members."""

    def __cinit__(self, NativeHandler handler, object on_call, object on_output):
        parser_init(&self.parser)
        self.handler, self.on_call, self.on_output = handler, on_call, on_output
        self.scheduler = getattr(on_call, "scheduler", None)
        self.idle_since_s = coarse_ns() / 1e9

    def __dealloc__(self):
        self.drop_request()
        parser_free(&self.parser)
        buffer_free(&self.input_)
        buffer_free(&self.unsent)
        budget.received -= self.budgeted_received
        budget.unsent -= self.budgeted_unsent

    # -- called by the owner ---------------------------------------------------------------------

    def receive(self, const uint8_t[::1] data):
        if data.shape[0] > 0:
            self.feed(&data[0], data.shape[0])

    cdef int feed(self, const uint8_t *data, size_t size) except -1:
        cdef Slice rest = Slice(data, size)
        if self.is_closed:
            return 0
        self.requests_left = pipelined_max
        if self.input_.size == 0:
            self.parse(&rest)
        if not self.is_closed and buffer_append(&self.input_, rest.data, rest.size) < 0:
            self.is_broken = True
        self.count_memory()
        return 0

    cpdef bytes output(self, size_t bytes_max):
        cdef size_t size
        cdef bytes data = b""
        if self.is_notified:
            self.is_notified, self.requests_left = False, pipelined_max
        if self.unsent.size == 0 and self.call is not None and self.call.is_blocked:
            self.call.is_blocked = False
            self.call_back(self.call.listener, ())
        if self.unsent.size == 0 and self.input_.size:
            self.parse_buffered()
        size = min(self.unsent.size - self.taken_bytes, bytes_max)
        if size:
            data = PyBytes_FromStringAndSize(<const char *>self.unsent.data + self.taken_bytes, size)
            self.taken_bytes += size
            if self.taken_bytes == self.unsent.size:
                self.taken_bytes = 0
                buffer_recycle(&self.unsent)
        elif self.input_.size and self.requests_left == 0:
            self.wake()
        self.count_memory()
        return data

    def resume(self):
        if self.call is not None:
            self.call_back(self.on_call, (self.call,))
        return False

    @property
    def reading_paused(self):
        return self.is_reading_paused()

    cdef bint is_reading_paused(self) noexcept:
        # Reading continues during a request, to notice if the peer disconnects.
        return self.input_.size - self.parsed_bytes >= buffered_bytes_max

    @property
    def finished(self):
        return self.is_finished()

    cdef bint is_finished(self) noexcept:
        return self.unsent.size == 0 and not self.is_busy and (
            self.is_closed or (self.has_eof and self.input_.size == 0))

    cdef bint is_receiving(self) noexcept:
        return self.parser.stream != NULL and not self.is_busy

    def end_input(self):
        self.has_eof = True

    def start_drain(self):
        self.is_draining = True

    def end_events(self, bytes last_event not None):
        cdef Http1Call call = self.call
        if call is None or not call.sends_events:
            return False
        if not call.is_amid_event:
            call.send_data(last_event, encoded=False)
            write_end(&self.unsent, &self.framing)
        self.is_closed = True
        self.cancel_call()
        self.wake()
        return True

    def end_drain(self):
        if not self.is_busy and not (self.is_receiving() and self.parser.has_headers):
            self.is_closed = True
            self.drop_request()
            self.wake()

    def close(self):
        self.is_closed = True
        self.drop_request()
        buffer_free(&self.input_)
        buffer_free(&self.unsent)
        self.parsed_bytes = self.taken_bytes = 0
        self.cancel_call()
        self.count_memory()

    cpdef Py_ssize_t sweep(self, double now) except -1:
        cdef Stream *stream = self.parser.stream
        if not self.is_receiving():
            return 0
        if not self.parser.has_headers:
            if stream.marked_s == 0.0:
                stream.marked_s = now
            elif now - stream.marked_s >= headers_s_max:
                self.is_broken = True
        elif self.body_begun_s == 0.0:
            self.body_begun_s = stream.marked_s = now
            stream.marked_bytes = stream.body.size
        elif now - self.body_begun_s >= body_s_max:
            self.refuse(408)
        elif stream.body.size >= stream.marked_bytes + progress_bytes_min:
            stream.marked_s, stream.marked_bytes = now, stream.body.size
        elif now - stream.marked_s >= request_idle_s_max:
            self.refuse(408)
        return 1

    # -- requests --------------------------------------------------------------------------------

    cdef bint may_parse(self) noexcept:
        if self.is_streaming:
            return len(self.call.body) < <Py_ssize_t>buffered_bytes_max and not self.is_closed and not self.is_broken
        return (not self.is_busy and not self.is_closed and not self.is_broken
                and self.requests_left > 0 and self.unsent.size < unsent_bytes_max)

    cdef int parse(self, Slice *rest) except -1:
        """Parse and serve requests, until one has to wait or a limit is reached."""
        cdef Parsed parsed
        self.is_running = True
        try:
            while rest.size and self.may_parse():
                parsed = parser_run(&self.parser, rest)
                if self.is_streaming:
                    self.pass_body(parsed)
                    continue
                if parsed == PARSED_FAULT:
                    self.refuse(self.parser.fault_status)
                    break
                # Also for a complete request: Java's clients wait for this even without a body.
                if self.parser.awaits_continue and self.parser.has_headers:
                    self.parser.awaits_continue = False
                    self.is_broken = append_text(&self.unsent, "HTTP/1.1 100 Continue\r\n\r\n") < 0
                if parsed == PARSED_REQUEST:
                    self.requests_left -= 1
                    self.serve()
                elif self.is_streamed():
                    self.is_busy = self.is_streaming = True
                    self.leave_to_python(self.parser.stream.needs_check or not self.is_host_accepted(self.parser.stream))
        finally:
            self.end_batch()
        return 0

    cdef bint is_streamed(self) except -1:
        """Return whether Python gets the current request before its body is complete."""
        cdef const Stream *stream = self.parser.stream
        if stream == NULL or not self.parser.has_headers or self.handler is None or not self.handler.streamed_paths:
            return False
        return stream_text(stream, stream.path)[:stream.path.size].partition(b"?")[0] in self.handler.streamed_paths

    cdef int pass_body(self, Parsed parsed) except -1:
        """Pass the next part of a streamed body to its call."""
        cdef Stream *stream = self.parser.stream
        cdef Http1Call call = self.call
        if parsed == PARSED_FAULT:
            self.is_broken = True
            return 0
        call.body += PyBytes_FromStringAndSize(<const char *>stream.body.data, stream.body.size)
        buffer_recycle(&stream.body)
        if parsed == PARSED_REQUEST:
            call.ended_before, self.is_streaming = True, False
            self.drop_request()
        return self.call_back(call.listener, ())

    cdef int end_batch(self) except -1:
        self.is_running = False
        if self.handler_asked:
            self.handler_asked = False
            self.handler.on_batch_end()
        return 0

    cdef int parse_buffered(self) except -1:
        cdef Slice rest = Slice(self.input_.data + self.parsed_bytes,
                                self.input_.size - self.parsed_bytes)
        self.parse(&rest)
        if rest.size == 0 or self.is_closed:
            self.parsed_bytes = 0
            buffer_recycle(&self.input_)
        elif 2 * rest.size <= self.input_.size:     # so each byte moves at most once on average
            memmove(self.input_.data, rest.data, rest.size)
            self.input_.size, self.parsed_bytes = rest.size, 0
        else:
            self.parsed_bytes = self.input_.size - rest.size
        return 0

    cdef int serve(self) except -1:
        """Pass the complete request to the native handler, or else to Python."""
        cdef Stream *stream = self.parser.stream
        cdef bint needs_check = stream.needs_check or not self.is_host_accepted(stream)
        cdef Reply reply
        cdef int outcome
        self.is_busy = True
        if needs_check or self.handler is None or not self.handler.wants_plain(stream):
            return self.leave_to_python(needs_check)
        if buffer_reserve(&stream.response, PREFIX_BYTES) < 0:
            return self.refuse(500)
        reply_begin(&reply, <PyObject *>self, stream)
        outcome = self.ask_handler(&reply)
        reply_end(&reply)
        self.requests_left = max(self.requests_left - <Py_ssize_t>(reply.cost // REQUEST_COST), 0)
        if outcome == FALLBACK:
            return self.leave_to_python(False)
        if outcome == ERROR:
            return self.refuse(500)
        if outcome == PENDING:
            stream.slot = reply.slot
            buffer_recycle(&stream.body)
            return 0
        if outcome == SET_ASIDE:
            stream.slot = reply.slot
            return 0
        return self.send_native(reply.data, reply.size, reply.status, reply.message)

    cdef bint is_host_accepted(self, const Stream *stream) except -1:
        cdef const char *host = <const char *>stream_text(stream, stream.authority)
        cdef Py_ssize_t size = stream.authority.size
        if self.accepts_host is None or (
                self.trusted_host is not None and size == PyBytes_GET_SIZE(self.trusted_host)
                and memcmp(host, PyBytes_AS_STRING(self.trusted_host), size) == 0):
            return True
        if not self.accepts_host(host[:size]):
            return False
        self.trusted_host = host[:size]
        return True

    cdef int ask_handler(self, Reply *reply) noexcept:
        # After an exception, Python's unraisable hook logs it and the result is 0, ERROR.
        self.handler_asked = True
        cdef int outcome = self.handler.on_plain(reply)
        return self.handler.on_batched(reply.batch_index, reply) if outcome == BATCHED else outcome

    cdef int leave_to_python(self, bint needs_check) except -1:
        cdef Stream *stream = self.parser.stream
        cdef const char *text = <const char *>stream.headers.data
        cdef Http1Call call = Http1Call.__new__(Http1Call)
        call.session, call.ended_before, call.needs_check = self, not self.is_streaming, needs_check
        call.path = (text + stream.path.offset)[:stream.path.size]
        call.method = (text + stream.method.offset)[:stream.method.size]
        call.authority = (text + stream.authority.offset)[:stream.authority.size]
        call.headers = list_headers(&stream.headers)
        call.body = PyBytes_FromStringAndSize(<const char *>stream.body.data, stream.body.size)
        self.call = call
        if self.is_streaming:
            buffer_recycle(&stream.body)
        else:
            self.drop_request()
        if self.scheduler is None or self.scheduler.admit(self):
            self.resume()
        return 0

    cdef void drop_request(self) noexcept:
        if self.parser.stream != NULL and self.parser.stream.slot != NULL:
            self.parser.stream.slot[0] = NULL
        self.body_begun_s = 0.0
        parser_drop(&self.parser)

    cdef int cancel_call(self) except -1:
        cdef Http1Call call = self.call
        self.call, self.is_busy, self.is_streaming = None, False, False
        if call is not None:
            call.session, call.failed_before = None, True
            self.call_back(call.listener, ())
        return 0

    cdef int call_back(self, object callback, tuple arguments) except -1:
        """Call *callback*; an exception in it only fails this connection."""
        try:
            if callback is not None:
                callback(*arguments)
        except Exception:
            logger.exception("the handler of an HTTP/1.1 request failed")
            if self.call is not None and not self.call.has_begun:
                self.refuse(500)
            else:
                self.is_broken = True
            self.wake()
        return 0

    # -- responses -------------------------------------------------------------------------------

    cdef void respond_to_pending(self, Stream *stream, const void *message, size_t size, int code,
                                 const char *text) noexcept:
        self.send_native(<const uint8_t *>message, size, code, text)
        self.wake()

    cdef void serve_again(self, Stream *stream) noexcept:
        stream.slot[0] = NULL
        stream.slot = NULL
        self.is_running = True
        try:
            self.serve()
        finally:
            self.end_batch()
            self.wake()

    cdef int send_native(self, const uint8_t *message, size_t size, int code,
                         const char *text) noexcept:
        cdef Stream *stream = self.parser.stream
        if self.handler.write_plain(stream, message, size, code, text) < 0:
            self.is_broken = True
        else:
            self.send_head(&stream.trailers, stream.response.size)
            if write_body(&self.unsent, &self.framing, stream.response.data,
                          stream.response.size) < 0:
                self.is_broken = True
        self.end_response()
        return 0

    cdef int refuse(self, int status) except -1:
        """Respond with an error of HTTP itself, and close the connection."""
        cdef Buffer pairs = [NULL, 0, 0]
        error = FAULTS[status]
        text = str(error)
        if status == 400 and self.parser.fault != NULL:
            text = f"{text}: {self.parser.fault.decode()}"
            if "in url" in text or "Expected HTTP/," in text:
                text += "; percent-encode spaces, control characters and non-ASCII characters"
        cdef bytes body = as_json(error.replace(text))
        add_pairs(&pairs, [(b":status", b"%d" % status), (b"content-type", b"application/json")])
        self.parser.keeps_alive, self.was_cut_short, self.fault = False, status == 413, text
        self.send_head(&pairs, len(body))
        buffer_free(&pairs)
        if write_body(&self.unsent, &self.framing, PyBytes_AS_STRING(body), len(body)) < 0:
            self.is_broken = True
        self.end_response()
        return 0

    cdef int send_head(self, const Buffer *pairs, Py_ssize_t body_size) noexcept:
        self.framing.is_head, self.framing.is_old = self.parser.is_head, self.parser.is_old
        self.framing.closes = self.is_draining or not self.parser.keeps_alive or self.is_streaming and body_size != UNKNOWN_SIZE
        if write_head(&self.unsent, &self.framing, pairs, body_size) < 0:
            self.is_broken = True
        return 0

    cdef void end_response(self) noexcept:
        if self.call is not None:
            self.call.session = None
            self.call = None
        self.drop_request()
        self.is_closed |= self.framing.closes or self.is_streaming     # the rest of the body is not read
        self.was_cut_short |= self.is_streaming
        self.is_busy = self.is_streaming = self.parser.is_head = False
        self.idle_since_s = coarse_ns() / 1e9

    cdef int wake(self) except -1:
        self.count_memory()
        if not self.is_running and not self.is_notified:
            self.is_notified = True
            self.on_output()
        return 0

    cdef void count_memory(self) noexcept:
        cdef const Stream *stream = self.parser.stream
        cdef size_t received = self.input_.capacity if self.input_.size else 0
        cdef size_t unsent = self.unsent.capacity if self.unsent.size else 0
        if stream != NULL:
            received += stream.headers.capacity + stream.body.capacity
            received += self.parser.name.capacity + self.parser.value.capacity
        if self.call is not None:
            received += PyBytes_GET_SIZE(self.call.body)
        budget.received += received - self.budgeted_received
        budget.unsent += unsent - self.budgeted_unsent
        self.budgeted_received, self.budgeted_unsent = received, unsent
        self.held_bytes = received + unsent
