"""Recognizes the keys of etcd's locks and elections, which a rollback leaves alone."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_val
from regatta.storage._record cimport Record, record_parse


cdef inline uint64_t named_lease(Slice key) noexcept nogil:
    """Return the hexadecimal number after the last "/" of a key, or 0."""
    cdef uint64_t lease = 0
    cdef size_t size = key.size
    cdef int shift = 0
    cdef uint8_t digit
    while size and shift < 64:
        digit = key.data[size - 1]
        if not (c'0' <= digit <= c'9' or c'a' <= digit <= c'f'):
            break
        lease |= <uint64_t>(digit - c'0' if digit <= c'9' else digit - c'a' + 10) << shift
        size, shift = size - 1, shift + 4
    if size and key.data[size - 1] == c'-':
        lease, size = -lease, size - 1
    return lease if size and key.data[size - 1] == c'/' else 0


cdef inline bint is_lock(Slice key, const Record *record) noexcept nogil:
    return record.lease != 0 and record.lease == named_lease(key)


cdef inline bint is_stored_lock(Slice key, const MDB_val *value) noexcept nogil:
    cdef Record record
    return record_parse(value, &record) == 0 and is_lock(key, &record)
