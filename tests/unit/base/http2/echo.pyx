# cython: language_level=3
"""A NativeHandler that tests control by messages, and wrappers for libnghttp2's allocator."""
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.http2._call cimport Call, release_stream, take_stream
from regatta.base.http2._handler cimport (
    FALLBACK, PENDING, BATCHED, RESPONDED, NativeHandler, Reply, reply_reserve,
)
from regatta.base.http2._memory cimport block_memory
from regatta.base.http2._nghttp2_h cimport nghttp2_mem
from regatta.base.http2._stream cimport Source, Stream
from regatta.base.http2._streams cimport Streams


cdef class Pending:
    """A call that waits for the test to send its response."""

    cdef Streams streams
    cdef Stream *stream
    cdef readonly long long timeout_ns

    def __dealloc__(self):
        if self.stream != NULL:
            self.stream.slot = NULL

    @property
    def gone(self):
        return self.stream == NULL

    def respond(self, bytes message=b"", int code=0, bytes text=b""):
        assert self.stream != NULL
        self.streams.respond_to_pending(self.stream, <char *>message, len(message), code, text)


cdef class Echo(NativeHandler):
    """Handles calls of /test/Echo, and echoes all messages except these commands:

    !decline, !error, !raise, !pending: end the call with this outcome.
    !r and a 32-bit little-endian size: respond with that many bytes.
    !later and another message: handle that message at the end of the batch.
    !who: respond with the authorization header.
    """

    cdef public int call_count, batch_count
    cdef readonly list pending
    cdef readonly list batched          # the messages postponed with !later
    cdef readonly list asked_again      # those for which on_batched was called

    def __cinit__(self):
        self.pending, self.batched, self.asked_again = [], [], []

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        return path_size == 10 and memcmp(path, b"/test/Echo", 10) == 0

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        self.call_count += 1
        if message_size >= 6 and memcmp(message, b"!later", 6) == 0:
            with gil:
                reply.batch_index = len(self.batched)
                self.batched.append(message[6:message_size])
            return BATCHED
        return self.act(message, message_size, reply)

    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil:
        with gil:
            message = self.batched[batch_index]
            self.asked_again.append(message)
            return self.act(<const uint8_t *><char *>message, len(message), reply)

    cdef int act(self, const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        cdef uint32_t size
        if message_size == 8 and memcmp(message, b"!decline", 8) == 0:
            return FALLBACK
        if message_size == 6 and memcmp(message, b"!raise", 6) == 0:
            with gil:
                raise RuntimeError("requested failure")
        if message_size == 4 and memcmp(message, b"!who", 4) == 0:
            if reply_reserve(reply, reply.authorization_size) < 0:
                return FALLBACK
            memcpy(reply.data, reply.authorization, reply.authorization_size)
            reply.size = reply.authorization_size
            return RESPONDED
        if message_size == 8 and memcmp(message, b"!pending", 8) == 0:
            with gil:
                return self.leave_pending(reply)
        if message_size == 6 and memcmp(message, b"!error", 6) == 0:
            reply.status = 5
            reply.message = b"100% gone"
            return RESPONDED
        if message_size == 6 and memcmp(message, b"!r", 2) == 0:
            memcpy(&size, message + 2, 4)
            reply_reserve(reply, size)
            memset(reply.data, c"r", size)
            reply.size = size
            return RESPONDED
        reply_reserve(reply, message_size)
        memcpy(reply.data, message, message_size)
        reply.size = message_size
        return RESPONDED

    cdef int leave_pending(self, Reply *reply) except -1:
        cdef Pending call = Pending.__new__(Pending)
        self.pending.append(call)
        call.streams, call.stream = <Streams>reply.responder, reply.stream
        call.timeout_ns = reply.timeout_ns
        reply.slot = &call.stream
        return PENDING

    cdef int on_batch_end(self) except -1 nogil:
        self.batch_count += 1
        return 0


cdef class Blocks:
    """Numbered blocks from libnghttp2's allocator, each filled with its own byte value."""

    cdef nghttp2_mem *memory
    cdef dict taken             # number to (address, size)
    cdef int made

    def __cinit__(self):
        self.memory, self.taken = block_memory(), {}

    def take(self, size_t size, bint zeroed=False):
        """Allocate a block, and return its number."""
        cdef uint8_t *at
        if zeroed:
            at = <uint8_t *>self.memory.calloc(size, 1, NULL)
            assert at != NULL and not any(at[:size])
        else:
            at = <uint8_t *>self.memory.malloc(size, NULL)
        assert at != NULL and <size_t>at % 16 == 0
        self.made += 1
        self._put(self.made, at, size)
        return self.made

    cdef _put(self, int number, uint8_t *at, size_t size):
        memset(at, number & 255, size)
        self.taken[number] = (<size_t>at, size)

    def is_whole(self, int number):
        """Return whether a block's content is intact."""
        address, size = self.taken[number]
        return (<uint8_t *><size_t>address)[:size] == bytes([number & 255]) * size

    def resize(self, int number, size_t size):
        """Resize a block; return whether its content was preserved."""
        address, before = self.taken[number]
        cdef uint8_t *at = <uint8_t *>self.memory.realloc(<void *><size_t>address, size, NULL)
        cdef size_t kept = min(before, size)
        assert at != NULL
        is_whole = at[:kept] == bytes([number & 255]) * kept
        self._put(number, at, size)
        return is_whole

    def give_back(self, int number):
        """Free a block."""
        address, _ = self.taken.pop(number)
        self.memory.free(<void *><size_t>address, NULL)

    def refuses(self, size_t size):
        """Return whether malloc, calloc and realloc all fail for *size*."""
        return (self.memory.malloc(size, NULL) == NULL and self.memory.calloc(size, 2, NULL) == NULL
                and self.memory.realloc(NULL, size, NULL) == NULL)


cdef struct Watched:
    Source source
    void *feeder                # kept while it has a stream
    int closed_count
    int sent_count


cdef void on_closed(Source *source) noexcept nogil:
    (<Watched *>source).closed_count += 1
    with gil:
        Py_DECREF(<Feeder>(<Watched *>source).feeder)


cdef void on_sent(Source *source) noexcept nogil:
    (<Watched *>source).sent_count += 1


cdef class Feeder:
    """Sends messages on the stream of a call, whose response has begun."""

    cdef Streams streams
    cdef Watched watched

    def __cinit__(self, Call call):
        cdef Stream *stream = release_stream(call)
        assert stream != NULL
        self.streams = call.streams
        self.watched.source.on_closed, self.watched.source.on_sent = on_closed, on_sent
        self.watched.feeder = <void *>self
        Py_INCREF(self)
        self.streams.attach(stream, &self.watched.source)

    @property
    def is_idle(self):
        return self.watched.source.stream == NULL

    @property
    def closed_count(self):
        return self.watched.closed_count

    @property
    def sent_count(self):
        return self.watched.sent_count

    def push(self, bytes messages):
        assert self.streams.push(&self.watched.source, <const char *>messages, len(messages)) == 0

    def take_back(self):
        """Return a call for the stream, as Python continues it."""
        call = take_stream(self.streams, &self.watched.source)
        Py_DECREF(self)
        return call
