"""The streams of an HTTP/2 connection on the server side, with libnghttp2.

This module has no socket and no clock. Calls that the NativeHandler wants, gRPC or plain HTTP, are
served in libnghttp2's callbacks, without Python objects. Streams of all other calls are put in
the list *changed*, and the session passes them to Python. All code runs with the GIL, on the thread
that owns the session; `nogil` only makes Cython check that it uses no Python objects.
"""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.string cimport memcmp, memcpy, strlen

from regatta.base import limits
from regatta.base.error_encoding import pack_status
from regatta.base.errors import Code, Reason

from regatta.base.http2._abuse_limits cimport is_header_abuse
from regatta.base.http2._budget cimport Budget, budget_is_busy, budget_is_spent, process_budget
from regatta.base.http2._callbacks cimport on_block, on_read, set_callbacks
from regatta.base.http2._direct cimport forget_data, is_amid_headers, send_direct
from regatta.base.http2._flow_control cimport flow_grant, flow_init, flow_reserve, flow_update
from regatta.base.http2._frame_checks cimport frame_checks_init, frame_checks_pass
from regatta.base.http2._grpc cimport (
    CONTENT_PLAIN, INTERNAL, content_kind,
)
from regatta.base.http2._handler cimport NativeHandler
from regatta.base.http2._headers cimport (
    RESPONSE_HEADERS_MAX, begin_count, begin_headers, set_header, set_plain_headers,
)
from regatta.base.http2._linked_list cimport link_alone, link_append, link_init, link_remove
from regatta.base.http2._memory cimport block_memory
from regatta.base.http2._native_calls cimport respond_to_batched, decline, send_plain, serve_native
from regatta.base.http2._responses cimport send_error, send_grpc_error, send_http_error, with_outcome
from regatta.base.http2._nghttp2_h cimport *
from regatta.base.http2._output_limit cimport (
    calls_must_wait, output_limit_credit, output_limit_init, output_limit_update,
)
from regatta.base.http2._plain_responses cimport has_short_head, write_plain_response
from regatta.base.http2._request_cache cimport cache_free, cache_keep, set_recall
from regatta.base.http2._request_checks cimport Fault, check_grpc, check_plain
from regatta.base.http2._short_responses cimport (
    close_stream, encode_blocks, is_between_frames, take_response, write_response,
)
from regatta.base.http2._stream cimport (
    FAULT_TEXT_BYTES, PREFIX_BYTES, SCAN_FINE, Source, Stream, stream_respond, stream_fault,
    stream_free, stream_header, stream_new, stream_prefix, stream_receive, stream_scan, stream_slim,
    stream_text,
)
from regatta.base.http2._window cimport WINDOW_BYTES
from regatta.base.http2._work_limit cimport READ_COST_MAX, READ_SHARE, work_must_wait
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_recycle, buffer_reserve

cdef int CONNECTION_OVERLOADED = pack_status(Code.RESOURCE_EXHAUSTED, Reason.OVERLOADED)
cdef int NODE_OVERLOADED = pack_status(Code.UNAVAILABLE, Reason.OVERLOADED)

cdef enum:
    CONNECTION_WINDOW_BYTES = 16 << 20
    HEADER_OVERHEAD_BYTES = 32                  # of each header, RFC 9113, 6.5.2
    RESETS_BURST = 20_000                       # legitimate clients may cancel thousands of calls
    RESETS_PER_S = 1_000
    # Unacknowledged SETTINGS and PINGs. Each SETTINGS frame may change every stream.
    ACKS_MAX = 100
    IS_IDLE = 1                                 # tags a stream's user data as a Source pointer
    IDLE_BYTES = 512                            # memory of an idle stream, including libnghttp2's
    NARROW_BYTES = 16384                        # smaller windows count as closed if much is unsent

cdef extern from "Python.h" nogil:
    Py_ssize_t bytes_size "PyBytes_GET_SIZE"(void *)
    const char *bytes_data "PyBytes_AS_STRING"(void *)

cdef size_t message_bytes_max = limits.request_bytes_max
cdef size_t body_bytes_max = limits.rest_body_bytes_max
cdef size_t received_bytes_max = limits.connection_received_bytes_max
cdef size_t stalled_bytes_max = limits.connection_stalled_bytes_max
cdef size_t large_bytes_max = limits.connection_large_bytes_max
cdef size_t header_list_bytes_max = limits.header_list_bytes_max

cdef const char *MEMORY_SPENT = (
    "the memory for requests and responses is used up by other clients: try again later")
cdef const char *TOO_MUCH_RECEIVED = (
    "too much incomplete request data on this connection: finish some requests, or open another")

# The result of collect_output() and its limit, shared by all connections, since they are only used
# during a call.
cdef Buffer collected
cdef size_t collected_bytes_max
cdef bint collected_enough

cdef Budget *budget = process_budget()

cdef nghttp2_session_callbacks *CALLBACKS
cdef nghttp2_option *OPTIONS


cdef inline size_t message_limit(NativeHandler handler, const Stream *stream) noexcept nogil:
    if handler is None or handler.large_prefix is None:
        return message_bytes_max
    cdef size_t size = bytes_size(<void *>handler.large_prefix)
    if stream.path.size < size or memcmp(stream_text(stream, stream.path), bytes_data(<void *>handler.large_prefix), size):
        return message_bytes_max
    return max(handler.large_bytes_max, message_bytes_max)


@cython.final
cdef class Streams(Responder):
    """The streams of a connection. _streams.pxd describes its members."""

    def __cinit__(self, NativeHandler handler, Scheduler scheduler, object on_output,
                  uint32_t streams_max):
        cdef nghttp2_settings_entry[3] settings
        link_init(&self.live, NULL)
        link_init(&self.changed, NULL)
        link_init(&self.postponed, NULL)
        link_init(&self.decompress_wait, NULL)
        link_init(&self.responded, NULL)
        link_init(&self.batched, NULL)
        link_init(&self.resting, NULL)
        link_init(&self.idle, NULL)
        link_init(&self.new_calls, NULL)
        flow_init(&self.flow_control, large_bytes_max)
        frame_checks_init(&self.frame_checks)
        output_limit_init(&self.output_limit)
        self.handler, self.scheduler, self.on_output = handler, scheduler, on_output
        self.output_due = True
        if scheduler is not None:
            self.work_limit.shared = &scheduler.work
        if nghttp2_session_server_new3(&self.h2, CALLBACKS, <void *>self, OPTIONS, block_memory()):
            raise MemoryError
        set_recall(self.h2, on_block)
        settings[0] = [NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, streams_max]
        settings[1] = [NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES]
        settings[2] = [NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, header_list_bytes_max]
        if (nghttp2_submit_settings(self.h2, 0, settings, 3)
                or nghttp2_session_set_local_window_size(self.h2, 0, 0, CONNECTION_WINDOW_BYTES)):
            raise MemoryError

    def __dealloc__(self):
        # No stream has a Call here, since a Call keeps this object alive.
        self.close()
        buffer_free(&self.trusted_host)

    cdef void close(self) noexcept:
        # Closing a stream may open the windows of others, which must not call libnghttp2 any more.
        cdef nghttp2_session *h2 = self.h2
        self.h2 = NULL
        nghttp2_session_del(h2)
        # libnghttp2 does not call on_stream_closed for streams that it deletes with a session.
        while not link_alone(&self.live):
            self.stream_closed(<Stream *>self.live.after.owner, True)
        while not link_alone(&self.idle):
            self.forget_idle(<Source *>self.idle.after.owner)
        self.held_bytes -= self.ready.size
        buffer_free(&self.ready)
        cache_free(&self.request_cache)
        update_budget(self, budget)

    cdef int wake(self) except -1:
        cdef bint due = self.output_due
        if self.is_running or self.h2 == NULL:
            return 0
        if self.scheduler is None:
            due = due or self.has_postponed()
        else:
            self.queue_up()
            if self.work_limit.read_cost >= READ_SHARE and self.has_postponed():
                due = self.output_due = True
        if due and not self.is_notified:
            self.is_notified = True
            self.on_output()
        return 0

    cdef int queue_up(self) except -1:
        cdef Scheduler scheduler = self.scheduler
        cdef object session
        # Reads need no turn in the queue, where others would wait behind them.
        if not self.is_queued and self.has_postponed() and not (
                self.work_limit.read_cost >= READ_SHARE and link_alone(&self.decompress_wait)):
            session = self.session()
            if session is not None:
                self.is_queued = True
                scheduler.work.waiting_count += 1
                scheduler.enqueue(session)
        # A small cost of reads is carried over, which saves a call of Python.
        if not scheduler.is_notified and (scheduler.work.unpacked_bytes or scheduler.work.packed_bytes
                                          or scheduler.work.read_cost >= READ_COST_MAX // 4):
            scheduler.is_notified = True
            scheduler.reset_soon()
        return 0

    cdef bint has_postponed(self) noexcept nogil:
        """Return whether requests wait for the next iteration."""
        return not link_alone(&self.decompress_wait) or (
            not link_alone(&self.postponed) and not calls_must_wait(&self.output_limit))

    # -- bytes in and out ------------------------------------------------------------------------

    cdef int receive(self, const uint8_t *data, size_t size) noexcept nogil:
        cdef int error_code = NGHTTP2_NO_ERROR
        cdef size_t good_size = frame_checks_pass(&self.frame_checks, data, size, &error_code)
        if nghttp2_session_mem_recv2(self.h2, data, good_size) < 0:
            return self.reset_overflown() if self.overflown_id else -1
        # Only the windows of streams limit the peer, so the connection's window is opened at once.
        if nghttp2_session_consume_connection(self.h2, self.consumed_bytes):
            return -1
        self.progress.moved_bytes += self.consumed_bytes
        self.consumed_bytes = 0
        if good_size == size:
            return 0
        return nghttp2_session_terminate_session(self.h2, error_code)

    cdef int reset_overflown(self) noexcept nogil:
        """Reset the stream whose window the peer has made too large, and close the connection."""
        if nghttp2_submit_rst_stream(self.h2, 0, self.overflown_id, NGHTTP2_FLOW_CONTROL_ERROR):
            return -1
        return self.end_connection(NGHTTP2_FLOW_CONTROL_ERROR, b"")

    cdef bytes take_output(self, size_t bytes_max):
        cdef bytes taken
        if self.ready.size and not is_amid_headers(self.h2):
            taken = self.take_ready()
        else:
            self.collect_output(bytes_max)
            taken = PyBytes_FromStringAndSize(<const char *>collected.data, collected.size)
        output_limit_credit(&self.output_limit, PyBytes_GET_SIZE(taken))
        self.output_limit.is_stalled = (
            not self.output_due and self.output_limit.unsent_bytes > self.output_limit.reset_bytes)
        self.update_output_limit()
        while not link_alone(&self.resting):
            self.make_idle(<Stream *>self.resting.after.owner)
        return taken

    cdef bytes take_ready(self):
        """Take the queued messages for idle streams."""
        cdef bytes taken = PyBytes_FromStringAndSize(<const char *>self.ready.data, self.ready.size)
        self.output_limit.unsent_bytes -= self.ready.size
        self.held_bytes -= self.ready.size
        self.progress.moved_bytes += self.ready.size
        self.ready_bytes = self.ready.size
        buffer_free(&self.ready)
        self.output_due = nghttp2_session_want_write(self.h2) or not link_alone(&self.responded)
        return taken

    cdef int collect_output(self, size_t bytes_max) noexcept nogil:
        """Move about *bytes_max* bytes of output from libnghttp2 to *collected*."""
        global collected_bytes_max, collected_enough
        cdef const uint8_t *data
        cdef Py_ssize_t size
        collected.size = 0
        collected_bytes_max, collected_enough = bytes_max, False
        while collected.size < bytes_max and not collected_enough:
            if not link_alone(&self.responded) and is_between_frames(self.h2):
                if self.send_responses() == 0:
                    continue
                size = -1
            else:
                size = nghttp2_session_mem_send2(self.h2, &data)
            if size < 0 or buffer_append(&collected, data, size) < 0:
                self.broken = True
                self.output_due = False
                return 0
            if size == 0 and not collected_enough:
                self.output_due = False
                return 0
        return 0

    cdef void update_output_limit(self) noexcept nogil:
        output_limit_update(
            &self.output_limit,
            nghttp2_session_get_remote_window_size(self.h2) <= 0
            or nghttp2_session_get_remote_settings(
                self.h2, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE) == 0)

    # -- called by libnghttp2 --------------------------------------------------------------------

    cdef inline Stream *find(self, int32_t stream_id) noexcept nogil:
        """Return the stream with an id, which is nearly always the same as the last time.

        Return NULL if it is closed or idle.
        """
        cdef void *found
        if self.latest == NULL or self.latest.id != stream_id:
            found = nghttp2_session_get_stream_user_data(self.h2, stream_id)
            self.latest = NULL if <size_t>found & IS_IDLE else <Stream *>found
        return self.latest

    cdef int headers_begun(self, int stream_id) noexcept nogil:
        cdef Stream *stream
        if self.drained:
            # The final GOAWAY lets the peer retry this call, so it must not run. libnghttp2 only
            # ignores new streams once that frame has left its queue.
            self.incoming = NULL
            return 0
        stream = stream_new(stream_id)
        if stream == NULL:
            return NGHTTP2_ERR_CALLBACK_FAILURE
        link_append(&self.live, &stream.live)
        self.call_count += 1
        self.incoming = self.latest = stream
        return nghttp2_session_set_stream_user_data(self.h2, stream_id, stream)

    cdef int header_received(self, Stream *stream, const uint8_t *name, size_t name_size,
                             const uint8_t *value, size_t value_size) noexcept nogil:
        cdef bint was_too_long = stream.headers_overflow
        stream.header_list_bytes += name_size + value_size + HEADER_OVERHEAD_BYTES
        if stream.header_list_bytes > header_list_bytes_max:
            stream.headers_overflow = True
            buffer_free(&stream.headers)
            if is_header_abuse(&self.abuse_limits, stream, not was_too_long):
                return self.terminate(NGHTTP2_ENHANCE_YOUR_CALM)
            return 0
        if stream_header(stream, name, name_size, value, value_size) < 0:
            return NGHTTP2_ERR_CALLBACK_FAILURE
        if name_size == 15 and memcmp(name, b"regatta-max-age", 15) == 0:
            stream.needs_check = True       # this makes a call wait, which needs Python
        return 0

    cdef int data_received(self, Stream *stream, bint last, const uint8_t *data,
                           size_t size) noexcept nogil:
        self.consumed_bytes += size
        if stream == NULL:
            return 0
        if stream.finished:
            # The response is complete: drop the rest of the request, up to a limit.
            stream.discarded_bytes += size
            if not stream.grpc and stream.discarded_bytes > body_bytes_max:
                self.reset(stream, NGHTTP2_NO_ERROR)
            self.update_window(stream)
            return 0
        if stream_receive(stream, data, size) < 0:
            return NGHTTP2_ERR_CALLBACK_FAILURE
        stream.moved_bytes += size
        count_memory(self, stream)
        if (self.held_bytes > self.output_limit.unsent_bytes + self.endless_bytes + received_bytes_max
                and not stream.reserved_bytes):
            return send_error(self, stream, 429, with_outcome(stream, CONNECTION_OVERLOADED), TOO_MUCH_RECEIVED)
        if stream.grpc:
            if self.messages_received(stream) < 0:
                return NGHTTP2_ERR_CALLBACK_FAILURE
        elif stream.body.size > body_bytes_max:
            return send_http_error(self, stream, 413)
        elif stream.may_be_silent:
            self.notify(stream)
        if not last:
            self.update_window(stream)
        return 0

    cdef int frame_received(self, const nghttp2_frame *frame) noexcept nogil:
        cdef Stream *stream
        cdef int failed = 0
        if frame.hd.type == NGHTTP2_DATA or frame.hd.type == NGHTTP2_HEADERS:
            stream = self.find(frame.hd.stream_id)
            if stream == NULL:
                return 0
            if frame.hd.type == NGHTTP2_HEADERS and frame.headers.cat == NGHTTP2_HCAT_REQUEST:
                self.incoming = NULL
                cache_keep(&self.request_cache, self.h2, stream)
                failed = self.request_begun(stream)
            if frame.hd.flags & NGHTTP2_FLAG_END_STREAM and failed >= 0:
                failed = self.request_ended(stream)
        elif frame.hd.type == NGHTTP2_WINDOW_UPDATE or frame.hd.type == NGHTTP2_SETTINGS:
            self.output_limit.window_updated = True
        elif frame.hd.type == NGHTTP2_PING and frame.hd.flags & NGHTTP2_FLAG_ACK:
            # The peer has received the first GOAWAY, so no more calls are in transit.
            failed = self.send_goaway(NGHTTP2_NO_ERROR, b"")
        elif frame.hd.type == NGHTTP2_PING:
            self.abuse_limits.ping_count += 1
        return NGHTTP2_ERR_CALLBACK_FAILURE if failed < 0 else 0

    cdef int data_sent(self, Stream *stream, const uint8_t *frame_header,
                       size_t size) noexcept nogil:
        global collected_enough
        if (buffer_append(&collected, frame_header, 9) < 0
                or buffer_append(&collected, stream.response.data + stream.sent, size) < 0):
            return NGHTTP2_ERR_CALLBACK_FAILURE
        stream.sent += size
        stream.moved_bytes += size
        self.progress.moved_bytes += size
        self.output_limit.unsent_bytes -= size
        count_unsent(self, stream)
        if stream.sent == stream.response.size:
            stream.sent = 0
            if stream.source != NULL:
                buffer_free(&stream.response)   # it may be long until the next message
                stream.source.on_sent(stream.source)
            else:
                buffer_recycle(&stream.response)
            count_memory(self, stream)
            # A stream of requests may get many responses that no task waits for.
            if stream.dispatched and not stream.finished and (stream.is_blocked or not stream.may_be_silent):
                self.notify(stream)
        if collected.size >= collected_bytes_max:
            collected_enough = True
            return NGHTTP2_ERR_PAUSE
        return 0

    cdef int stream_closed(self, Stream *stream, bint failed) noexcept nogil:
        link_remove(&stream.live)
        link_remove(&stream.postponed)
        link_remove(&stream.responded)
        link_remove(&stream.window_wait)
        link_remove(&stream.decompress_wait)
        if self.incoming == stream:
            self.incoming = NULL
        if self.latest == stream:
            self.latest = NULL
        stream.closed = True
        stream.failed = stream.failed or failed or not stream.finished
        self.output_limit.reset_bytes += stream.response.size - stream.sent
        self.call_count -= 1
        self.outstanding_count -= stream.ended
        self.held_bytes -= stream.counted_bytes
        self.endless_bytes -= stream.endless_bytes
        count_unsent(self, stream)
        if flow_reserve(&self.flow_control, self.h2, stream, 0):
            self.output_due = True
        if stream.slot != NULL:
            stream.slot[0] = NULL
            stream.slot = NULL
        if stream.source != NULL:
            stream.source.on_closed(stream.source)
            stream.source = NULL
        if stream.call != NULL:
            link_append(&self.changed, &stream.changed)
        else:
            link_remove(&stream.changed)
            stream_free(stream)
        return 0

    # -- received requests -----------------------------------------------------------------------

    cdef int request_begun(self, Stream *stream) noexcept nogil:
        """Process complete headers: choose the handler or Python, or reject the call."""
        cdef int kind
        count_memory(self, stream)
        if stream.headers_overflow:
            return send_http_error(self, stream, 431)
        if self.checks_hosts and not self.is_trusted(stream):
            stream.needs_check = True
        kind = content_kind(stream_text(stream, stream.content_type), stream.content_type.size)
        stream.grpc = kind != CONTENT_PLAIN
        if budget_is_spent(budget) and self.held_bytes > stalled_bytes_max:
            budget.refusals += 1
            return send_error(self, stream, 503, with_outcome(stream, NODE_OVERLOADED), MEMORY_SPENT)
        return self.grpc_begun(stream, kind) if stream.grpc else self.plain_begun(stream)

    cdef bint is_trusted(self, const Stream *stream) noexcept nogil:
        cdef const Buffer *trusted = &self.trusted_host
        return (trusted.size > 0 and stream.authority.size == trusted.size
                and memcmp(stream_text(stream, stream.authority), trusted.data, trusted.size) == 0)

    cdef int grpc_begun(self, Stream *stream, int kind) noexcept nogil:
        cdef Fault fault
        if not check_grpc(stream, kind, &fault):
            return send_grpc_error(self, stream, fault.http_status, with_outcome(stream, fault.code), fault.text)
        stream.message_bytes_max = message_limit(self.handler, stream)
        if self.handler is not None and not stream.needs_check and self.handler.wants(
                <const char *>stream_text(stream, stream.path), stream.path.size):
            stream.native = True
            stream_slim(stream)
            count_memory(self, stream)
            return 0
        return self.leave_to_python(stream)

    cdef int plain_begun(self, Stream *stream) noexcept nogil:
        cdef nghttp2_nv[1] headers
        cdef int http_status = check_plain(stream)
        if http_status > 100:
            return send_http_error(self, stream, http_status)
        if http_status == 100:          # RFC 9110, 10.1.1
            set_header(&headers[0], ":status", b"100", 3, True)
            self.output_due = True
            if nghttp2_submit_headers(self.h2, 0, stream.id, NULL, headers, 1, NULL) < 0:
                return -1
        if self.handler is not None and not stream.needs_check and self.handler.wants_plain(stream):
            stream.native = True
            return 0
        return self.leave_to_python(stream)

    cdef int messages_received(self, Stream *stream) noexcept nogil:
        cdef char[FAULT_TEXT_BYTES] text
        cdef uint32_t count_before = stream.message_count
        cdef int scan = stream_scan(stream)
        if scan != SCAN_FINE:
            return send_grpc_error(
                self, stream, 200, with_outcome(stream, stream_fault(stream, scan, text)), text)
        if stream.native and stream.message_count and stream.scanned < stream.body.size:
            # A call with more than one message is not unary.
            stream.native = False
            return self.leave_to_python(stream)
        if stream.dispatched and (stream.message_count > count_before or (
                stream.message_count == 1 and stream.scanned < stream.body.size)):
            self.notify(stream)
        return 0

    cdef int request_ended(self, Stream *stream) noexcept nogil:
        stream.ended = True
        self.outstanding_count += 1
        if stream.finished:
            if stream.sent < stream.response.size:
                return 0
            # curl ends its request early after an error response, and then sleeps until it receives
            # anything. So send a PING.
            return self.ping()
        if stream.grpc and stream.scanned < stream.body.size:
            return send_grpc_error(
                self, stream, 200, with_outcome(stream, INTERNAL), b"the request ended in the middle of a message")
        if stream.native:
            if stream.message_count == 1 or not stream.grpc:
                return self.admit(stream)
            stream.native = False
            return self.leave_to_python(stream)
        self.notify(stream)
        return 0

    cdef void update_window(self, Stream *stream) noexcept nogil:
        if stream.closed:
            return
        count_memory(self, stream)
        if flow_update(&self.flow_control, self.h2, stream):
            self.output_due = True

    cdef void grant_windows(self) noexcept nogil:
        if flow_grant(&self.flow_control, self.h2):
            self.output_due = True

    cdef void abandon_request(self, Stream *stream) noexcept nogil:
        stream.taken = stream.scanned = 0
        buffer_recycle(&stream.body)
        link_remove(&stream.window_wait)
        link_remove(&stream.decompress_wait)
        if stream.call == NULL:
            link_remove(&stream.postponed)
        self.update_window(stream)

    # -- passing calls to the handler or to Python -----------------------------------------------

    cdef int leave_to_python(self, Stream *stream) noexcept nogil:
        stream.dispatched = True
        return self.admit(stream)

    cdef int admit(self, Stream *stream) noexcept nogil:
        """Serve the call, or postpone it until the limits for output and iterations allow it."""
        if (calls_must_wait(&self.output_limit)
                or (stream.native and work_must_wait(&self.work_limit, stream))):
            link_append(&self.postponed, &stream.postponed)
            return 0
        return self.serve(stream)

    cdef int serve(self, Stream *stream) noexcept nogil:
        if stream.native:
            return serve_native(self, stream)
        self.notify(stream)
        return 0

    cdef void respond_to_pending(self, Stream *stream, const void *message, size_t size, int code,
                                 const char *text) noexcept:
        # Sent uncompressed, since pending calls have small responses.
        cdef int failed
        stream.slot[0] = NULL
        stream.slot = NULL
        if not stream.grpc:
            failed = send_plain(self, stream, <const uint8_t *>message, size, code, text)
        elif code:
            failed = send_grpc_error(self, stream, 200, code, text)
        else:
            failed = stream_respond(stream, False, message, size)
            stream.finished = True
            self.output_limit.unsent_bytes += stream.response.size
            count_memory(self, stream)
            if failed == 0:
                self.submit_native(stream)
        if failed < 0:
            self.broken = self.output_due = True
        self.wake()

    cdef void decline_pending(self, Stream *stream, const void *message, size_t size) noexcept:
        stream.slot[0] = NULL
        stream.slot = NULL
        if buffer_reserve(&stream.body, PREFIX_BYTES + size) < 0:
            self.broken = self.output_due = True
        else:
            stream_prefix(stream.body.data, False, size)
            memcpy(stream.body.data + PREFIX_BYTES, message, size)
            stream.body.size = stream.scanned = PREFIX_BYTES + size
            count_memory(self, stream)
            decline(self, stream)
        self.wake()

    cdef void serve_again(self, Stream *stream) noexcept:
        # The next output serves all such calls in one batch, within the limits of the connection.
        stream.slot[0] = NULL
        stream.slot = NULL
        link_append(&self.postponed, &stream.postponed)
        self.output_due = True
        if not self.is_notified:
            self.is_notified = True
            self.on_output()

    # -- streams with a source -------------------------------------------------------------------

    cdef void attach(self, Stream *stream, Source *source) noexcept nogil:
        link_init(&source.idle, source)
        source.stream, source.id, stream.source = stream, stream.id, source
        count_unsent(self, stream)
        if stream.data_deferred:
            self.make_idle(stream)

    cdef Stream *take_back(self, Source *source) noexcept nogil:
        cdef Stream *stream = self.make_active(source)
        if stream != NULL:
            stream.source = NULL
            link_remove(&stream.postponed)
        return stream

    cdef int push(self, Source *source, const void *messages, size_t size) noexcept:
        cdef Stream *stream
        if source.stream != NULL or not send_direct(self, source.id, messages, size):
            stream = self.make_active(source)
            if (stream == NULL or buffer_append(&stream.response, messages, size) < 0
                    or self.resume_data(stream) < 0):
                return -1
            self.output_limit.unsent_bytes += size
            count_memory(self, stream)
        if not self.is_notified:
            self.wake()
        return 0

    cdef void make_idle(self, Stream *stream) noexcept nogil:
        """Free a stream that has nothing to send, if its request has ended."""
        cdef Source *source = stream.source
        link_remove(&stream.postponed)
        if (not stream.data_deferred or not stream.ended or stream.finished
                or not (stream.data_forgotten or forget_data(self.h2, stream.id))):
            return
        nghttp2_session_set_stream_user_data(self.h2, stream.id, <void *>(<size_t>source | IS_IDLE))
        source.stream = NULL
        link_append(&self.idle, &source.idle)
        link_remove(&stream.live)
        link_remove(&stream.changed)
        self.latest = NULL
        self.held_bytes += IDLE_BYTES - stream.counted_bytes
        if flow_reserve(&self.flow_control, self.h2, stream, 0):
            self.output_due = True
        stream_free(stream)

    cdef Stream *make_active(self, Source *source) noexcept nogil:
        """Return a source's stream, allocating it if it was idle; NULL if there is no memory."""
        cdef Stream *stream = source.stream
        if stream != NULL:
            return stream
        stream = stream_new(source.id)
        if stream == NULL:
            return NULL
        stream.grpc = stream.ended = stream.response_begun = True
        stream.data_deferred = stream.data_forgotten = True
        stream.source, source.stream = source, stream
        link_remove(&source.idle)
        link_append(&self.live, &stream.live)
        self.held_bytes -= IDLE_BYTES
        count_memory(self, stream)
        nghttp2_session_set_stream_user_data(self.h2, source.id, stream)
        return stream

    cdef int idle_closed(self, int32_t stream_id) noexcept nogil:
        """If the stream is idle, notify its source that it is closed."""
        cdef size_t found = <size_t>nghttp2_session_get_stream_user_data(self.h2, stream_id)
        return self.forget_idle(<Source *>(found - IS_IDLE)) if found & IS_IDLE else 0

    cdef int forget_idle(self, Source *source) noexcept nogil:
        link_remove(&source.idle)
        self.call_count -= 1
        self.outstanding_count -= 1
        self.held_bytes -= IDLE_BYTES
        source.on_closed(source)
        return 0

    cdef int serve_batched(self) noexcept nogil:
        return respond_to_batched(self)

    cdef int end_batch(self) noexcept nogil:
        respond_to_batched(self)
        if self.handler_asked:
            self.handler_asked = False
            self.handler.on_batch_end()
        return 0

    cdef void notify(self, Stream *stream) noexcept nogil:
        if link_alone(&stream.postponed):
            link_append(&self.changed, &stream.changed)

    # -- responses -------------------------------------------------------------------------------

    cdef int submit(self, Stream *stream, const nghttp2_nv *headers, size_t count,
                    bint with_data) noexcept nogil:
        cdef nghttp2_data_provider2 provider
        provider.source.ptr = stream
        provider.read_callback = on_read
        stream.response_begun = True
        self.output_due = True
        return nghttp2_submit_response2(self.h2, stream.id, headers, count,
                                        &provider if with_data else NULL)

    cdef void submit_native(self, Stream *stream) noexcept nogil:
        stream.response_begun = self.output_due = True
        link_append(&self.responded, &stream.responded)

    cdef int send_responses(self) noexcept nogil:
        cdef Stream *stream = <Stream *>self.responded.after.owner
        cdef int coding = stream.response_coding if stream.is_compressed else 0
        cdef const nghttp2_nv *headers = begin_headers(coding)
        cdef size_t count = begin_count(stream, coding)
        link_remove(&stream.responded)
        if not stream.grpc:
            return self.send_plain_response(stream)
        if not take_response(self.h2, stream.id, stream.response.size):
            return self.submit(stream, headers, count, True)
        if (encode_blocks(&self.response_blocks, self.h2, headers, count) < 0
                or write_response(&collected, &self.response_blocks, stream) < 0):
            return -1
        return self.close_responded(stream)

    cdef int send_plain_response(self, Stream *stream) noexcept nogil:
        cdef nghttp2_nv[RESPONSE_HEADERS_MAX] headers
        cdef size_t count = set_plain_headers(headers, &stream.trailers)
        if not has_short_head(stream, count) or not take_response(
                self.h2, stream.id, stream.response.size):
            return self.submit(stream, headers, count, stream.response.size > 0)
        if write_plain_response(&collected, &self.plain_indexes, self.h2, stream, headers,
                                count) < 0:
            return -1
        return self.close_responded(stream)

    cdef int close_responded(self, Stream *stream) noexcept nogil:
        stream.sent = stream.response.size
        self.progress.moved_bytes += stream.sent
        self.output_limit.unsent_bytes -= stream.sent
        return close_stream(self.h2, stream.id)

    cdef int resume_data(self, Stream *stream) noexcept nogil:
        cdef nghttp2_data_provider2 provider
        if not stream.data_deferred:
            return 0
        stream.data_deferred = False
        self.output_due = True
        if not stream.data_forgotten:
            return nghttp2_session_resume_data(self.h2, stream.id)
        stream.data_forgotten = False
        provider.source.ptr = stream
        provider.read_callback = on_read
        return nghttp2_submit_data2(self.h2, NGHTTP2_FLAG_END_STREAM, stream.id, &provider)

    cdef int reset(self, Stream *stream, uint32_t error_code) noexcept nogil:
        self.output_due = True
        return nghttp2_submit_rst_stream(self.h2, 0, stream.id, error_code)

    cdef inline int32_t window_of(self, const Stream *stream) noexcept nogil:
        if self.h2 == NULL:
            return 0
        return min(nghttp2_session_get_remote_window_size(self.h2),
                   nghttp2_session_get_stream_remote_window_size(self.h2, stream.id))

    cdef bint has_open_window(self, const Stream *stream) noexcept nogil:
        cdef int32_t window = self.window_of(stream)
        return window > 0 and (window >= NARROW_BYTES or not budget_is_busy(budget))

    # -- the end of the connection ---------------------------------------------------------------

    cdef bint is_finished(self) noexcept nogil:
        if self.h2 == NULL or self.broken:
            return True
        return ((self.input_closed or not nghttp2_session_want_read(self.h2))
                and not nghttp2_session_want_write(self.h2)
                and (link_alone(&self.responded) or not self.output_due))

    cdef bint can_respond(self) noexcept nogil:
        cdef Link *link = self.live.after
        cdef Stream *stream
        while link != &self.live:
            stream, link = <Stream *>link.owner, link.after
            if stream.ended and (stream.finished or stream.source == NULL) and (
                    self.window_of(stream) > 0
                    or stream.finished and stream.sent == stream.response.size):
                return True
        return False

    cdef int ping(self) noexcept nogil:
        self.output_due = True
        return nghttp2_submit_ping(self.h2, 0, NULL)

    cdef int start_drain(self) noexcept nogil:
        # The first GOAWAY asks the peer to use another connection, and on_frame_sent adds a PING.
        # The final one names the last accepted call. It is sent when the PING is acknowledged,
        # since then no more calls are in transit.
        self.draining = self.output_due = True
        return nghttp2_submit_shutdown_notice(self.h2)

    cdef int send_goaway(self, uint32_t error_code, const char *text) noexcept nogil:
        if self.h2 == NULL or not self.draining or self.drained:
            return 0
        self.drained = self.output_due = True
        return nghttp2_submit_goaway(
            self.h2, 0, nghttp2_session_get_last_proc_stream_id(self.h2), error_code,
            <const uint8_t *>text, strlen(text))

    cdef int end_connection(self, uint32_t error_code, const char *text) noexcept nogil:
        self.input_closed, self.draining, self.drained = True, True, False
        return self.send_goaway(error_code, text)

    cdef int terminate(self, uint32_t error_code) noexcept nogil:
        self.output_due = True
        return nghttp2_session_terminate_session(self.h2, error_code)


cdef int prepare() except -1:
    """Create the callbacks and options for all connections."""
    if nghttp2_session_callbacks_new(&CALLBACKS) or nghttp2_option_new(&OPTIONS):
        raise MemoryError
    set_callbacks(CALLBACKS)
    nghttp2_option_set_no_auto_window_update(OPTIONS, 1)
    nghttp2_option_set_stream_reset_rate_limit(OPTIONS, RESETS_BURST, RESETS_PER_S)
    nghttp2_option_set_max_outbound_ack(OPTIONS, ACKS_MAX)
    return 0


prepare()
