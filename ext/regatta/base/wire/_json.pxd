"""The parts of the JSON encoding that other compiled modules use."""
from libc.stdint cimport int64_t, uint8_t, uint32_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef struct Pair:               # a KeyValue; borrows the message's bytes
    Slice key
    Slice value
    int64_t create_revision
    int64_t mod_revision
    int64_t deadline_ms

cdef void pair_read(Slice message, Pair *pair) noexcept nogil
# Append the KeyValues in the field *number* as JSON objects, separated by commas. Returns -1 if
# there is no memory.
cdef int append_pairs(Buffer *buffer, Slice message, uint32_t number, bint as_text,
                      bint defaults) noexcept nogil
cdef uint8_t *letters_decode(const uint8_t *data, Py_ssize_t size, uint8_t *at,
                             Py_ssize_t *fault) noexcept nogil
cdef int character_size(const uint8_t *at, const uint8_t *end) noexcept nogil
