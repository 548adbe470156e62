"""Writes HTTP/1.1 responses. All functions return -1 if there is no memory."""
from regatta.base.wire._buffer cimport Buffer

cdef struct Framing:            # of one response
    bint is_head, is_old        # the request's method is HEAD; its version is HTTP/1.0
    bint closes                 # the connection is closed after the response
    bint has_body, is_chunked   # set by write_head

cdef enum:
    UNKNOWN_SIZE = -1

# Append the status line and the headers. *pairs* begins with :status. Content-Length is added if
# it is missing; for an UNKNOWN_SIZE, the body is sent in chunks, or until the connection closes.
cdef int write_head(Buffer *output, Framing *framing, const Buffer *pairs,
                    Py_ssize_t body_size) noexcept nogil
cdef int write_body(Buffer *output, const Framing *framing, const void *data,
                    size_t size) noexcept nogil
cdef int write_end(Buffer *output, const Framing *framing) noexcept nogil
