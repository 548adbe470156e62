from libc.stdio cimport snprintf
from libc.string cimport strlen

from regatta.base.errors import HTTP_FAULTS

from regatta.base.http2._grpc cimport INVALID_ARGUMENT, RESOURCE_EXHAUSTED
from regatta.base.http2._headers cimport add_status
from regatta.base.wire._buffer cimport buffer_append

cdef enum:
    JSON_BYTES = 320            # the body contains the error text twice

cdef bytes BODY_TEXT = HTTP_FAULTS[413][1].encode()
cdef const char *BODY_TOO_LARGE = BODY_TEXT
cdef bytes EXPECTATION_TEXT = HTTP_FAULTS[417][1].encode()
cdef const char *BAD_EXPECTATION = EXPECTATION_TEXT
cdef bytes HEADERS_TEXT = HTTP_FAULTS[431][1].encode()
cdef const char *HEADERS_TOO_LARGE = HEADERS_TEXT


cdef int write_grpc_error(Stream *stream, int code, const char *text) noexcept nogil:
    if add_status(&stream.trailers, code, text, 0 if text == NULL else strlen(text)) < 0:
        return -1
    return 0


cdef int write_json_error(Stream *stream, int code, const char *text) noexcept nogil:
    cdef char[JSON_BYTES] body
    snprintf(body, sizeof(body), '{"error":"%s","code":%d,"message":"%s"}', text, code, text)
    return buffer_append(&stream.answer, body, strlen(body))


cdef const char *http_error(int http_status, int *code) noexcept nogil:
    code[0] = INVALID_ARGUMENT if http_status == 417 else RESOURCE_EXHAUSTED
    if http_status == 417:
        return BAD_EXPECTATION
    return BODY_TOO_LARGE if http_status == 413 else HEADERS_TOO_LARGE
