"""Parses and encodes the HTTP/2 headers of gRPC: content types, timeouts, error texts."""
from libc.stdint cimport int64_t, uint8_t

from regatta.base.wire._buffer cimport Buffer

# The gRPC codes that sessions send; regatta.base.errors.Code has all.
cdef enum:
    INVALID_ARGUMENT = 3
    RESOURCE_EXHAUSTED = 8
    UNIMPLEMENTED = 12
    INTERNAL = 13

cdef enum ContentKind:
    CONTENT_PLAIN = 0           # not gRPC at all
    CONTENT_GRPC = 1            # protobuf messages over gRPC
    CONTENT_UNSUPPORTED = 2     # gRPC with another message format, or grpc-web

cdef enum:
    NO_TIMEOUT = -1
    BAD_TIMEOUT = -2

cdef ContentKind content_kind(const uint8_t *value, size_t size) noexcept nogil

# Return a grpc-timeout in nanoseconds, at most grpc_timeout_s_max, or BAD_TIMEOUT if it is
# malformed.
cdef int64_t parse_timeout(const uint8_t *value, size_t size) noexcept nogil

# Append a grpc-message, percent-encoded. Returns -1 when there is no memory, else 0.
cdef int encode_message(Buffer *target, const char *text, size_t size) noexcept nogil
