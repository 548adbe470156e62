"""Encodes errors: as trailers for gRPC, as JSON for plain HTTP."""
from regatta.base.http2._stream cimport Stream

# Write an error to a stream's trailers. *text* may be NULL. Returns -1 if there is no memory.
cdef int write_grpc_error(Stream *stream, int code, const char *text) noexcept nogil
# Write an error to a stream's response, as errors.as_json does; *text* must not need escaping.
# Returns -1 if there is no memory.
cdef int write_json_error(Stream *stream, int code, const char *text) noexcept nogil
# Return the text for the HTTP status 413, 417 or 431, and the gRPC code for it.
cdef const char *http_error(int http_status, int *code) noexcept nogil
