"""Encodes the ResponseHeader, with which every response begins."""
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._sized cimport number_write

cdef enum:
    HEADER_SIZE_MAX = 46        # with its tag and length


cdef inline uint8_t *header_write(uint8_t *start, uint64_t cluster, uint64_t member, uint64_t revision,
                                  uint64_t term) noexcept nogil:
    """Write field 1 of a response. Returns the address after it."""
    cdef uint8_t *at = number_write(number_write(start + 2, 1, cluster), 2, member)
    at = number_write(number_write(at, 3, revision), 4, term)
    start[0], start[1] = 0x0A, <uint8_t>(at - start - 2)
    return at
