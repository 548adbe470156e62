"""Lists of puts, encoded as the field `success` of a TxnRequest."""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef struct Entry:              # one put
    size_t start                # offset of the encoded operation
    size_t key_start            # offset of the key
    uint64_t hash               # of the key; never 0
    uint64_t ttl_ms
    uint32_t size               # of the encoded operation
    uint32_t key_size
    uint32_t value_size
    uint32_t lines_before       # line endings in the input between the first put and this one


cdef class Puts:
    cdef Buffer _data           # the encoded operations
    cdef Buffer _entries        # an array of Entry
    cdef Py_ssize_t count

    cdef int append(self, Slice key, Slice value, uint64_t ttl_ms, size_t lines_before) except -1
    cdef Entry *entry(self, Py_ssize_t index) noexcept
    cdef Slice key_of(self, const Entry *entry) noexcept
