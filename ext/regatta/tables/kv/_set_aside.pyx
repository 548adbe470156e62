cimport cython

from regatta.base.clock cimport clock_ns
from regatta.base.http2._grpc cimport NO_TIMEOUT
from regatta.base.http2._handler cimport FALLBACK, SET_ASIDE, reply_shrink
from regatta.base.wire._status cimport status_code
from regatta.storage._load_queue cimport PageWaiter

from regatta.base import limits
from regatta.base.errors import Code

cdef int CANCELLED = Code.CANCELLED
cdef int waits_max = limits.disk_waits_max


@cython.final
cdef class WaitingCall(PageWaiter):
    """A call that was set aside."""

    cdef Responder responder
    cdef Stream *stream         # NULL once it is closed, or back with its session
    cdef NativeCalls calls      # None for REST, which has its own metrics
    cdef const DiskTimeout *timeout
    cdef int64_t begun_ns

    def __dealloc__(self):
        if self.stream != NULL:
            self.stream.slot = NULL

    cpdef int resume(self) except -1:
        if self.stream == NULL:
            return self.count(CANCELLED)
        serve_again(self.responder, self.stream, self.since_ns)
        return 0

    cpdef int expire(self) except -1:
        if self.stream == NULL:
            return self.count(CANCELLED)
        self.responder.respond_to_pending(self.stream, NULL, 0, self.timeout.status,
                                          self.timeout.text)
        return self.count(status_code(self.timeout.status))

    cdef int count(self, int code) noexcept:
        if self.calls is not None:
            self.calls.count_timed(code, clock_ns() - self.begun_ns)
        return 0


cdef void serve_again(Responder responder, Stream *stream, int64_t since_ns) noexcept:
    if stream.timeout_ns != NO_TIMEOUT:     # for any later wait
        stream.timeout_ns = max(stream.timeout_ns - (clock_ns() - since_ns), 1)
    responder.serve_again(stream)


cdef void serve_confirmed(Responder responder, Stream *stream, uint64_t group, int64_t since_ns) noexcept:
    stream.confirmed_group, stream.set_aside_ns = group, stream.set_aside_ns or since_ns
    serve_again(responder, stream, since_ns)


cdef int set_aside(LoadQueue queue, Reply *reply, NativeCalls calls, const DiskTimeout *timeout) except -1:
    cdef WaitingCall call = WaitingCall.__new__(WaitingCall)
    cdef Stream *stream = reply.stream
    cdef int64_t time_ns = clock_ns()
    reply_shrink(reply)
    call.begun_ns = stream.set_aside_ns or time_ns
    if reply.timeout_ns == NO_TIMEOUT:
        call.deadline_ns = call.begun_ns + timeout.default_ns
    else:
        call.deadline_ns = time_ns + min(reply.timeout_ns, timeout.max_ns - (time_ns - call.begun_ns))
    if stream.wait_count == waits_max or not queue.add(call, <size_t>reply.responder, stream.wait_count == 0):
        return FALLBACK
    stream.set_aside_ns, stream.wait_count = call.begun_ns, stream.wait_count + 1
    call.responder, call.stream, call.timeout = <Responder>reply.responder, stream, timeout
    call.calls = calls if reply.is_grpc else None
    reply.slot = &call.stream
    return SET_ASIDE
