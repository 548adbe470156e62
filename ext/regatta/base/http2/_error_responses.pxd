"""Encodes errors: as trailers for gRPC, as JSON for plain HTTP. Each *code* is a packed status."""
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer

# Write an error to a stream's trailers. *text* may be NULL. Returns -1 if there is no memory.
cdef int write_grpc_error(Stream *stream, int code, const char *text) noexcept nogil
# Append an error as JSON. Returns -1 if there is no memory.
cdef int append_json_error(Buffer *body, int code, const char *text) noexcept with gil
# Return the text for the HTTP status 413, 417 or 431, and the packed status for it.
cdef const char *http_error(int http_status, int *code) noexcept nogil
