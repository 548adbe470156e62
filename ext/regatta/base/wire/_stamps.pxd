"""The fields of a command that say who proposed it, and when."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice

cdef size_t stamp_size(uint64_t time_ms, Slice author) noexcept nogil
# Write stamp_size(...) bytes.
cdef void stamp_write(uint8_t *at, uint64_t time_ms, Slice author) noexcept nogil
cpdef bytes author_of(bytes subject, bytes forwarded_for=*, bytes forwarded_by=*)
