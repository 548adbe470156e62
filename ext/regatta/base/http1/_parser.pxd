"""Parses HTTP/1.1 requests with llhttp, into the same Stream structures as those of HTTP/2."""
from libc.stdint cimport uint16_t

from regatta.base.http1._llhttp_h cimport llhttp_t
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef enum Parsed:               # result of parser_run
    PARSED_PART = 0             # all input is consumed
    PARSED_REQUEST = 1          # *stream* is a complete request
    PARSED_FAULT = 2            # the connection cannot be parsed any further

cdef struct Parser:             # must not move after parser_init
    llhttp_t http
    Stream *stream              # the current request, or NULL; owned until parser_drop
    Buffer name, value          # of the current header, or the protocol's name and the URL
    int host_count

    # Set once the headers are complete, and valid until the next request begins.
    bint has_headers
    bint is_head, is_old        # the method is HEAD; the version is HTTP/1.0
    bint keeps_alive
    uint16_t header_flags       # llhttp's flags, before trailers can change them
    bint awaits_continue        # the client waits for "100 Continue"

    int fault_status            # for PARSED_FAULT: 400, 413, 417, 431, or 500 for lack of memory
    const char *fault           # the reason for 400: a constant without characters to escape, or NULL

cdef void parser_init(Parser *parser) noexcept nogil
# Consume input up to the end of the next request. Call parser_drop before parsing another.
cdef Parsed parser_run(Parser *parser, Slice *rest) noexcept nogil
# Free the current request.
cdef void parser_drop(Parser *parser) noexcept nogil
cdef void parser_free(Parser *parser) noexcept nogil
