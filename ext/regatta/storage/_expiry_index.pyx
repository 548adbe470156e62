from libc.stdint cimport uint8_t
from libc.string cimport memcpy

from regatta.storage._env cimport cursor_delete, cursor_get, cursor_put
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_NEXT, MDB_NOTFOUND, MDB_RESERVE, MDB_SET_KEY, MDB_SET_RANGE, MDB_val,
)
from regatta.storage._record cimport (
    EXPIRY_KEY_MAX, TABLE_ID_SIZE, Record, new_record, number_read, number_write, record_size,
    record_write,
)

cdef enum:
    HEAD_SIZE = 16              # bytes of an index key before the user key

EXPIRIES_OF = <uint64_t>1 << 63

cdef uint64_t added = 0         # index records added by the data thread since startup


def count_added():
    return added


cdef inline void _key(uint8_t *scratch, uint64_t table, uint64_t deadline_ms, Slice key,
                      MDB_val *stored) noexcept nogil:
    number_write(scratch, EXPIRIES_OF | table)
    number_write(scratch + TABLE_ID_SIZE, deadline_ms)
    if key.size:
        memcpy(scratch + HEAD_SIZE, key.data, key.size)
    stored.mv_data, stored.mv_size = scratch, HEAD_SIZE + key.size


cdef int expiry_add(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms,
                    Slice key) noexcept nogil:
    global added
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef Record nothing = new_record(0, 0, Slice(NULL, 0))
    _key(scratch, table, deadline_ms, key, &stored)
    value.mv_data, value.mv_size = NULL, record_size(&nothing)
    cdef int code = cursor_put(cursor, &stored, &value, MDB_RESERVE)
    if code == 0:
        record_write(&stored, &value, &nothing)
        added += 1
    return code


cdef int expiry_remove(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms,
                       Slice key) noexcept nogil:
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef MDB_val stored, value
    _key(scratch, table, deadline_ms, key, &stored)
    cdef int code = cursor_get(cursor, &stored, &value, MDB_SET_KEY)
    if code == 0:
        return cursor_delete(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int expiry_first(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                      Slice *key) noexcept nogil:
    deadline_ms[0], key.size = 0, 0
    return expiry_seek(cursor, table, deadline_ms, key)


cdef int expiry_seek(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                     Slice *key) noexcept nogil:
    cdef uint8_t[EXPIRY_KEY_MAX + 1] scratch
    cdef MDB_val stored, value
    _key(scratch, table, deadline_ms[0], key[0], &stored)
    cdef int code = cursor_get(cursor, &stored, &value, MDB_SET_RANGE)
    return _parse(&stored, table, deadline_ms, key) if code == 0 else code


cdef int expiry_next(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                     Slice *key) noexcept nogil:
    cdef MDB_val stored, value
    cdef int code = cursor_get(cursor, &stored, &value, MDB_NEXT)
    return _parse(&stored, table, deadline_ms, key) if code == 0 else code


cdef int _parse(const MDB_val *stored, uint64_t table, uint64_t *deadline_ms, Slice *key) noexcept nogil:
    cdef const uint8_t *found = <const uint8_t *>stored.mv_data
    if stored.mv_size <= HEAD_SIZE or number_read(found) != (EXPIRIES_OF | table):
        return MDB_NOTFOUND
    if stored.mv_size > EXPIRY_KEY_MAX:
        return MDB_CORRUPTED
    deadline_ms[0] = number_read(found + TABLE_ID_SIZE)
    key.data, key.size = found + HEAD_SIZE, stored.mv_size - HEAD_SIZE
    return 0
