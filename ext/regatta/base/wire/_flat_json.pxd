"""Converts simple protobuf messages from and to JSON, without Python objects."""
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cpdef enum MemberKind:
    BASE64 = 0                  # bytes; only in requests
    TEXT = 1                    # the same
    BOOLEAN = 2
    SIGNED = 3
    UNSIGNED = 4
    PAIRS = 5                   # repeated KeyValue; only in responses
    OBJECT = 6                  # another message; only in responses

cdef struct Member:             # a name in JSON, and its field
    Slice name
    uint32_t number
    int kind
    uint64_t bit                # one for each field, whatever its name
    void *schema                # the FlatSchema of an OBJECT, borrowed

cdef class FlatSchema:
    cdef list listed            # owns the names and the schemas
    cdef Member *members
    cdef size_t count

    # Append the message for a JSON object. Returns False for anything unusual, even if it is valid:
    # unknown names, null, numbers with an exponent, surrogate pairs. Python then decodes the object.
    cdef bint decode(self, Slice json, Buffer *message) noexcept nogil
    cdef const Member *find(self, Slice name) noexcept nogil
    # Append the JSON object for a valid message. Returns -1 if there is no memory.
    cdef int encode(self, Slice message, Buffer *json, bint as_text, bint defaults) noexcept nogil
