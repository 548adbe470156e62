"""Writes the three frames of a short, successful response at once, without libnghttp2's queues.

Its headers and its trailer are encoded once, and again when the HPACK table has changed.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int32_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from regatta.base.http2._headers cimport ok_trailers
from regatta.base.http2._nghttp2_h cimport (
    NGHTTP2_DATA, NGHTTP2_FLAG_END_HEADERS, NGHTTP2_FLAG_END_STREAM, NGHTTP2_HEADERS, nghttp2_nv,
    nghttp2_session,
)
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer, buffer_reserve

cdef enum:
    BLOCK_BYTES_MAX = 160       # of the longest headers without any compression
    HEAD_BYTES = 9              # of a frame

cdef struct Block:
    size_t size
    uint8_t[BLOCK_BYTES_MAX] data

cdef struct ResponseBlocks:     # initially zero
    const nghttp2_nv *headers   # the encoded headers; NULL if the blocks cannot be reused
    size_t header_count
    uint64_t table              # the state of the HPACK table for which the blocks are valid
    Block head, trailer

cdef extern from * nogil:
    """
    #ifdef NGHTTP2_STATICLIB
    #include "../nghttp2_session.h"

    static inline int regatta_is_between_frames(nghttp2_session *session) {
        return nghttp2_outbound_queue_size(&session->ob_urgent) == 0
            && (session->aob.item == NULL || !nghttp2_bufs_next_present(&session->aob.framebufs));
    }

    static inline int regatta_take_response(nghttp2_session *session, int32_t id, size_t size) {
        nghttp2_stream *stream = nghttp2_session_get_stream(session, id);
        if (stream == NULL || stream->state != NGHTTP2_STREAM_OPENING
            || stream->shut_flags != NGHTTP2_SHUT_RD
            || session->goaway_flags & NGHTTP2_GOAWAY_TERM_ON_SEND
            || session->hd_deflater.notify_table_size_change
            || size > session->remote_settings.max_frame_size
            || (int64_t)size > session->remote_window_size
            || (int64_t)size > stream->remote_window_size) {
            return 0;
        }
        session->remote_window_size -= (int32_t)size;
        return 1;
    }

    #define regatta_deflater_table(session) nghttp2_hd_table_state(&(session)->hd_deflater.ctx)
    #define regatta_deflate(session, ...) nghttp2_hd_deflate_hd2(&(session)->hd_deflater, __VA_ARGS__)
    #define regatta_close_stream(session, id) nghttp2_session_close_stream(session, id, 0)
    #else   /* The system's library sends every response. */
    #define regatta_is_between_frames(session) 1
    #define regatta_take_response(session, id, size) 0
    #define regatta_deflater_table(session) 0
    #define regatta_deflate(session, ...) (-1)
    #define regatta_close_stream(session, id) (-1)
    #endif
    """
    # Return whether a frame may be written now: SETTINGS and PINGs go first.
    bint is_between_frames "regatta_is_between_frames"(nghttp2_session *)
    # Consume the windows for a whole response in one DATA frame. False if libnghttp2 must send it.
    bint take_response "regatta_take_response"(nghttp2_session *, int32_t, size_t)
    uint64_t deflater_table "regatta_deflater_table"(nghttp2_session *)
    Py_ssize_t deflate "regatta_deflate"(nghttp2_session *, uint8_t *, size_t, const nghttp2_nv *, size_t)
    # Free libnghttp2's stream, and call on_stream_closed.
    int close_stream "regatta_close_stream"(nghttp2_session *, int32_t)


cdef inline int encode_blocks(ResponseBlocks *blocks, nghttp2_session *h2,
                              const nghttp2_nv *headers, size_t count) noexcept nogil:
    """Encode the blocks for the next response, which must then be sent. Returns -1 on failure."""
    cdef uint64_t table = deflater_table(h2)
    cdef Py_ssize_t head_size, trailer_size
    if blocks.headers == headers and blocks.header_count == count and blocks.table == table:
        return 0
    head_size = deflate(h2, blocks.head.data, BLOCK_BYTES_MAX, headers, count)
    trailer_size = deflate(h2, blocks.trailer.data, BLOCK_BYTES_MAX, ok_trailers(), 1)
    if head_size < 0 or trailer_size < 0:
        blocks.headers = NULL
        return -1
    blocks.head.size, blocks.trailer.size = head_size, trailer_size
    # Blocks that changed the table cannot be reused: they would change the peer's table again.
    blocks.headers = headers if deflater_table(h2) == table else NULL
    blocks.header_count, blocks.table = count, table
    return 0


cdef inline int write_response(Buffer *output, const ResponseBlocks *blocks,
                               const Stream *stream) noexcept nogil:
    """Append the frames of a stream's response. Returns -1 if there is no memory."""
    if buffer_reserve(output, 3 * HEAD_BYTES + 2 * BLOCK_BYTES_MAX + stream.response.size) < 0:
        return -1
    write_frame(output, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, stream.id,
                blocks.head.data, blocks.head.size)
    write_frame(output, NGHTTP2_DATA, 0, stream.id, stream.response.data, stream.response.size)
    write_frame(output, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_END_STREAM,
                stream.id, blocks.trailer.data, blocks.trailer.size)
    return 0


cdef inline void write_frame(Buffer *output, int kind, int flags, uint32_t id,
                             const void *payload, size_t size) noexcept nogil:
    """Append a frame to a buffer that has enough space for it."""
    cdef uint8_t *at = output.data + output.size
    at[0], at[1], at[2], at[3], at[4] = size >> 16 & 0xFF, size >> 8 & 0xFF, size & 0xFF, kind, flags
    at[5], at[6], at[7], at[8] = id >> 24, id >> 16 & 0xFF, id >> 8 & 0xFF, id & 0xFF
    memcpy(at + HEAD_BYTES, payload, size)
    output.size += HEAD_BYTES + size
