"""Functions that end responses, and send errors. They are inline, for several modules."""
from libc.stdio cimport snprintf
from libc.string cimport strlen

from regatta.base.http2._error_responses cimport append_json_error, http_error, write_grpc_error
from regatta.base.http2._headers cimport (
    RESPONSE_HEADERS_MAX, DATE_BYTES, begin_count, begin_headers, http_date, set_header,
    set_headers,
)
from regatta.base.http2._nghttp2_h cimport nghttp2_nv
from regatta.base.http2._stream cimport Stream
from regatta.base.http2._streams cimport Streams, count_memory
from regatta.base.wire._status cimport STATUS_NOT_APPLIED


cdef inline int finish_grpc(Streams streams, Stream *stream, int http_status) noexcept nogil:
    """Send the trailers after the response's messages, or alone if there are none."""
    cdef nghttp2_nv[RESPONSE_HEADERS_MAX + 3] headers
    cdef size_t count = begin_count(stream, 0)
    cdef char[16] digits
    stream.finished = True
    streams.abandon_request(stream)
    if stream.response_begun:
        return streams.resume_data(stream)
    snprintf(digits, sizeof(digits), "%d", http_status)
    set_header(&headers[0], ":status", digits, strlen(digits), False)
    headers[1], headers[2] = begin_headers(0)[1], begin_headers(0)[2]
    count += set_headers(&headers[count], &stream.trailers)
    return streams.submit(stream, headers, count, False)


cdef inline int with_outcome(const Stream *stream, int code) noexcept nogil:
    """Return the packed status for an error of the session, by what a handler may have seen."""
    cdef bint has_request = stream.message_count > 0 if stream.grpc else stream.ended
    if stream.slot != NULL or (stream.dispatched and has_request):
        return code
    return code | STATUS_NOT_APPLIED


cdef inline int send_error(Streams streams, Stream *stream, int http_status, int code,
                           const char *text) noexcept nogil:
    """Send an error as gRPC trailers or as JSON, depending on the request."""
    if stream.grpc:
        return send_grpc_error(streams, stream, 200, code, text)
    return send_json_error(streams, stream, http_status, code, text)


cdef inline int send_grpc_error(Streams streams, Stream *stream, int http_status, int code,
                                const char *text) noexcept nogil:
    """Send a gRPC error. *text* may be NULL."""
    if write_grpc_error(stream, code, text) < 0:
        return -1
    stream.failed = True
    if stream.call != NULL:
        streams.notify(stream)
    return finish_grpc(streams, stream, http_status)


cdef inline int send_json_error(Streams streams, Stream *stream, int http_status, int code,
                                const char *text) noexcept nogil:
    """Send an error in response to a plain request, unless the response has begun."""
    cdef nghttp2_nv[3] headers
    cdef char[16] digits
    if stream.response_begun:
        return 0
    if append_json_error(&stream.response, code, text) < 0:
        return -1
    streams.output_limit.unsent_bytes += stream.response.size
    count_memory(streams, stream)
    stream.failed = stream.finished = True
    if stream.call != NULL:
        streams.notify(stream)
    streams.abandon_request(stream)
    snprintf(digits, sizeof(digits), "%d", http_status)
    set_header(&headers[0], ":status", digits, strlen(digits), False)
    set_header(&headers[1], "content-type", b"application/json", 16, True)
    set_header(&headers[2], "date", http_date(), DATE_BYTES, False)
    return streams.submit(stream, headers, 3, True)


cdef inline int send_http_error(Streams streams, Stream *stream, int http_status) noexcept nogil:
    """Send one of the errors of HTTP itself: 413, 417 or 431."""
    cdef int code
    cdef const char *text = http_error(http_status, &code)
    return send_json_error(streams, stream, http_status, code, text)
