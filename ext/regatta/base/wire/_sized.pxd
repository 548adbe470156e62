"""Writes protobuf fields into a buffer whose size was computed in advance.

Only for field numbers up to 15, whose tags take one byte, except for the `far_` functions. As in
proto3, zero and empty values are omitted. The functions return the address just past the field.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._reader cimport KIND_BYTES
from regatta.base.wire._varint cimport varint_size, varint_write


cdef inline size_t number_size(uint64_t value) noexcept nogil:
    return 1 + varint_size(value) if value else 0


cdef inline size_t bytes_size(size_t size) noexcept nogil:
    return 1 + varint_size(size) + size if size else 0


cdef inline size_t message_field_size(size_t size) noexcept nogil:
    """Return the size of a message field, which is written even if it is empty."""
    return 1 + varint_size(size) + size


cdef inline uint8_t *number_write(uint8_t *at, int number, uint64_t value) noexcept nogil:
    if value == 0:
        return at
    at[0] = <uint8_t>(number << 3)
    return varint_write(at + 1, value)


cdef inline size_t far_number_size(uint64_t value) noexcept nogil:
    return 2 + varint_size(value) if value else 0


cdef inline uint8_t *far_number_write(uint8_t *at, int number, uint64_t value) noexcept nogil:
    """Write a field whose number is from 16 to 2047."""
    if value == 0:
        return at
    at[0], at[1] = <uint8_t>(number << 3 & 0x7F | 0x80), <uint8_t>(number >> 4)
    return varint_write(at + 2, value)


cdef inline uint8_t *bytes_write(
        uint8_t *at, int number, const void *data, size_t size) noexcept nogil:
    if size == 0:
        return at
    at = head_write(at, number, size)
    memcpy(at, data, size)
    return at + size


cdef inline uint8_t *head_write(uint8_t *at, int number, size_t size) noexcept nogil:
    """Write the tag and length of a field with *size* bytes."""
    at[0] = <uint8_t>(number << 3 | KIND_BYTES)
    return varint_write(at + 1, size)
