from libc.stdint cimport uint8_t
from libc.string cimport memset, strlen

from regatta.base import limits

from regatta.base.http1._llhttp_h cimport *
from regatta.base.http2._stream cimport stream_free, stream_header, stream_new, stream_receive
from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_recycle
from regatta.base.wire._text cimport text_equals, text_skip

cdef extern from "<strings.h>" nogil:
    int strncasecmp(const char *, const char *, size_t)

cdef enum:
    HEADER_OVERHEAD_BYTES = 32  # of each header, as in HTTP/2

cdef size_t head_bytes_max = limits.http1_head_bytes_max
cdef size_t body_bytes_max = limits.rest_body_bytes_max
cdef const char *BAD_VERSION = "the version must be HTTP/1.1 or HTTP/1.0"

cdef llhttp_settings_t CALLBACKS
CALLBACKS.on_message_begin, CALLBACKS.on_message_complete = on_begin, on_end
CALLBACKS.on_url, CALLBACKS.on_url_complete = on_value, on_url_end
CALLBACKS.on_protocol, CALLBACKS.on_protocol_complete = on_name, on_protocol_end
CALLBACKS.on_header_field, CALLBACKS.on_header_value = on_name, on_value
CALLBACKS.on_header_value_complete, CALLBACKS.on_headers_complete = on_header_end, on_headers_end
CALLBACKS.on_body = on_body


cdef void parser_init(Parser *parser) noexcept nogil:
    memset(parser, 0, sizeof(Parser))
    llhttp_init(&parser.http, HTTP_REQUEST, &CALLBACKS)
    parser.http.data = parser


cdef Parsed parser_run(Parser *parser, Slice *rest) noexcept nogil:
    cdef int code = llhttp_execute(&parser.http, <const char *>rest.data, rest.size)
    if code == HPE_PAUSED:
        text_skip(rest, <const uint8_t *>llhttp_get_error_pos(&parser.http) - rest.data)
        llhttp_resume(&parser.http)
        return PARSED_REQUEST
    text_skip(rest, rest.size)
    if code == HPE_OK:
        return PARSED_PART
    if parser.fault_status == 0:
        fail(parser, 400, llhttp_get_error_reason(&parser.http))
    return PARSED_FAULT


cdef void parser_drop(Parser *parser) noexcept nogil:
    if parser.stream != NULL:
        stream_free(parser.stream)
        parser.stream = NULL
    buffer_recycle(&parser.name)
    buffer_recycle(&parser.value)


cdef void parser_free(Parser *parser) noexcept nogil:
    parser_drop(parser)
    buffer_free(&parser.name)
    buffer_free(&parser.value)


cdef int fail(Parser *parser, int status, const char *reason) noexcept nogil:
    parser.fault_status, parser.fault = status, reason
    return -1


cdef int on_begin(llhttp_t *http) noexcept nogil:
    cdef Parser *parser = <Parser *>http.data
    parser.stream, parser.host_count = stream_new(0), 0
    parser.has_headers = parser.is_head = parser.is_old = parser.awaits_continue = False
    return fail(parser, 500, NULL) if parser.stream == NULL else 0


cdef int collect(Parser *parser, Buffer *buffer, const char *data, size_t size) noexcept nogil:
    parser.stream.header_list_bytes += size
    if parser.stream.header_list_bytes > head_bytes_max:
        return fail(parser, 431, NULL)
    return fail(parser, 500, NULL) if buffer_append(buffer, data, size) < 0 else 0


cdef int on_name(llhttp_t *http, const char *data, size_t size) noexcept nogil:
    return collect(<Parser *>http.data, &(<Parser *>http.data).name, data, size)


cdef int on_value(llhttp_t *http, const char *data, size_t size) noexcept nogil:
    return collect(<Parser *>http.data, &(<Parser *>http.data).value, data, size)


cdef int store(Parser *parser, const char *name, const void *value, size_t size) noexcept nogil:
    """Store a pseudo-header."""
    if stream_header(parser.stream, <const uint8_t *>name, strlen(name), <uint8_t *>value, size) < 0:
        return fail(parser, 500, NULL)
    return 0


cdef int on_url_end(llhttp_t *http) noexcept nogil:
    cdef Parser *parser = <Parser *>http.data
    cdef const char *method = llhttp_method_name(http.method)
    cdef Slice url = Slice(parser.value.data, parser.value.size)
    cdef size_t size = 0
    parser.value.size = 0
    parser.is_head = text_equals(Slice(<const uint8_t *>method, strlen(method)), "HEAD")
    if take_scheme(&url, "http://") or take_scheme(&url, "https://"):   # RFC 9112, 3.2.2
        while size < url.size and url.data[size] not in b"/?":
            size += 1
        if store(parser, ":authority", url.data, size) < 0:
            return -1
        text_skip(&url, size)
        if url.size == 0 or url.data[0] != c"/":
            url = Slice(<const uint8_t *><const char *>"/", 1)
    if store(parser, ":method", method, strlen(method)) < 0:
        return -1
    return store(parser, ":path", url.data, url.size)


cdef bint take_scheme(Slice *url, const char *scheme) noexcept nogil:
    if url.size < strlen(scheme) or strncasecmp(<const char *>url.data, scheme, strlen(scheme)):
        return False
    text_skip(url, strlen(scheme))
    return True


cdef int on_protocol_end(llhttp_t *http) noexcept nogil:
    """Reject RTSP and ICE, which llhttp also parses."""
    cdef Parser *parser = <Parser *>http.data
    cdef Slice name = Slice(parser.name.data, parser.name.size)
    parser.name.size = 0
    return 0 if text_equals(name, "HTTP") else fail(parser, 400, BAD_VERSION)


cdef bint is_word(Slice value, const char *word) noexcept nogil:
    return value.size == strlen(word) and not strncasecmp(<const char *>value.data, word, value.size)


cdef int on_header_end(llhttp_t *http) noexcept nogil:
    cdef Parser *parser = <Parser *>http.data
    cdef Slice name = Slice(parser.name.data, parser.name.size)
    cdef Slice value = Slice(parser.value.data, parser.value.size)
    cdef size_t i
    parser.name.size = parser.value.size = 0
    parser.stream.header_list_bytes += HEADER_OVERHEAD_BYTES
    if parser.has_headers:
        return 0                # a trailer must not count as a header
    for i in range(name.size):
        if c"A" <= name.data[i] <= c"Z":
            parser.name.data[i] |= 0x20
    while value.size and value.data[value.size - 1] in b" \t":
        value.size -= 1
    if text_equals(name, "host"):
        parser.host_count += 1
    elif text_equals(name, "transfer-encoding") and not is_word(value, "chunked"):
        return fail(parser, 400, "Transfer-Encoding must be chunked")
    elif text_equals(name, "expect") and value.size and http.http_minor:
        if not is_word(value, "100-continue"):
            return fail(parser, 417, NULL)
        parser.awaits_continue = True
    if stream_header(parser.stream, name.data, name.size, value.data, value.size) < 0:
        return fail(parser, 500, NULL)
    return 0


cdef int on_headers_end(llhttp_t *http) noexcept nogil:
    cdef Parser *parser = <Parser *>http.data
    if http.http_major != 1:
        return fail(parser, 400, BAD_VERSION)
    parser.has_headers, parser.is_old = True, http.http_minor == 0
    parser.keeps_alive, parser.header_flags = llhttp_should_keep_alive(http), http.flags
    http.upgrade = 0            # the header Upgrade is ignored
    if http.method == HTTP_CONNECT:
        return fail(parser, 400, "CONNECT is not supported")
    if parser.host_count > 1 or (parser.host_count == 0 and not parser.is_old):
        return fail(parser, 400, "there must be exactly one Host header")
    if parser.is_old and http.flags & F_TRANSFER_ENCODING:      # RFC 9112, 6.1
        return fail(parser, 400, "Transfer-Encoding requires HTTP/1.1")
    if parser.is_old and http.method == HTTP_PUT and not http.flags & F_CONTENT_LENGTH:
        return fail(parser, 400, "a PUT over HTTP/1.0 needs Content-Length")    # RFC 1945, 7.2.2
    if http.content_length > body_bytes_max:
        return fail(parser, 413, NULL)
    parser.stream.announced_bytes = http.content_length
    return 0


cdef int on_body(llhttp_t *http, const char *data, size_t size) noexcept nogil:
    cdef Parser *parser = <Parser *>http.data
    if parser.stream.body.size + size > body_bytes_max:
        return fail(parser, 413, NULL)
    if stream_receive(parser.stream, <const uint8_t *>data, size) < 0:
        return fail(parser, 500, NULL)
    return 0


cdef int on_end(llhttp_t *http) noexcept nogil:
    http.flags = (<Parser *>http.data).header_flags     # ignore Connection in a trailer
    return HPE_PAUSED
