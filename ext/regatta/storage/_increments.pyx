from regatta.storage._env cimport get
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._record cimport STORED_KEY_MAX, Record, stored_key
from regatta.storage._values cimport record_open

cdef uint64_t LARGEST = 0x7FFFFFFFFFFFFFFF


cdef int number_load(MDB_txn *txn, MDB_dbi dbi, uint64_t table, Slice key, uint64_t now_ms,
                     int64_t *number, uint64_t *deadline_ms) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef Record record
    stored_key(scratch, table, key, &stored)
    cdef int code = get(txn, dbi, &stored, &value)
    number[0] = deadline_ms[0] = 0
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    code = record_open(txn, &stored, &value, &record)
    if code != 0:
        return code
    if 0 < record.deadline_ms <= now_ms:
        return 0
    deadline_ms[0] = record.deadline_ms
    return 0 if _parse(record.value, number) else NOT_A_NUMBER


cdef bint _parse(Slice text, int64_t *number) noexcept nogil:
    """Parse digits with an optional minus. Returns False for anything else, or more than 64 bits."""
    cdef bint is_negative = text.size > 1 and text.data[0] == c"-"
    cdef uint64_t most = LARGEST + is_negative
    cdef uint64_t found = 0, digit
    cdef size_t i
    if text.size == 0:
        return False
    for i in range(is_negative, text.size):
        digit = <uint64_t>text.data[i] - c"0"
        if digit > 9 or found > (most - digit) // 10:
            return False
        found = 10 * found + digit
    number[0] = <int64_t>(0 - found if is_negative else found)
    return True


cdef Slice number_format(int64_t number, uint8_t *scratch) noexcept nogil:
    cdef uint64_t left = 0 - <uint64_t>number if number < 0 else <uint64_t>number
    cdef uint8_t *at = scratch + NUMBER_SIZE_MAX
    while True:
        at -= 1
        at[0] = <uint8_t>(c"0" + left % 10)
        left //= 10
        if left == 0:
            break
    if number < 0:
        at -= 1
        at[0] = c"-"
    return Slice(at, <size_t>(scratch + NUMBER_SIZE_MAX - at))
