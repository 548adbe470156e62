"""A connection to a node without the gRPC library: a socket, TLS, and an HTTP/2 session."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.errno cimport EAGAIN, errno
from libc.math cimport INFINITY
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from regatta_client._calls cimport Call, Session

import select
from collections import deque
from socket import SHUT_RDWR

from regatta_client import settings
from regatta_client.errors import CLOSED, CODES, OUT_OF_TIME
from regatta_client.green import READABLE, WRITABLE, SelectPoller

cdef extern from "<sys/socket.h>" nogil:
    enum: MSG_NOSIGNAL
    Py_ssize_t c_recv "recv"(int, void *, size_t, int)
    Py_ssize_t c_send "send"(int, const void *, size_t, int)

cdef enum:
    RECEIVED_BYTES_MAX = 128 << 10      # per recv()
    SENT_BYTES_MAX = 256 << 10
    GATHERED_MAX = 64                   # calls per send, so the node can work while more start

cdef int CANCELLED = CODES.index("CANCELLED"), DEADLINE_EXCEEDED = CODES.index("DEADLINE_EXCEEDED")
cdef bytes WAS_CLOSED = CLOSED.encode(), TIMED_OUT = OUT_OF_TIME.encode()
cdef dict SELECT = vars(select)

# Shared by all links, which is safe because the data is copied before the GIL is released.
cdef char[RECEIVED_BYTES_MAX] RECEIVED


cdef inline double now_s() noexcept:
    cdef timespec now
    clock_gettime(CLOCK_MONOTONIC, &now)
    return now.tv_sec + now.tv_nsec * 1e-9


@cython.final
cdef class Link:
    """A connection and its calls. The .pyi file documents its members."""

    cdef readonly Session session
    cdef readonly int descriptor
    cdef object socket, tls, poller, poller_type
    cdef bytes unsent           # output not yet completely written to the socket, or None
    cdef Py_ssize_t sent_bytes  # the part of `unsent` that is already written
    cdef int gathered_count     # calls that have begun since the last send()
    cdef double heard_s         # when data was last received
    cdef double asked_s         # when the first call since then began
    cdef double pinged_s        # when the outstanding PING was sent
    cdef double keepalive_s, keepalive_timeout_s, silent_s_max
    cdef bint is_aborted
    cdef object __weakref__

    def __cinit__(self, socket, tls, Session session not None):
        socket.setblocking(False)
        self.socket, self.tls, self.session, self.descriptor = socket, tls, session, socket.fileno()
        self.heard_s, self.asked_s, self.pinged_s = now_s(), INFINITY, INFINITY
        self.keepalive_s, self.silent_s_max = settings.keepalive_s, settings.silent_s_max
        self.keepalive_timeout_s = settings.keepalive_timeout_s

    @property
    def has_unsent(self):
        return self.unsent is not None

    def is_usable(self):
        if self.session.calls:
            return not self.session.is_leaving
        while not self.session.is_leaving and self.receive():   # the node may have closed it
            pass
        # A proxy may have silently dropped an idle connection.
        return not self.session.is_leaving and now_s() - self.heard_s < self.keepalive_s

    def is_silent(self):
        return now_s() - self.asked_s >= self.silent_s_max

    cpdef Call begin(self, str path, bytes request, double timeout_s, object needs):
        cdef double begun_s = now_s()
        cdef Call call = self.session.begin(path, request, timeout_s, needs)
        call.deadline_s = begun_s + timeout_s
        self.asked_s = min(self.asked_s, begun_s)
        if not timeout_s > 0:
            self.session.cancel(call, DEADLINE_EXCEEDED, TIMED_OUT)
        self.gathered_count += 1
        if self.gathered_count == GATHERED_MAX:
            self.send()
        return call

    def begin_stream(self, str path, bytes request, double timeout_s, object needs):
        cdef Call call = self.session.begin(path, request, timeout_s, needs)
        call.messages, call.deadline_s = deque(), INFINITY
        self.asked_s = min(self.asked_s, now_s())
        return call

    def exchange(self, str path, bytes request, double timeout_s, object needs):
        cdef Call call = self.begin(path, request, timeout_s, needs)
        cdef double wait_s = min(timeout_s, self.keep_alive(now_s()))
        self.send()
        while call.code < 0:
            self.wait(wait_s)
            if call.code < 0:
                wait_s = self.expire()
            self.send()
        return call

    def cancel(self, Call call not None):
        self.session.cancel(call, CANCELLED, WAS_CLOSED)

    cpdef double expire(self) except? -1:
        cdef double time_s = now_s(), wait_s = INFINITY
        cdef Call call
        for call in list(self.session.calls.values()):
            if call.deadline_s <= time_s:
                self.session.cancel(call, DEADLINE_EXCEEDED, TIMED_OUT)
            else:
                wait_s = min(wait_s, call.deadline_s - time_s)
        return min(wait_s, self.keep_alive(time_s)) if self.session.calls else INFINITY

    cdef double keep_alive(self, double time_s) except? -1:
        """Ping a silent node, or give up on it; return the delay until the next check."""
        if time_s < self.heard_s + self.keepalive_s:
            return self.heard_s + self.keepalive_s - time_s
        if self.pinged_s == INFINITY:
            self.pinged_s = time_s
            self.session.ping()
        elif time_s >= self.pinged_s + self.keepalive_timeout_s:
            self.session.close()
        return self.pinged_s + self.keepalive_timeout_s - time_s

    cpdef object send(self):
        cdef Py_ssize_t size
        self.gathered_count = 0
        while self.unsent is not None or self.take_output():
            size = c_send(self.descriptor, PyBytes_AS_STRING(self.unsent) + self.sent_bytes,
                          PyBytes_GET_SIZE(self.unsent) - self.sent_bytes, MSG_NOSIGNAL)
            if size < 0 and errno == EAGAIN:
                return
            self.sent_bytes += size
            if size < 0 or self.sent_bytes == PyBytes_GET_SIZE(self.unsent):
                self.unsent = None
            if size < 0:
                self.receive()      # the node may have sent a reason
                self.fail()

    cdef bint take_output(self) except -1:
        """Move the session's output to `unsent`. Return False if there is none."""
        cdef bytes data = self.session.output(SENT_BYTES_MAX)
        if not data:
            return False
        try:
            self.unsent, self.sent_bytes = data if self.tls is None else self.tls.encrypt(data), 0
        except OSError:
            self.fail()
        except BaseException:       # from a signal handler: the data is lost
            self.fail()
            raise
        return self.unsent is not None

    cpdef bint receive(self) except -1:
        cdef Py_ssize_t size = c_recv(self.descriptor, RECEIVED, RECEIVED_BYTES_MAX, 0)
        cdef bytes data
        if size <= 0:
            if size == 0 or errno != EAGAIN:
                self.fail()
            return False
        data = PyBytes_FromStringAndSize(RECEIVED, size)
        self.heard_s, self.asked_s, self.pinged_s = now_s(), INFINITY, INFINITY
        if self.tls is None:
            return self.session.receive(data)
        try:
            self.tls.decrypt(data, (<object>self.session).receive)
        except OSError:
            self.fail()
        except BaseException:       # as in take_output()
            self.fail()
            raise
        return not self.session.is_closed

    cpdef object wait(self, double timeout_s):
        cdef bint is_writing = self.unsent is not None
        # Python's poll handles signals. gevent replaces it and eventlet removes it, at any time.
        poller_type = SELECT.get("poll", SelectPoller)
        if poller_type is not self.poller_type:
            self.poller, self.poller_type = poller_type(), poller_type
            self.poller.register(self.descriptor, READABLE)
        if is_writing:
            self.poller.modify(self.descriptor, READABLE | WRITABLE)
        ready = self.poller.poll(max(timeout_s, 0) * 1000)
        if is_writing:
            self.poller.modify(self.descriptor, READABLE)
        if ready:
            self.receive()

    cdef object fail(self):
        """End all calls, since the connection is lost."""
        if self.is_aborted:
            for call in list(self.session.calls.values()):
                self.cancel(call)
        self.session.close()

    def abort(self):
        self.is_aborted = True
        try:
            self.socket.shutdown(SHUT_RDWR)
        except OSError:
            pass                    # already disconnected

    def close(self):
        self.is_aborted, self.descriptor, self.unsent = True, -1, None
        self.socket.close()
        self.fail()
