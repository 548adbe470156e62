from regatta.base.http2._coding cimport (
    PACKED_BYTES_MIN, compress_message, decompress_message, decompression_cost,
)
from regatta.base.http2._stream cimport stream_next_is_compressed
from regatta.base.wire._buffer cimport Buffer, buffer_free

cdef enum:
    SMALL_BYTES = 512           # requests up to this size take no longer than their HTTP/2 frames
    SHARE_BYTES = 16 << 10      # read for one session before others get a turn
    UNPACKED_KEPT_BYTES = 65536

# The last decompressed message and the last compressed response, shared by all sessions.
cdef Buffer decompressed, compressed_message


cdef bint work_must_wait(const WorkLimit *limit, const Stream *stream) noexcept nogil:
    cdef bint compressed = stream_next_is_compressed(stream)
    if stream.may_decompress or not (stream.native or compressed):
        return False
    if stream.native and limit.read_cost >= READ_SHARE and limit.shared.read_cost >= READ_COST_MAX:
        return True
    if limit.shared == NULL or (stream.body.size <= SMALL_BYTES and not compressed):
        return limit.unpacked_bytes >= UNPACKED_BYTES_MAX
    if limit.is_resumed:
        return limit.unpacked_bytes >= SHARE_BYTES
    return limit.shared.waiting_count > 0 or limit.shared.unpacked_bytes >= UNPACKED_BYTES_MAX


cdef void work_count(WorkLimit *limit, size_t size) noexcept nogil:
    limit.unpacked_bytes += size
    if limit.shared != NULL and size > SMALL_BYTES:
        limit.shared.unpacked_bytes += size


cdef void work_count_read(WorkLimit *limit, size_t cost) noexcept nogil:
    if limit.shared != NULL:
        limit.read_cost += cost
        limit.shared.read_cost += cost


cdef int work_decompress(WorkLimit *limit, const Stream *stream, Message *message, size_t bytes_max,
                         char *text) noexcept nogil:
    cdef int code = decompress_message(stream.coding, message, bytes_max, &decompressed, text)
    # A message that is too large was decompressed up to the limit, except with snappy.
    work_count(limit, decompression_cost(stream.coding, message.size)
               + (bytes_max if code else decompressed.size))
    if code == 0:
        message.data, message.size = decompressed.data, decompressed.size
    return code


cdef void drop_decompressed() noexcept nogil:
    if decompressed.capacity > UNPACKED_KEPT_BYTES:
        buffer_free(&decompressed)


cdef int work_compress(WorkLimit *limit, const Stream *stream, Message *message) noexcept nogil:
    cdef size_t *packed_bytes = (
        &limit.packed_bytes if limit.shared == NULL else &limit.shared.packed_bytes)
    cdef int found
    if (stream.response_coding == 0 or message.size < PACKED_BYTES_MIN
            or packed_bytes[0] + message.size > PACKED_BYTES_MAX):
        return 0
    packed_bytes[0] += message.size
    compressed_message.size = 0
    found = compress_message(stream.response_coding, message.data, message.size,
                             &compressed_message)
    if found > 0:
        message.data, message.size = compressed_message.data, compressed_message.size
    return found
