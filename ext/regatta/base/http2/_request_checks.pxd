"""Checks and parses the headers of a request."""
from regatta.base.http2._stream cimport Stream

cdef struct Fault:
    int http_status
    int code                        # gRPC code
    const char *text                # valid until the next check

# Parse the encoding and timeout of a gRPC call; *kind* is its ContentKind. Returns False and
# sets *fault* if the call is invalid.
cdef bint check_grpc(Stream *stream, int kind, Fault *fault) noexcept nogil
# Check a plain HTTP request. Returns 0, the HTTP status of an error, or 100 if the client waits for
# `100 Continue`.
cdef int check_plain(Stream *stream) noexcept nogil
