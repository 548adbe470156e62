"""Sends a message on an idle stream, bypassing libnghttp2's queue.

A table change is sent to each watcher in a separate frame. libnghttp2 takes 200 ns to decide what
to send next. Here a frame is appended directly to the connection's other output.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int32_t, uint32_t

from regatta.base.http2._nghttp2_h cimport NGHTTP2_DATA, nghttp2_session
from regatta.base.http2._output_limit cimport output_is_full
from regatta.base.http2._short_responses cimport write_frame
from regatta.base.http2._streams cimport Streams
from regatta.base.wire._buffer cimport buffer_reserve

cdef enum:
    FRAME_HEADER_BYTES = 9
    READY_BYTES_MAX = 256 << 10     # then the client is not reading: use streams with time limits

cdef extern from * nogil:
    """
    #ifdef NGHTTP2_STATICLIB
    #include "../nghttp2_session.h"

    static inline int regatta_take_window(nghttp2_session *session, int32_t id, size_t size) {
        /* Only one line of the stream is read, as it isn't in the processor's cache. */
        nghttp2_stream *stream = nghttp2_map_find(&session->streams, id);
        if (stream == NULL || stream->shut_flags & NGHTTP2_SHUT_WR
            || size > session->remote_settings.max_frame_size
            || (int64_t)size > session->remote_window_size
            || (int64_t)size > stream->remote_window_size) {
            return 0;
        }
        session->remote_window_size -= (int32_t)size;
        stream->remote_window_size -= (int32_t)size;
        return 1;
    }

    static inline int regatta_forget_data(nghttp2_session *session, int32_t id) {
        nghttp2_stream *stream = nghttp2_session_get_stream(session, id);
        nghttp2_outbound_item *item = stream == NULL ? NULL : stream->item;
        if (item == NULL || stream->queued || !(stream->flags & NGHTTP2_STREAM_FLAG_DEFERRED_USER)) {
            return 0;
        }
        nghttp2_stream_detach_item(stream);
        nghttp2_outbound_item_free(item, &session->mem);
        nghttp2_mem_free(&session->mem, item);
        return 1;
    }

    static inline int regatta_is_amid_headers(nghttp2_session *session) {
        return session->aob.item != NULL && nghttp2_bufs_next_present(&session->aob.framebufs);
    }
    #else   /* The system's library doesn't show its windows. */
    #define regatta_take_window(session, id, size) 0
    #define regatta_forget_data(session, id) 0
    #define regatta_is_amid_headers(session) 0
    #endif
    """
    # Consume the flow-control windows for a DATA frame. Returns whether they were large enough.
    bint take_window "regatta_take_window"(nghttp2_session *, int32_t, size_t)
    # Free libnghttp2's state for a response that is waiting for data. Returns False on failure.
    bint forget_data "regatta_forget_data"(nghttp2_session *, int32_t)
    # Return whether a header block is partially sent, so that no other frame may follow.
    bint is_amid_headers "regatta_is_amid_headers"(nghttp2_session *)


cdef inline bint send_direct(Streams streams, uint32_t id, const void *message,
                             size_t size) noexcept nogil:
    """Send a prefixed message on an idle stream. Returns False if libnghttp2 must send it."""
    if (output_is_full(&streams.output_limit) or streams.ready.size > READY_BYTES_MAX
            or buffer_reserve(&streams.ready, max(
                FRAME_HEADER_BYTES + size, 0 if streams.ready.size else streams.ready_bytes)) < 0
            or not take_window(streams.h2, id, size)):
        return False
    write_frame(&streams.ready, NGHTTP2_DATA, 0, id, message, size)
    streams.output_limit.unsent_bytes += FRAME_HEADER_BYTES + size
    streams.held_bytes += FRAME_HEADER_BYTES + size
    streams.output_due = True
    return True
