"""Values that are whole numbers, as decimal digits."""
from libc.stdint cimport int64_t, uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn

cdef enum:
    NUMBER_SIZE_MAX = 20        # digits and sign of any number of 64 bits
    DEADLINE_SIZE = 8           # in the outcome of an increment with a TTL, before the number
    NOT_A_NUMBER = -16          # distinct from LMDB's codes

# Read the number and the deadline of a key. Both are 0 if it is missing, or has a deadline up to *now_ms*.
# Returns 0, NOT_A_NUMBER, PAIRS_DAMAGED or an LMDB code.
cdef int number_load(MDB_txn *txn, MDB_dbi dbi, uint64_t table, Slice key, uint64_t now_ms,
                     int64_t *number, uint64_t *deadline_ms) noexcept nogil
# Write a number to *room*, of NUMBER_SIZE_MAX bytes, and return its text there.
cdef Slice number_format(int64_t number, uint8_t *room) noexcept nogil

cdef inline bint sum_fits(int64_t a, int64_t b) noexcept nogil:
    """Return whether a + b has at most 64 bits."""
    return (b <= 0 or a <= <int64_t>0x7FFFFFFFFFFFFFFF - b) and (
        b >= 0 or a >= -<int64_t>0x7FFFFFFFFFFFFFFF - 1 - b)
