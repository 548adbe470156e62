"""Encodes the ResponseHeader, with which every response begins."""
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._sized cimport number_write
from regatta.cluster.replica._leaders cimport Leader

cdef enum:
    HEADER_SIZE_MAX = 64        # size of an encoded ResponseHeader (five numbers) with its tag


cdef inline uint8_t *header_write(uint8_t *start, uint64_t group, uint64_t replica,
                                  uint64_t revision, Leader leader) noexcept nogil:
    """Write field 1 of a response, omitting a *revision* of 0. Returns the address after it."""
    cdef uint8_t *at = start + 2    # the length fits in one byte: it is at most 5 * 11
    at = number_write(at, 1, group)
    at = number_write(at, 2, replica)
    at = number_write(at, 3, revision)
    at = number_write(at, 4, leader.term)
    at = number_write(at, 5, leader.node)
    start[0], start[1] = 0x0A, <uint8_t>(at - start - 2)
    return at
