"""The callbacks of libnghttp2 for a server: each finds its stream and calls a method of Streams.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from libc.stdint cimport int32_t, uint8_t, uint32_t

from regatta.base.http2._headers cimport RESPONSE_HEADERS_MAX, ok_trailers, set_headers
from regatta.base.http2._linked_list cimport link_append
from regatta.base.http2._nghttp2_h cimport *
from regatta.base.http2._request_cache cimport cache_recall
from regatta.base.http2._stream cimport Stream
from regatta.base.http2._streams cimport Streams


cdef inline int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame,
                                 void *streams) noexcept nogil:
    if frame.headers.cat != NGHTTP2_HCAT_REQUEST:
        return 0
    return (<Streams>streams).headers_begun(frame.hd.stream_id)


cdef inline uint32_t on_block(const uint8_t *block, size_t size, void *streams) noexcept nogil:
    cdef Stream *stream = (<Streams>streams).incoming
    if stream == NULL:
        return 0
    return cache_recall(&(<Streams>streams).request_cache, (<Streams>streams).h2, stream, block, size)


cdef inline int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                          size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                          void *streams) noexcept nogil:
    cdef Stream *stream = (<Streams>streams).incoming
    if frame.headers.cat != NGHTTP2_HCAT_REQUEST or stream == NULL:
        return 0
    return (<Streams>streams).header_received(stream, name, name_size, value, value_size)


cdef inline int on_data_chunk(nghttp2_session *h2, uint8_t flags, int32_t stream_id,
                              const uint8_t *data, size_t size, void *streams) noexcept nogil:
    return (<Streams>streams).data_received(
        (<Streams>streams).find(stream_id), flags & NGHTTP2_FLAG_END_STREAM, data, size)


cdef inline int on_frame_received(nghttp2_session *h2, const nghttp2_frame *frame,
                                  void *streams) noexcept nogil:
    return (<Streams>streams).frame_received(frame)


cdef inline int on_invalid_frame(nghttp2_session *h2, const nghttp2_frame *frame, int error,
                                 void *streams) noexcept nogil:
    # libnghttp2 would close the connection without naming the stream; reset_overflown names it.
    if (frame.hd.type != NGHTTP2_WINDOW_UPDATE or frame.hd.stream_id == 0
            or error != NGHTTP2_ERR_FLOW_CONTROL):
        return 0
    (<Streams>streams).overflown_id = frame.hd.stream_id
    return NGHTTP2_ERR_CALLBACK_FAILURE


cdef inline int on_frame_sent(nghttp2_session *h2, const nghttp2_frame *frame,
                              void *streams) noexcept nogil:
    """Queue what must follow a frame.

    A PING follows the first GOAWAY of a drain. If both were queued together, it would go first.

    After a complete gRPC response, the stream is reset, so that the peer stops sending its request.
    This is not done for plain HTTP, since some clients read the response only after sending their
    request.
    """
    cdef Stream *stream
    if frame.hd.type == NGHTTP2_GOAWAY and (<Streams>streams).draining:
        return 0 if (<Streams>streams).drained else (<Streams>streams).ping()
    if ((frame.hd.type != NGHTTP2_HEADERS and frame.hd.type != NGHTTP2_DATA)
            or not frame.hd.flags & NGHTTP2_FLAG_END_STREAM):
        return 0
    stream = (<Streams>streams).find(frame.hd.stream_id)
    if stream == NULL or stream.ended or not stream.grpc:
        return 0
    return nghttp2_submit_rst_stream(h2, 0, stream.id, NGHTTP2_NO_ERROR)


cdef inline int on_stream_closed(nghttp2_session *h2, int32_t stream_id, uint32_t error_code,
                                 void *streams) noexcept nogil:
    cdef Stream *stream = (<Streams>streams).find(stream_id)
    if stream == NULL:
        return (<Streams>streams).idle_closed(stream_id)
    return (<Streams>streams).stream_closed(stream, error_code != NGHTTP2_NO_ERROR)


cdef inline int on_send_data(nghttp2_session *h2, nghttp2_frame *frame, const uint8_t *frame_header,
                             size_t size, nghttp2_data_source *source,
                             void *streams) noexcept nogil:
    return (<Streams>streams).data_sent(<Stream *>source.ptr, frame_header, size)


cdef inline Py_ssize_t on_read(nghttp2_session *h2, int32_t stream_id, uint8_t *unused,
                               size_t size_max, uint32_t *flags, nghttp2_data_source *source,
                               void *streams) noexcept nogil:
    """Return the size of the next DATA frame, and set whether it is the last."""
    cdef Stream *stream = <Stream *>source.ptr
    cdef size_t left = stream.response.size - stream.sent
    cdef nghttp2_nv[RESPONSE_HEADERS_MAX] trailers
    cdef int failed
    if left == 0 and not stream.finished:
        stream.data_deferred = not stream.broken
        if stream.source != NULL:
            link_append(&(<Streams>streams).resting, &stream.postponed)
        if stream.broken:
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE
        return NGHTTP2_ERR_DEFERRED
    flags[0] |= NGHTTP2_DATA_FLAG_NO_COPY
    if left > size_max or not stream.finished:
        return min(left, size_max)
    flags[0] |= NGHTTP2_DATA_FLAG_EOF
    if stream.grpc:
        flags[0] |= NGHTTP2_DATA_FLAG_NO_END_STREAM
        if stream.trailers.size == 0:
            failed = nghttp2_submit_trailer(h2, stream_id, ok_trailers(), 1)
        else:
            failed = nghttp2_submit_trailer(h2, stream_id, trailers,
                                            set_headers(trailers, &stream.trailers))
        if failed < 0:
            return NGHTTP2_ERR_CALLBACK_FAILURE
    return left


cdef inline void set_callbacks(nghttp2_session_callbacks *callbacks) noexcept nogil:
    """Register all callbacks except on_block and on_read, which are set per session or response."""
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers)
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header)
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data_chunk)
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_received)
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(callbacks, on_invalid_frame)
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent)
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed)
    nghttp2_session_callbacks_set_send_data_callback(callbacks, on_send_data)
