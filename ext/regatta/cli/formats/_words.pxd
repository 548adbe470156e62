"""Tests eight bytes of text at a time."""
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

cdef enum:
    WORD_BYTES = 8


cdef inline uint64_t word_at(const uint8_t *at) noexcept nogil:
    cdef uint64_t word
    memcpy(&word, at, WORD_BYTES)
    return word


cdef inline bint is_json_text(uint64_t word) noexcept nogil:
    """Return whether no byte is a quote, a backslash, or below a space."""
    cdef uint64_t ones = 0x0101010101010101ULL
    # A subtraction sets the high bit of an ASCII byte only if that byte is too small.
    return not ((word - ones * 0x20) | ((word ^ ones * 0x22) - ones)
                | ((word ^ ones * 0x5C) - ones)) & ~word & ones * 0x80


cdef inline bint is_below_delete(uint64_t word) noexcept nogil:
    """Return whether all bytes are below 0x7F."""
    cdef uint64_t ones = 0x0101010101010101ULL
    return not (word | (word + ones)) & ones * 0x80
