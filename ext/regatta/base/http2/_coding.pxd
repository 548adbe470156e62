"""The compression of gRPC messages."""
from libc.stdint cimport uint8_t

from regatta.base.http2._stream cimport Message
from regatta.base.wire._buffer cimport Buffer

cdef enum Coding:
    CODING_IDENTITY = 0
    CODING_GZIP = 1
    CODING_SNAPPY = 2           # the framed format
    CODING_ZSTD = 3
    CODING_UNKNOWN = 4

cdef enum:
    PACKED_BYTES_MIN = 4096     # shorter messages are not compressed
    UNPACK_TEXT_BYTES = 128

cdef const char *CODINGS        # all supported ones, for grpc-accept-encoding

cdef Coding coding_of(const uint8_t *name, size_t size) noexcept nogil
cdef const char *coding_name(int coding) noexcept nogil
# Return whether a grpc-accept-encoding value lists an encoding.
cdef bint coding_is_listed(int coding, const uint8_t *names, size_t size) noexcept nogil

# Return the worst-case cost of decompressing *size* bytes, as the number of uncompressed bytes that
# would take as long to read.
cdef size_t decompression_cost(int coding, size_t size) noexcept nogil

# Decompress *message* into *target*. Returns 0, or the gRPC code of the error, and writes the
# reason to *text*, which has UNPACK_TEXT_BYTES.
cdef int decompress_message(int coding, const Message *message, size_t bytes_max, Buffer *target,
                            char *text) noexcept nogil

# Compress *message* into *target*. Returns 1, or 0 if that does not save enough, with *target*
# unchanged, or -1 if there is no memory.
cdef int compress_message(int coding, const void *message, size_t size, Buffer *target) noexcept nogil
# Return the error for a code and a text of decompress_message.
cdef object decompression_error(int code, const char *text)
