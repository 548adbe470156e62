"""Write requests other than Put: one that renews a TTL, and two that increment a counter.

A counter's value has ten digits. It is incremented by Increment, or by a Txn that compares the last
seen revision. If the comparison fails, the response has the current value for the next Txn to use.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from _messages cimport KEY_BYTES, Spec, begin_request, key_write, write_ttl
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, Slice, field_next
from regatta.base.wire._varint cimport varint_write

cdef enum:
    NUMBER_BYTES = 10

cdef enum Kind:
    PUT
    TOUCH
    INCREMENT
    SWAP

cdef struct Seen:                   # last known state of a counter
    uint64_t revision               # 0: the key does not exist
    uint64_t value


cdef inline uint8_t *begin_message(uint8_t *at, uint8_t tag) noexcept nogil:
    """Begin a message of less than 128 bytes; end_message() writes its size."""
    at[0] = tag
    return at + 2


cdef inline void end_message(uint8_t *begin, const uint8_t *end) noexcept nogil:
    (begin - 1)[0] = <uint8_t>(end - begin)


cdef inline uint8_t *key_field(uint8_t *at, uint8_t tag, const Spec *spec, uint32_t number) noexcept nogil:
    at[0], at[1] = tag, KEY_BYTES
    key_write(at + 2, spec, number)
    return at + 2 + KEY_BYTES


cdef inline size_t write_touch(uint8_t *to, const Spec *spec, uint32_t number) noexcept nogil:
    """Write a TouchRequest; return its size."""
    return <size_t>(write_ttl(begin_request(to, spec, number), spec) - to)


cdef inline size_t write_increment(uint8_t *to, const Spec *spec, uint32_t number) noexcept nogil:
    """Write an IncrementRequest that adds 1; return its size."""
    cdef uint8_t *at = begin_request(to, spec, number)
    at[0], at[1] = 0x18, 1
    return <size_t>(at + 2 - to)


cdef inline size_t write_swap(uint8_t *to, const Spec *spec, uint32_t number, Seen seen) noexcept nogil:
    """Write a TxnRequest that adds 1 to the last seen value; return its size."""
    cdef uint8_t *at = begin_message(to, 0x0A)
    cdef uint8_t *outer
    cdef uint8_t *inner
    cdef uint64_t value = seen.value + 1
    cdef int i
    memcpy(at, spec.table, spec.table_size)
    end_message(at, at + spec.table_size)
    at = outer = begin_message(at + spec.table_size, 0x12)      # compare
    at[0], at[1] = 0x10, 101                                    # its mod_revision
    at = key_field(at + 2, 0x1A, spec, number)
    at[0], at[1] = 0xA8, 0x06
    at = varint_write(at + 2, seen.revision)
    end_message(outer, at)
    at = outer = begin_message(at, 0x1A)                        # on success
    at = inner = begin_message(at, 0x12)                        # put
    at = key_field(at, 0x0A, spec, number)
    at[0], at[1] = 0x12, NUMBER_BYTES
    for i in range(NUMBER_BYTES + 1, 1, -1):
        at[i] = <uint8_t>(c'0' + value % 10)
        value //= 10
    at += 2 + NUMBER_BYTES
    end_message(inner, at)
    end_message(outer, at)
    at = outer = begin_message(at, 0x22)                        # on failure
    at = inner = begin_message(at, 0x0A)                        # read
    at = key_field(at, 0x0A, spec, number)
    end_message(inner, at)
    end_message(outer, at)
    return <size_t>(at - to)


cdef inline uint64_t number_at(Slice message, uint32_t number) noexcept nogil:
    """Return the value of a varint field, or 0 if it is absent."""
    cdef Field field
    while field_next(&message, &field) == 1:
        if field.number == number and field.kind == KIND_VARINT:
            return field.value
    return 0


cdef inline Slice message_at(Slice message, uint32_t number) noexcept nogil:
    """Return the bytes of a field, or an empty slice if it is absent."""
    cdef Field field
    while field_next(&message, &field) == 1:
        if field.number == number and field.kind == KIND_BYTES:
            return field.bytes
    return Slice(NULL, 0)


cdef inline bint read_swap(Slice response, Seen *seen) noexcept nogil:
    """Update *seen* from a TxnResponse; return whether the counter was written."""
    cdef Slice pair, digits
    cdef size_t i
    if number_at(response, 2):
        seen.revision = number_at(message_at(response, 1), 3)
        seen.value += 1
        return True
    pair = message_at(message_at(message_at(response, 3), 1), 1)  # first key of the first response
    digits = message_at(pair, 4)
    seen.revision, seen.value = number_at(pair, 3), 0
    for i in range(digits.size):
        seen.value = 10 * seen.value + digits.data[i] - c'0'
    return False
