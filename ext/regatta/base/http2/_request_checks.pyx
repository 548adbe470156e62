from libc.stdint cimport uint32_t
from libc.stdio cimport snprintf
from libc.string cimport memcmp

from regatta.base.limits import rest_body_bytes_max

from regatta.base.http2._coding cimport CODING_IDENTITY, CODING_UNKNOWN, coding_is_listed, coding_of
from regatta.base.http2._grpc cimport (
    BAD_TIMEOUT, CONTENT_UNSUPPORTED, INTERNAL, INVALID_ARGUMENT, UNIMPLEMENTED, parse_timeout,
)
from regatta.base.http2._header_pairs cimport Span, pairs_next
from regatta.base.http2._headers cimport find_header
from regatta.base.http2._stream cimport stream_equals, stream_text
from regatta.base.http2._window cimport content_length

cdef extern from "<strings.h>" nogil:
    int strncasecmp(const char *, const char *, size_t)

cdef enum:
    SHOWN_ENCODING_BYTES = 60   # of an unknown encoding, in the error text

cdef size_t body_bytes_max = rest_body_bytes_max

cdef char[SHOWN_ENCODING_BYTES + 64] coding_text


cdef bint check_grpc(Stream *stream, int kind, Fault *fault) noexcept nogil:
    if kind == CONTENT_UNSUPPORTED:
        return fail(fault, 415, INVALID_ARGUMENT, b"unsupported gRPC content-type")
    if not stream_equals(stream, stream.method, b"POST"):
        return fail(fault, 405, INTERNAL, b"gRPC calls must use POST")
    stream.coding = coding_of(stream_text(stream, stream.encoding), stream.encoding.size)
    if stream.coding == CODING_UNKNOWN:
        snprintf(coding_text, sizeof(coding_text),
                 "grpc: Decompressor is not installed for grpc-encoding \"%.*s\"",
                 <int>min(stream.encoding.size, <uint32_t>SHOWN_ENCODING_BYTES),
                 <const char *>stream_text(stream, stream.encoding))
        return fail(fault, 200, UNIMPLEMENTED, coding_text)
    if stream.coding != CODING_IDENTITY and client_reads(stream, stream.coding):
        stream.response_coding = stream.coding
    if stream.timeout.size:
        stream.timeout_ns = parse_timeout(stream_text(stream, stream.timeout), stream.timeout.size)
        if stream.timeout_ns == BAD_TIMEOUT:
            return fail(fault, 200, INTERNAL, b"malformed grpc-timeout")
    return True


cdef bint client_reads(const Stream *stream, int coding) noexcept nogil:
    """Return whether the client lists an encoding in grpc-accept-encoding."""
    cdef Span name, value
    cdef size_t offset = 0
    while offset < stream.headers.size:
        offset = pairs_next(&stream.headers, offset, &name, &value)
        if (name.size == 20 and memcmp(stream_text(stream, name), b"grpc-accept-encoding", 20) == 0
                and coding_is_listed(coding, stream_text(stream, value), value.size)):
            return True
    return False


cdef bint fail(Fault *fault, int http_status, int code, const char *text) noexcept nogil:
    fault.http_status, fault.code, fault.text = http_status, code, text
    return False


cdef int check_plain(Stream *stream) noexcept nogil:
    cdef Span expected = find_header(&stream.headers, b"expect")
    stream.announced_bytes = content_length(stream)
    if stream.announced_bytes > body_bytes_max:
        return 413
    if expected.size == 0:
        return 0
    if expected.size == 12 and not strncasecmp(
            <const char *>stream_text(stream, expected), b"100-continue", 12):
        return 100
    return 417
