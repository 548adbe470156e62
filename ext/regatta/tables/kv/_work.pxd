"""Estimates the time that the data thread needs for a command."""
from libc.stdint cimport int64_t, uint32_t

from regatta.base.wire._reader cimport Slice

cdef enum:
    WORK_SINGLE_US = 5          # for one key
    WORK_RANGE_US = 1000        # for a range of unknown size

# Return the estimate for a transaction in microseconds. *first_field* is the field number of the
# comparisons; the two operation lists have the next two numbers.
cdef int64_t txn_work_us(Slice message, uint32_t first_field) noexcept nogil
