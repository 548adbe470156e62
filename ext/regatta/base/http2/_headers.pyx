from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t
from libc.stdio cimport snprintf
from libc.string cimport memcmp, strlen
from libc.time cimport gmtime_r, strftime, time, time_t, tm

from regatta.base.http2._coding cimport CODING_UNKNOWN, CODINGS, coding_name
from regatta.base.http2._grpc cimport encode_message
from regatta.base.http2._header_pairs cimport Span, pairs_append, pairs_next
from regatta.base.http2._nghttp2_h cimport (
    NGHTTP2_NV_FLAG_NO_COPY_NAME, NGHTTP2_NV_FLAG_NO_COPY_VALUE, NGHTTP2_NV_FLAG_NONE,
)
from regatta.base.wire._buffer cimport buffer_free


cdef void set_header(nghttp2_nv *header, const char *name, const void *value, size_t value_size,
                     bint value_is_static) noexcept nogil:
    header.name = <uint8_t *>name
    header.namelen = strlen(name)
    header.value = <uint8_t *>value
    header.valuelen = value_size
    header.flags = <uint8_t>NGHTTP2_NV_FLAG_NO_COPY_NAME
    if value_is_static:
        header.flags |= <uint8_t>NGHTTP2_NV_FLAG_NO_COPY_VALUE


cdef nghttp2_nv[CODING_UNKNOWN][4] BEGIN
cdef nghttp2_nv[1] OK_TRAILERS


cdef void prepare() noexcept:
    cdef int coding
    set_header(&OK_TRAILERS[0], "grpc-status", b"0", 1, True)
    for coding in range(<int>CODING_UNKNOWN):
        set_header(&BEGIN[coding][0], ":status", b"200", 3, True)
        set_header(&BEGIN[coding][1], "content-type", b"application/grpc", 16, True)
        set_header(&BEGIN[coding][2], "grpc-accept-encoding", CODINGS, strlen(CODINGS), True)
        set_header(&BEGIN[coding][3], "grpc-encoding", coding_name(coding),
                   strlen(coding_name(coding)), True)


prepare()


cdef const nghttp2_nv *begin_headers(int coding) noexcept nogil:
    return BEGIN[coding]


cdef const nghttp2_nv *ok_trailers() noexcept nogil:
    return OK_TRAILERS


cdef size_t set_headers(nghttp2_nv *headers, const Buffer *pairs) noexcept nogil:
    cdef size_t offset = 0, count = 0
    cdef Span name, value
    while offset < pairs.size and count < RESPONSE_HEADERS_MAX:
        offset = pairs_next(pairs, offset, &name, &value)
        headers[count].name = pairs.data + name.offset
        headers[count].namelen = name.size
        headers[count].value = pairs.data + value.offset
        headers[count].valuelen = value.size
        headers[count].flags = <uint8_t>NGHTTP2_NV_FLAG_NONE
        count += 1
    return count


cdef size_t set_plain_headers(nghttp2_nv *headers, const Buffer *pairs) noexcept nogil:
    cdef size_t count = min(set_headers(headers, pairs), <size_t>RESPONSE_HEADERS_MAX - 1)
    set_header(&headers[count], "date", http_date(), DATE_BYTES, False)
    return count + 1


cdef char[DATE_BYTES + 1] date
cdef time_t date_time = 0


cdef const char *http_date() noexcept nogil:
    global date_time
    cdef time_t now = time(NULL)
    cdef tm parts
    if now != date_time:
        date_time = now
        # The names are English, since the process never changes LC_TIME.
        strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&now, &parts))
    return date


cdef int add_pairs(Buffer *pairs, object headers) except -1:
    cdef bytes name, value
    if len(headers) > RESPONSE_HEADERS_MAX - 4:
        raise ValueError(f"more than {RESPONSE_HEADERS_MAX - 4} headers")
    for name, value in headers:
        if pairs_append(pairs, PyBytes_AS_STRING(name), PyBytes_GET_SIZE(name),
                        PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value)) < 0:
            raise MemoryError
    return 0


cdef int add_status(Buffer *pairs, int code, const char *text, size_t size) noexcept nogil:
    cdef Buffer encoded = [NULL, 0, 0]
    cdef char[16] digits
    cdef int digits_size = snprintf(digits, sizeof(digits), "%d", code)
    cdef int failed = pairs_append(pairs, b"grpc-status", 11, digits, digits_size)
    if size > 0:
        failed |= encode_message(&encoded, text, size)
        failed |= pairs_append(pairs, b"grpc-message", 12, encoded.data, encoded.size)
        buffer_free(&encoded)
    return failed


cdef list list_headers(const Buffer *pairs):
    cdef const char *text = <const char *>pairs.data
    cdef Span name, value
    cdef size_t offset = 0
    cdef list listed = []
    while offset < pairs.size:
        offset = pairs_next(pairs, offset, &name, &value)
        if text[name.offset] != c":":
            listed.append((text[name.offset:name.offset + name.size],
                           text[value.offset:value.offset + value.size]))
    return listed


cdef Span find_header(const Buffer *pairs, const char *wanted) noexcept nogil:
    cdef Span name, value
    cdef size_t offset = 0
    while offset < pairs.size:
        offset = pairs_next(pairs, offset, &name, &value)
        if name.size == strlen(wanted) and memcmp(pairs.data + name.offset, wanted, name.size) == 0:
            return value
    return [0, 0]


cdef bytes header_of(const Buffer *pairs, const char *wanted):
    cdef const char *text = <const char *>pairs.data
    cdef Span value = find_header(pairs, wanted)
    return text[value.offset:value.offset + value.size] if value.size else b""
