from cpython.bytes cimport PyBytes_AS_STRING
from libc.string cimport strlen

from regatta.base.error_encoding import DETAILS_TRAILER, native_grpc, native_json, status_of
from regatta.base.errors import HTTP_FAULTS

from regatta.base.http2._headers cimport add_pairs, add_status
from regatta.base.wire._buffer cimport buffer_append
from regatta.base.wire._status cimport STATUS_WITHOUT_DETAILS, status_code

cdef bytes BODY_TEXT = str(HTTP_FAULTS[413]).encode()
cdef const char *BODY_TOO_LARGE = BODY_TEXT
cdef bytes EXPECTATION_TEXT = str(HTTP_FAULTS[417]).encode()
cdef const char *BAD_EXPECTATION = EXPECTATION_TEXT
cdef bytes HEADERS_TEXT = str(HTTP_FAULTS[431]).encode()
cdef const char *HEADERS_TOO_LARGE = HEADERS_TEXT
cdef int REQUEST_TOO_LARGE = status_of(HTTP_FAULTS[413])
cdef int INVALID_ARGUMENT = status_of(HTTP_FAULTS[417])


cdef int write_grpc_error(Stream *stream, int code, const char *text) noexcept nogil:
    if text == NULL:
        text = b""
    if code & STATUS_WITHOUT_DETAILS:
        return add_status(&stream.trailers, status_code(code), text, strlen(text))
    with gil:
        return add_status_and_details(&stream.trailers, code, text)


cdef int add_status_and_details(Buffer *trailers, int code, const char *text) noexcept:
    cdef bytes message
    try:
        message, details = native_grpc(code, text)
        return (add_status(trailers, status_code(code), message, len(message))
                or add_pairs(trailers, ((DETAILS_TRAILER, details),)))
    except MemoryError:
        return -1


cdef int append_json_error(Buffer *body, int code, const char *text) noexcept with gil:
    cdef bytes json
    try:
        json = native_json(code, text)
    except MemoryError:
        return -1
    return buffer_append(body, PyBytes_AS_STRING(json), len(json))


cdef const char *http_error(int http_status, int *code) noexcept nogil:
    code[0] = INVALID_ARGUMENT if http_status == 417 else REQUEST_TOO_LARGE
    if http_status == 417:
        return BAD_EXPECTATION
    return BODY_TOO_LARGE if http_status == 413 else HEADERS_TOO_LARGE
