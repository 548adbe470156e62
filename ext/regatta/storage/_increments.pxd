"""Parses and formats values that are decimal integers."""
from libc.stdint cimport int64_t, uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn

cdef enum:
    NUMBER_SIZE_MAX = 20        # digits and sign of any 64-bit integer
    EXPIRY_SIZE = 8             # precedes the number in the outcome of an increment with a TTL
    NOT_A_NUMBER = -16          # distinct from LMDB's codes

# Read a key's number and expiry time. Both are 0 if the key is missing or expired at *now_ms*.
# Returns 0, NOT_A_NUMBER or an error of record_open.
cdef int number_load(MDB_txn *txn, MDB_dbi dbi, uint64_t table, Slice key, uint64_t now_ms,
                     int64_t *number, uint64_t *deadline_ms) noexcept nogil
# Format a number into *scratch* (NUMBER_SIZE_MAX bytes), and return the text.
cdef Slice number_format(int64_t number, uint8_t *scratch) noexcept nogil

cdef inline bint sum_fits(int64_t a, int64_t b) noexcept nogil:
    """Return whether a + b fits into an int64."""
    return (b <= 0 or a <= <int64_t>0x7FFFFFFFFFFFFFFF - b) and (
        b >= 0 or a >= -<int64_t>0x7FFFFFFFFFFFFFFF - 1 - b)
