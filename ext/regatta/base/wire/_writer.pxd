"""Appends protobuf fields to a buffer."""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

# Default values are omitted, as in proto3. All functions return -1 if out of memory.
cdef int write_varint(Buffer *buffer, uint32_t number, uint64_t value) noexcept nogil
cdef int write_bytes(Buffer *buffer, uint32_t number, Slice content) noexcept nogil

# For a message field of unknown size, call message_begin, append its fields, and call message_end,
# which inserts the length.
cdef int message_begin(Buffer *buffer, uint32_t number, size_t *mark) noexcept nogil
cdef int message_end(Buffer *buffer, size_t mark) noexcept nogil
