"""The server side of an HTTP/2 connection, without a socket or a clock.

Streams implements the protocol. The session passes calls to Python, and spreads expensive work over
iterations of the event loop.
"""
cimport cython
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport uint8_t, uint32_t

import logging
from weakref import ref

from regatta.base import limits
from regatta.base.error_encoding import DETAILS_TRAILER, as_grpc, native_error, pack_status
from regatta.base.errors import Code, Reason

from regatta.base.http2._abuse_limits cimport is_ping_abuse
from regatta.base.http2._budget cimport Budget, budget_is_tight, process_budget
from regatta.base.http2._call cimport Call, make_call
from regatta.base.http2._grpc cimport INTERNAL
from regatta.base.http2._handler cimport NativeHandler
from regatta.base.http2._linked_list cimport Link, link_alone, link_append, link_remove
from regatta.base.http2._nghttp2_h cimport (
    NGHTTP2_CANCEL, NGHTTP2_ENHANCE_YOUR_CALM, NGHTTP2_NO_ERROR,
)
from regatta.base.http2._output_limit cimport (
    OutputLimit, calls_must_wait, endless_must_wait, output_is_full,
)
from regatta.base.http2._responses cimport send_error, with_outcome
from regatta.base.http2._scheduler cimport Scheduler
from regatta.base.http2._stream cimport Stream, stream_compact, stream_free
from regatta.base.http2._streams cimport Streams, count_memory, update_budget
from regatta.base.http2._timeouts cimport (
    RESPONSE_TIMEOUT, QUEUE_TIMEOUT, REQUEST_TIMEOUT, check_timeout, headers_s_max, progress_idle_s,
)
from regatta.base.http2._work_limit cimport work_count, work_must_wait, work_renew

cdef int SLOW_REQUEST = pack_status(Code.DEADLINE_EXCEEDED, Reason.CLIENT_TOO_SLOW)
cdef int SLOW_READER = pack_status(Code.RESOURCE_EXHAUSTED, Reason.CLIENT_TOO_SLOW)

cdef uint32_t STREAMS_MAX = limits.streams_max

cdef enum:
    UNPACKED_IN_AN_ITERATION = 16   # waiting calls that get their turn in one iteration
    NOTIFIED_IN_A_BATCH = 16        # calls notified in one batch that they are writable again

cdef double CREDIT_S = 3.0          # without progress, after which the peer's credit is 0

cdef bytes TIMEOUT_TEXT = (
    f"the request made no progress for {limits.request_idle_s_max:g} s".encode())
cdef const char *NO_PROGRESS = TIMEOUT_TEXT
cdef const char *NOT_READ = "timed out waiting for other responses on this connection to be read"

cdef Budget *budget = process_budget()

logger = logging.getLogger("server")


@cython.final
cdef class Session:
    """The server side of an HTTP/2 connection. The stub describes its members."""

    def __cinit__(self, NativeHandler handler, object on_call, object on_output,
                  uint32_t streams_max=STREAMS_MAX):
        cdef Scheduler scheduler = getattr(on_call, "scheduler", None)
        self.on_call = on_call
        self.busy_calls_max = 0 if scheduler is None else scheduler.busy_calls_max
        self.streams = Streams(handler, scheduler, on_output, streams_max)
        self.streams.session = ref(self)

    # -- called by the owner ---------------------------------------------------------------------

    def receive(self, const uint8_t[::1] data):
        if data.shape[0] > 0:
            self.feed(&data[0], data.shape[0])

    cdef int feed(self, const uint8_t *data, Py_ssize_t size) except -1:
        cdef Streams streams = self.streams
        if streams.h2 == NULL or streams.broken or streams.input_closed:
            return 0
        streams.is_running = True
        self.begin_iteration()
        streams.update_output_limit()
        if streams.receive(data, size) < 0:
            streams.broken = True
        streams.output_due = not streams.broken
        self.end_batch()
        streams.is_running = False
        update_budget(streams, budget)
        return 0

    cpdef bytes output(self, size_t bytes_max):
        cdef Streams streams = self.streams
        cdef bytes data = b""
        if streams.is_notified:
            self.begin_iteration()
        streams.is_notified = False
        streams.is_running = True
        while streams.output_due and not data and streams.h2 != NULL:
            data = streams.take_output(bytes_max)
            self.end_batch()
        streams.is_running = False
        update_budget(streams, budget)
        if not data:
            streams.wake()
        return data

    def resume(self):
        cdef Streams streams = self.streams
        if streams.is_queued:
            streams.is_queued = False
            streams.scheduler.work.waiting_count -= 1
            if streams.h2 != NULL:
                self.serve_more()
        self.begin_call()
        streams.wake()
        # At the limit of busy calls, the next one begins when one of them ends.
        return streams.is_queued or (
            streams.busy_calls < self.busy_calls_max and not link_alone(&streams.new_calls))

    @property
    def reading_paused(self):
        return self.is_reading_paused()

    cdef bint is_reading_paused(self) noexcept:
        # If only the peer's windows block the output, its window updates must be read.
        return self.streams.output_due and output_is_full(&self.streams.output_limit)

    @property
    def finished(self):
        return self.is_finished()

    cdef bint is_finished(self) noexcept:
        return self.streams.is_finished()

    def start_drain(self):
        if self.streams.h2 == NULL or self.streams.draining:
            return
        if self.streams.start_drain():
            raise MemoryError
        self.streams.wake()

    def end_drain(self):
        if self.streams.send_goaway(NGHTTP2_NO_ERROR, b"") < 0:
            raise MemoryError
        self.streams.wake()

    def evict(self):
        if self.streams.h2 != NULL and self.streams.terminate(NGHTTP2_ENHANCE_YOUR_CALM):
            raise MemoryError

    def close(self):
        if self.streams.h2 != NULL:
            self.streams.close()
            self.dispatch()

    # -- state -----------------------------------------------------------------------------------

    @property
    def call_count(self):
        return self.streams.call_count

    @property
    def held_bytes(self):
        return self.streams.held_bytes

    @property
    def ping_count(self):
        return self.streams.abuse_limits.ping_count

    @property
    def client_name(self):
        return self.streams.client_name

    @client_name.setter
    def client_name(self, bytes name not None):
        self.streams.client_name = name

    # -- time limits -----------------------------------------------------------------------------

    cpdef int limit_pings(self, double now) except -1:
        cdef Streams streams = self.streams
        cdef double interval_s = 0 if streams.handler is None else streams.handler.ping_interval_s_min
        # gRPC clients recognize this text, and send PINGs half as often.
        if (is_ping_abuse(&streams.abuse_limits, streams.progress.moved_bytes, now, interval_s)
                and streams.end_connection(NGHTTP2_ENHANCE_YOUR_CALM, b"too_many_pings") < 0):
            raise MemoryError
        return 0

    cpdef Py_ssize_t sweep(self, double now) except -1:
        cdef Streams streams = self.streams
        cdef Link *link = &streams.live
        cdef Py_ssize_t count = streams.call_count
        if streams.h2 == NULL or streams.broken:
            return 0
        streams.is_running = True
        self.begin_iteration()
        streams.update_output_limit()
        if progress_idle_s(&streams.progress, streams.held_bytes, now) >= CREDIT_S:
            streams.output_limit.credit_bytes = 0
        while link.after != &streams.live:
            link = link.after
            if self.expire(<Stream *>link.owner, now) < 0:
                streams.broken = True
                break
        streams.grant_windows()
        streams.output_limit.was_full = True
        self.end_batch()
        streams.is_running = False
        update_budget(streams, budget)
        return count

    cdef int expire(self, Stream *stream, double now) noexcept nogil:
        """End a call that has exceeded a time limit."""
        cdef int exceeded
        if stream == self.streams.incoming:
            if stream.marked_s == 0.0:
                stream.marked_s = now
            elif now - stream.marked_s >= headers_s_max:
                # The connection must end: HPACK cannot decode further headers without this block.
                return self.streams.terminate(NGHTTP2_ENHANCE_YOUR_CALM)
            return 0
        exceeded = check_timeout(
            stream, now, self.streams.progress.marked_s, budget_is_tight(budget))
        if exceeded == REQUEST_TIMEOUT:
            return send_error(self.streams, stream, 408, with_outcome(stream, SLOW_REQUEST), NO_PROGRESS)
        if exceeded == QUEUE_TIMEOUT:
            return send_error(self.streams, stream, 429, with_outcome(stream, SLOW_READER), NOT_READ)
        if exceeded == RESPONSE_TIMEOUT:
            return self.streams.reset(stream, NGHTTP2_CANCEL)
        if self.streams.output_limit.is_stalled:
            stream_compact(stream)
            count_memory(self.streams, stream)
        return 0

    # -- iterations of the event loop ------------------------------------------------------------

    cdef void begin_iteration(self) noexcept:
        cdef Streams streams = self.streams
        cdef int _number
        work_renew(&streams.work_limit)
        if streams.scheduler is None and streams.has_postponed():
            streams.output_due = True
            for _number in range(UNPACKED_IN_AN_ITERATION):
                self.decompress_next()

    cdef void decompress_next(self) noexcept nogil:
        """Let the first waiting call decompress its message, regardless of the limit."""
        cdef Link *waiting = &self.streams.decompress_wait
        cdef Stream *stream
        if not link_alone(waiting):
            stream = <Stream *>waiting.after.owner
            link_remove(&stream.decompress_wait)
            stream.may_decompress = self.streams.work_limit.shared != NULL
            self.streams.notify(stream)

    cdef int serve_more(self) except -1:
        """Serve some of the calls that wait for the scheduler."""
        cdef Streams streams = self.streams
        streams.is_running = streams.work_limit.is_resumed = True
        self.begin_iteration()
        self.decompress_next()
        self.end_batch()
        streams.is_running = streams.work_limit.is_resumed = False
        return 0

    cdef int begin_call(self) except -1:
        """Pass the next new call to Python, unless the limit of busy calls is reached."""
        cdef Streams streams = self.streams
        cdef Stream *stream
        cdef bint begun = False
        while (not begun and streams.busy_calls < self.busy_calls_max
                and not link_alone(&streams.new_calls)):
            stream = <Stream *>streams.new_calls.after.owner
            link_remove(&stream.changed)
            begun = not stream.failed
            self.deliver(stream)
        update_budget(streams, budget)
        return 0

    # -- after each batch of input or output -----------------------------------------------------

    cdef int end_batch(self) except -1:
        self.serve_postponed()
        self.streams.end_batch()
        return self.dispatch()

    cdef void serve_postponed(self) noexcept nogil:
        """Serve postponed calls while the output limit allows."""
        cdef OutputLimit *limit = &self.streams.output_limit
        cdef Link *postponed = &self.streams.postponed
        cdef Stream *stream
        limit.unsent_bytes -= limit.reset_bytes
        limit.reset_bytes = 0
        if calls_must_wait(limit):
            limit.was_full = True
            return
        if limit.has_blocked and (limit.was_full or limit.window_updated):
            self.notify_writable()
        while not link_alone(postponed) and not calls_must_wait(limit):
            stream = <Stream *>postponed.after.owner
            if stream.native and work_must_wait(&self.streams.work_limit, stream):
                return
            link_remove(&stream.postponed)
            if self.streams.serve(stream) < 0:
                self.streams.broken = True
                return
            # Serve them now, so that their output counts towards the limit before the next call.
            self.streams.serve_batched()

    cdef void notify_writable(self) noexcept nogil:
        """Notify some of the calls that have become writable."""
        cdef OutputLimit *limit = &self.streams.output_limit
        cdef Link *live = &self.streams.live
        cdef Link *link = live
        cdef Stream *stream
        cdef int count = 0
        limit.has_blocked = limit.was_full = limit.window_updated = False
        while link.after != live:
            link = link.after
            stream = <Stream *>link.owner
            if not stream.is_blocked or stream.finished:
                continue
            limit.has_blocked = True
            if stream.is_endless and endless_must_wait(limit, stream.sent < stream.response.size):
                limit.was_full = True
                continue
            if not self.streams.has_open_window(stream):
                continue
            if count == NOTIFIED_IN_A_BATCH:
                limit.was_full = True
                return
            count += 1
            stream.is_blocked = False
            self.streams.notify(stream)

    cdef int dispatch(self) except -1:
        """Notify Python of the changes of its calls, and pass it new calls."""
        cdef Streams streams = self.streams
        cdef Stream *stream
        while not link_alone(&streams.changed):
            stream = <Stream *>streams.changed.after.owner
            link_remove(&stream.changed)
            if stream.call == NULL and not stream.failed and not self.may_begin():
                link_append(&streams.new_calls, &stream.changed)
            else:
                self.deliver(stream)
        return 0

    cdef bint may_begin(self) except -1:
        if self.streams.scheduler is None:
            return True
        return (self.streams.busy_calls < self.busy_calls_max
                and self.streams.scheduler.admit(self))

    cdef int deliver(self, Stream *stream) except -1:
        cdef Call call
        if stream.call == NULL:
            if stream.failed:
                return 0
            call = make_call(self.streams, stream)
            Py_INCREF(call)
            stream.call = <PyObject *>call
            work_count(&self.streams.work_limit, stream.body.size)
            return self.call_back(call, self.on_call, (call,))
        call = <Call>stream.call
        if not stream.closed:
            return self.call_back(call, call.listener, ())
        call.detach()
        stream_free(stream)
        Py_DECREF(call)
        if not link_alone(&self.streams.new_calls):
            self.streams.scheduler.enqueue(self)
        if call.cancelled:
            self.call_back(call, call.listener, ())
        return 0

    cdef int call_back(self, Call call, object callback, tuple arguments) except -1:
        if callback is None:
            return 0
        try:
            callback(*arguments)
        except Exception:
            logger.exception("the handler of %s failed", call.path)
            if call.is_grpc:
                message, details = as_grpc(native_error(INTERNAL, b"internal error"))
                call.finish(INTERNAL, message, [(DETAILS_TRAILER, details)])
            else:
                call.respond(500, (), b"")
        return 0
