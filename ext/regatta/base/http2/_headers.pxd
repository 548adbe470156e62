"""Converts headers of responses from pairs of bytes to libnghttp2's structures."""
from libc.stddef cimport size_t

from regatta.base.http2._header_pairs cimport Span
from regatta.base.http2._nghttp2_h cimport nghttp2_nv
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer

cdef enum:
    RESPONSE_HEADERS_MAX = 64
    DATE_BYTES = 29

# Fill in a header. *name* must be static.
cdef void set_header(nghttp2_nv *header, const char *name, const void *value, size_t value_size,
                     bint value_is_static) noexcept nogil
# Return the headers of a gRPC response in the given encoding; begin_count returns their number.
# Clients that compress their requests also get grpc-accept-encoding.
cdef const nghttp2_nv *begin_headers(int coding) noexcept nogil
cdef inline size_t begin_count(const Stream *stream, int coding) noexcept nogil:
    return 2 if stream.coding == 0 else 4 if coding else 3

# Return the only trailer of a successful gRPC response.
cdef const nghttp2_nv *ok_trailers() noexcept nogil

# Fill in headers from pairs, at most RESPONSE_HEADERS_MAX. Returns their number.
cdef size_t set_headers(nghttp2_nv *headers, const Buffer *pairs) noexcept nogil
# Fill in the headers of a plain HTTP response from pairs, and add Date. Returns their number.
cdef size_t set_plain_headers(nghttp2_nv *headers, const Buffer *pairs) noexcept nogil
# Return the value of the header Date, which is valid until the next call.
cdef const char *http_date() noexcept nogil
# Append (name, value) tuples of bytes.
cdef int add_pairs(Buffer *pairs, object headers) except -1
# Append grpc-status and, if there is a text, grpc-message. Returns -1 for no memory.
cdef int add_status(Buffer *pairs, int code, const char *text, size_t size) noexcept nogil
# Return (name, value) tuples of a request's headers, without pseudo-headers.
cdef list list_headers(const Buffer *pairs)
# Return the position of a header's value, with size 0 if there is none.
cdef Span find_header(const Buffer *pairs, const char *wanted) noexcept nogil
# Return the value of a header, or b"".
cdef bytes header_of(const Buffer *pairs, const char *wanted)
