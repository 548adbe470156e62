"""Decodes Snappy's framed format."""
from libc.stdint cimport uint8_t

from regatta.base.wire._buffer cimport Buffer

cdef enum Unframed:             # result of snappy_unframe
    UNFRAMED = 0                # the data is decoded
    UNFRAMED_MALFORMED = 1      # damaged, incomplete, or another format
    UNFRAMED_TOO_LARGE = 2      # the declared size exceeds the limit
    UNFRAMED_NO_MEMORY = 3

# Decode *data* and append at most *bytes_max* bytes to *target*. *full_size* is set to the size
# that *data* declares; if that is too large, nothing is decoded or allocated. The size of *target*
# only changes if the result is UNFRAMED.
cdef Unframed snappy_unframe(const uint8_t *data, size_t size, size_t bytes_max, Buffer *target,
                             size_t *full_size) noexcept nogil
