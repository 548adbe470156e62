"""The state of a stream: its request and its response. This module does not use libnghttp2.

Streams are pooled together with their small buffers, so that most calls allocate no memory. The
pool may only be used with the GIL.
"""
from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.stdio cimport snprintf
from libc.stdlib cimport calloc, free
from libc.string cimport memmove, memset

from regatta.base.error_encoding import pack_status
from regatta.base.errors import Code, Reason

from regatta.base.http2._grpc cimport INTERNAL, NO_TIMEOUT
from regatta.base.http2._header_pairs cimport Span, pairs_append, pairs_next
from regatta.base.http2._linked_list cimport link_init
from regatta.base.wire._buffer cimport (
    Buffer, buffer_append, buffer_free, buffer_recycle, buffer_reserve, buffer_resize,
)

cdef int REQUEST_TOO_LARGE = pack_status(Code.RESOURCE_EXHAUSTED, Reason.REQUEST_TOO_LARGE)

cdef enum:
    POOL_STREAMS_MAX = 2048
    POOL_STREAMS_QUIET = 256    # streams that stay in the pool after streams_trim
    SLIM_BYTES = 1024           # of headers that a native call may keep
    SLIM_HEADER_BYTES = 256     # of each of these headers
    COMPACT_BYTES_MIN = 32768   # sent bytes of a response from which compacting it pays off

cdef Stream *pool = NULL        # linked by live.owner
cdef Py_ssize_t pooled_count = 0
cdef Py_ssize_t live_count = 0


def live_streams() -> int:
    """Return the number of streams that exist in the whole process; 0 when nothing leaks."""
    return live_count


def empty_pool() -> None:
    """Free all pooled streams, so that new streams inherit no buffers from earlier calls."""
    trim_to(0)


cdef Stream *stream_new(int32_t stream_id) noexcept nogil:
    global pool, pooled_count, live_count
    cdef Stream *stream = pool
    if stream != NULL:
        pool = <Stream *>stream.live.owner
        pooled_count -= 1
    else:
        stream = <Stream *>calloc(1, sizeof(Stream))
        if stream == NULL:
            return NULL
    live_count += 1
    link_init(&stream.live, stream)
    link_init(&stream.changed, stream)
    link_init(&stream.postponed, stream)
    link_init(&stream.responded, stream)
    link_init(&stream.window_wait, stream)
    link_init(&stream.decompress_wait, stream)
    stream.id = stream_id
    stream.timeout_ns = NO_TIMEOUT
    return stream


cdef void stream_free(Stream *stream) noexcept nogil:
    global pool, pooled_count, live_count
    cdef Buffer[4] kept
    live_count -= 1
    if pooled_count >= POOL_STREAMS_MAX:
        stream_destroy(stream)
        return
    kept[0], kept[1] = stream.headers, stream.body
    kept[2], kept[3] = stream.response, stream.trailers
    for index in range(4):
        buffer_recycle(&kept[index])
    memset(stream, 0, sizeof(Stream))
    stream.headers, stream.body = kept[0], kept[1]
    stream.response, stream.trailers = kept[2], kept[3]
    stream.live.owner = pool
    pool = stream
    pooled_count += 1


cdef void streams_trim() noexcept nogil:
    trim_to(POOL_STREAMS_QUIET)


cdef void trim_to(Py_ssize_t count) noexcept nogil:
    global pool, pooled_count
    cdef Stream *stream
    while pooled_count > count:
        stream = pool
        pool = <Stream *>stream.live.owner
        pooled_count -= 1
        stream_destroy(stream)


cdef void stream_destroy(Stream *stream) noexcept nogil:
    free(stream.headers.data)
    free(stream.body.data)
    free(stream.response.data)
    free(stream.trailers.data)
    free(stream)


cdef int stream_receive(Stream *stream, const uint8_t *data, size_t size) noexcept nogil:
    cdef size_t needed = stream.body.size + size
    cdef size_t end = stream.announced_bytes
    if stream.partial_bytes:
        end = stream.scanned + stream.partial_bytes
    # If the final size is known, no more is allocated.
    if (stream.body.capacity < needed <= end < 2 * stream.body.capacity
            and buffer_resize(&stream.body, end) < 0):
        return -1
    return buffer_append(&stream.body, data, size)


cdef uint32_t message_bytes(const uint8_t *prefix) noexcept nogil:
    return (<uint32_t>prefix[1] << 24 | <uint32_t>prefix[2] << 16
            | <uint32_t>prefix[3] << 8 | prefix[4])


cdef Scan stream_scan(Stream *stream) noexcept nogil:
    cdef const uint8_t *prefix
    while True:
        if stream.partial_bytes == 0:
            if stream.body.size - stream.scanned < PREFIX_BYTES:
                return SCAN_FINE
            prefix = stream.body.data + stream.scanned
            stream.partial_bytes = PREFIX_BYTES + <size_t>message_bytes(prefix)
            if prefix[0] > 1:
                return SCAN_BAD_FLAG
            if stream.partial_bytes - PREFIX_BYTES > stream.message_bytes_max:
                return SCAN_TOO_LARGE
            if prefix[0] == 1 and stream.coding == 0:
                return SCAN_COMPRESSED
        if stream.body.size - stream.scanned < stream.partial_bytes:
            return SCAN_FINE
        stream.scanned += stream.partial_bytes
        stream.partial_bytes = 0
        stream.message_count += 1


cdef int stream_fault(const Stream *stream, int scan, char *text) noexcept nogil:
    if scan == SCAN_COMPRESSED:
        snprintf(text, FAULT_TEXT_BYTES, "a message is marked as compressed, but there is no grpc-encoding")
        return INTERNAL
    if scan == SCAN_TOO_LARGE:
        snprintf(text, FAULT_TEXT_BYTES, "grpc: received message larger than max (%zu vs. %zu)",
                 stream.partial_bytes - PREFIX_BYTES, stream.message_bytes_max)
        return REQUEST_TOO_LARGE
    snprintf(text, FAULT_TEXT_BYTES, "invalid message flags: must be 0 or 1")
    return INTERNAL


cdef bint stream_take(Stream *stream, Message *message) noexcept nogil:
    cdef const uint8_t *prefix
    if stream.taken == stream.scanned:
        return False
    prefix = stream.body.data + stream.taken
    message.data, message.size = prefix + PREFIX_BYTES, message_bytes(prefix)
    message.compressed = prefix[0] != 0
    stream.taken += PREFIX_BYTES + message.size
    return True


cdef void stream_slim(Stream *stream) noexcept nogil:
    cdef Buffer full = stream.headers
    cdef Span name, value
    cdef size_t offset = 0
    cdef uint32_t kept_offset = 0
    if full.size <= SLIM_BYTES:
        return
    stream.headers.data = NULL
    stream.headers.size = stream.headers.capacity = 0
    # The other headers with a span have been parsed, and are not needed again.
    if (pairs_append(&stream.headers, b":method", 7, full.data + stream.method.offset,
                     stream.method.size) < 0
            or pairs_append(&stream.headers, b":path", 5, full.data + stream.path.offset,
                            stream.path.size) < 0):
        buffer_free(&stream.headers)
        stream.headers = full
        return
    stream.path.offset = <uint32_t>(stream.headers.size - stream.path.size)
    if stream.authorization.size > 0:       # kept whatever its size, since it authorizes the call
        if pairs_append(&stream.headers, b"authorization", 13,
                        full.data + stream.authorization.offset, stream.authorization.size) < 0:
            buffer_free(&stream.headers)
            stream.headers = full
            return
        kept_offset = stream.authorization.offset
        stream.authorization.offset = <uint32_t>(stream.headers.size - stream.authorization.size)
    stream.method.offset = 2 * sizeof(uint32_t) + 7
    stream.content_type.size = stream.encoding.size = 0
    stream.timeout.size = stream.content_length.size = stream.authority.size = 0
    while offset < full.size:
        offset = pairs_next(&full, offset, &name, &value)
        # Of the pseudo-headers, only ":authority" is kept here.
        if ((full.data[name.offset] != c":" or name.size == 10) and value.offset != kept_offset
                and name.size + value.size <= SLIM_HEADER_BYTES
                and stream.headers.size + name.size + value.size <= SLIM_BYTES):
            pairs_append(&stream.headers, full.data + name.offset, name.size,
                         full.data + value.offset, value.size)
    buffer_free(&full)


cdef void stream_compact(Stream *stream) noexcept nogil:
    cdef size_t left = stream.response.size - stream.sent
    if stream.sent < COMPACT_BYTES_MIN or left == 0:
        return
    memmove(stream.response.data, stream.response.data + stream.sent, left)
    stream.response.size, stream.sent = left, 0
    buffer_resize(&stream.response, left)


cdef void stream_trim(Stream *stream) noexcept nogil:
    cdef size_t left = stream.body.size - stream.taken
    if left == 0:
        buffer_recycle(&stream.body)
    elif stream.taken >= left:
        # At most as many bytes are moved as were taken, so that each byte moves at most once on
        # average.
        memmove(stream.body.data, stream.body.data + stream.taken, left)
        stream.body.size = left
    else:
        return
    stream.scanned -= stream.taken
    stream.taken = 0


cdef int stream_respond(Stream *stream, bint compressed, const void *message,
                        size_t size) noexcept nogil:
    cdef uint8_t[PREFIX_BYTES] prefix
    stream_prefix(prefix, compressed, size)
    if buffer_reserve(&stream.response, PREFIX_BYTES + size) < 0:
        return -1
    buffer_append(&stream.response, prefix, PREFIX_BYTES)
    buffer_append(&stream.response, message, size)
    return 0
