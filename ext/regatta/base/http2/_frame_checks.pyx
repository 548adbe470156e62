from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.string cimport memcpy, memset

from regatta.base.http2._nghttp2_h cimport (
    NGHTTP2_DATA, NGHTTP2_FLAG_END_HEADERS, NGHTTP2_FLAG_END_STREAM, NGHTTP2_HEADERS,
    NGHTTP2_NO_ERROR, NGHTTP2_PRIORITY, NGHTTP2_PROTOCOL_ERROR, NGHTTP2_RST_STREAM,
    NGHTTP2_STREAM_CLOSED,
)

cdef enum:
    PREFACE_BYTES = 24
    PRIORITY_BYTES = 5          # a PRIORITY frame's payload
    DEPENDENCY_BYTES = 4        # the first field of that payload


cdef void frame_checks_init(FrameChecks *checks) noexcept nogil:
    memset(checks, 0, sizeof(FrameChecks))
    checks.skipped = PREFACE_BYTES


cdef size_t frame_checks_pass(FrameChecks *checks, const uint8_t *data, size_t size,
                              int *error_code) noexcept nogil:
    cdef size_t offset = 0, part, begin
    cdef const uint8_t *head
    while offset < size:
        if checks.skipped:
            part = min(checks.skipped, size - offset)
            checks.skipped -= part
            offset += part
            continue
        begin = offset
        head = next_head(checks, data, size, &offset)
        if head == NULL:
            continue
        error_code[0] = check_frame(checks, head)
        if error_code[0] != NGHTTP2_NO_ERROR:
            return begin
    return size


cdef const uint8_t *next_head(FrameChecks *checks, const uint8_t *data, size_t size,
                              size_t *offset) noexcept nogil:
    """Read the next frame's header and set the bytes to skip after it; NULL if it is incomplete.

    The header of a PRIORITY frame is returned followed by the stream dependency.
    """
    cdef const uint8_t *head = data + offset[0]
    cdef size_t wanted = FRAME_HEADER_BYTES, part, length
    if checks.head_size == 0 and size - offset[0] >= FRAME_HEADER_BYTES and not is_priority(head):
        # Nearly all frame headers arrive whole.
        offset[0] += FRAME_HEADER_BYTES
        checks.skipped = payload_bytes(head)
        return head
    if checks.head_size >= FRAME_HEADER_BYTES:
        wanted += DEPENDENCY_BYTES
    part = min(wanted - checks.head_size, size - offset[0])
    memcpy(checks.head + checks.head_size, head, part)
    checks.head_size += part
    offset[0] += part
    if checks.head_size < wanted:
        return NULL
    if wanted == FRAME_HEADER_BYTES and is_priority(checks.head):
        return NULL
    length = payload_bytes(checks.head)
    checks.skipped = length - (wanted - FRAME_HEADER_BYTES)
    checks.head_size = 0
    return checks.head


cdef int check_frame(FrameChecks *checks, const uint8_t *head) noexcept nogil:
    """Return the error code for a frame, and store its stream if the frame ends it."""
    cdef int kind = head[3], flags = head[4]
    cdef int32_t stream_id = read_id(head + 5)
    if kind == NGHTTP2_DATA or kind == NGHTTP2_HEADERS:
        if 0 < stream_id <= checks.ended_max and has_ended(checks, stream_id):
            return NGHTTP2_STREAM_CLOSED
        # Headers that continue in CONTINUATION frames don't end the stream yet.
        if flags & NGHTTP2_FLAG_END_STREAM and (
                kind == NGHTTP2_DATA or flags & NGHTTP2_FLAG_END_HEADERS):
            note_end(checks, stream_id)
    elif kind == NGHTTP2_RST_STREAM:
        note_end(checks, stream_id)
    elif is_priority(head) and (stream_id == 0 or stream_id == read_id(head + FRAME_HEADER_BYTES)):
        return NGHTTP2_PROTOCOL_ERROR
    return NGHTTP2_NO_ERROR


cdef inline bint is_priority(const uint8_t *head) noexcept nogil:
    """Return whether it is a PRIORITY frame of the right size; libnghttp2 rejects others."""
    return head[3] == NGHTTP2_PRIORITY and payload_bytes(head) == PRIORITY_BYTES


cdef inline size_t payload_bytes(const uint8_t *head) noexcept nogil:
    return <size_t>head[0] << 16 | <size_t>head[1] << 8 | head[2]


cdef inline int32_t read_id(const uint8_t *data) noexcept nogil:
    return <int32_t>((<uint32_t>data[0] & 0x7f) << 24 | <uint32_t>data[1] << 16
                     | <uint32_t>data[2] << 8 | data[3])


cdef bint has_ended(const FrameChecks *checks, int32_t stream_id) noexcept nogil:
    cdef int index
    for index in range(ENDED_STREAMS_MAX):
        if checks.ended[index] == stream_id:
            return True
    return False


cdef void note_end(FrameChecks *checks, int32_t stream_id) noexcept nogil:
    checks.ended[checks.ended_next] = stream_id
    checks.ended_next = (checks.ended_next + 1) % ENDED_STREAMS_MAX
    checks.ended_max = max(checks.ended_max, stream_id)
