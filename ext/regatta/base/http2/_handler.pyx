from libc.stdlib cimport realloc

from regatta.base.http2._stream cimport PREFIX_BYTES, stream_text
from regatta.base.wire._buffer cimport BUFFER_KEPT_BYTES, Buffer, buffer_free


cdef void reply_begin(Reply *reply, PyObject *responder, Stream *stream) noexcept nogil:
    reply.data = stream.response.data + PREFIX_BYTES
    reply.capacity = stream.response.capacity - PREFIX_BYTES
    reply.size, reply.status, reply.message, reply.cost = 0, 0, NULL, 0
    reply.responder, reply.stream, reply.slot = responder, stream, NULL
    reply.timeout_ns, reply.is_grpc = stream.timeout_ns, stream.grpc
    reply.authorization = stream_text(stream, stream.authorization)
    reply.authorization_size = stream.authorization.size


cdef void reply_end(const Reply *reply) noexcept nogil:
    reply.stream.response.data = reply.data - PREFIX_BYTES
    reply.stream.response.capacity = reply.capacity + PREFIX_BYTES


cdef int reply_reserve(Reply *reply, size_t capacity) noexcept nogil:
    # The message's prefix is directly before *data*, so that both are sent without a copy.
    cdef uint8_t *start = NULL if reply.data == NULL else reply.data - PREFIX_BYTES
    cdef size_t grown = max(reply.capacity * 2, capacity)
    if capacity <= reply.capacity and start != NULL:
        return 0
    start = <uint8_t *>realloc(start, PREFIX_BYTES + grown)
    if start == NULL:
        return -1
    reply.data = start + PREFIX_BYTES
    reply.capacity = grown
    return 0


cdef void reply_lend(const Reply *reply, Buffer *buffer) noexcept nogil:
    buffer.data = reply.data - PREFIX_BYTES
    buffer.size = PREFIX_BYTES + reply.size
    buffer.capacity = PREFIX_BYTES + reply.capacity


cdef void reply_take_back(Reply *reply, const Buffer *buffer) noexcept nogil:
    reply.data = buffer.data + PREFIX_BYTES
    reply.size = buffer.size - PREFIX_BYTES
    reply.capacity = buffer.capacity - PREFIX_BYTES


cdef void reply_shrink(Reply *reply) noexcept nogil:
    cdef uint8_t *start
    if PREFIX_BYTES + reply.capacity <= BUFFER_KEPT_BYTES:
        return
    start = <uint8_t *>realloc(reply.data - PREFIX_BYTES, BUFFER_KEPT_BYTES)
    if start != NULL:
        reply.data = start + PREFIX_BYTES
        reply.size, reply.capacity = 0, BUFFER_KEPT_BYTES - PREFIX_BYTES


cdef class Responder:
    def __cinit__(self, *_arguments):
        self.client_name = b""

    def __dealloc__(self):
        buffer_free(&self.caller.authorization)

    cdef void respond_to_pending(self, Stream *stream, const void *message, size_t size, int code,
                                 const char *text) noexcept:
        pass

    cdef void decline_pending(self, Stream *stream, const void *message, size_t size) noexcept:
        pass

    cdef void serve_again(self, Stream *stream) noexcept:
        pass


cdef class NativeHandler:
    """A handler that declines all calls; subclasses serve some. The .pxd describes its methods."""

    def allow_large_messages(self, bytes prefix not None, size_t bytes_max):
        self.large_prefix, self.large_bytes_max = prefix, bytes_max

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        return False

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        return FALLBACK

    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil:
        return FALLBACK

    cdef int on_batch_end(self) except -1 nogil:
        return 0

    cdef bint find_incarnation(self, uint64_t group, uint8_t *incarnation) noexcept nogil:
        return False

    cdef bint wants_plain(self, Stream *stream) noexcept nogil:
        return False

    cdef int on_plain(self, Reply *reply) except -1 nogil:
        return FALLBACK

    cdef int write_plain(self, Stream *stream, const uint8_t *message, size_t size, int code,
                         const char *text) noexcept nogil:
        return -1
