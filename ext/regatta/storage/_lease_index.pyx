from libc.stdint cimport int64_t, uint8_t
from libc.string cimport memcpy

from regatta.storage._env cimport cursor_delete, cursor_get, cursor_put
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_NEXT, MDB_NOTFOUND, MDB_RESERVE, MDB_SET_KEY, MDB_SET_RANGE, MDB_val,
)
from regatta.storage._record cimport (
    EXPIRY_KEY_MAX, TABLE_ID_SIZE, Record, new_record, number_read, number_write, record_parse,
    record_size, record_write,
)

cdef enum:
    HEAD_SIZE = 16              # bytes of an index key before the user key

LEASES_OF = <uint64_t>3 << 62


cdef inline void _key(uint8_t *scratch, uint64_t table, uint64_t lease, Slice key,
                      MDB_val *stored) noexcept nogil:
    number_write(scratch, LEASES_OF | table)
    number_write(scratch + TABLE_ID_SIZE, lease)
    if key.size:
        memcpy(scratch + HEAD_SIZE, key.data, key.size)
    stored.mv_data, stored.mv_size = scratch, HEAD_SIZE + key.size


cdef int _store(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key, uint64_t size) noexcept nogil:
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef Record record = new_record(size, 0, Slice(NULL, 0))
    cdef MDB_val stored, value = MDB_val(record_size(&record), NULL)
    _key(scratch, table, lease, key, &stored)
    cdef int code = cursor_put(cursor, &stored, &value, MDB_RESERVE)
    if code == 0:
        record_write(&stored, &value, &record)
    return code


cdef int _find(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key, MDB_val *value) noexcept nogil:
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef MDB_val stored
    _key(scratch, table, lease, key, &stored)
    return cursor_get(cursor, &stored, value, MDB_SET_KEY)


cdef int _resize(MDB_cursor *cursor, uint64_t table, uint64_t lease, int64_t change) noexcept nogil:
    cdef uint64_t size = 0
    cdef int code = attached_size(cursor, table, lease, &size)
    if code == 0 and <int64_t>size + change > 0:
        return _store(cursor, table, lease, Slice(NULL, 0), size + change)
    return code or (cursor_delete(cursor) if size else 0)


cdef int attached_add(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key) noexcept nogil:
    return _store(cursor, table, lease, key, 0) or _resize(cursor, table, lease, key.size + ATTACHED_KEY_COST)


cdef int attached_remove(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key) noexcept nogil:
    cdef MDB_val value
    cdef int code = _find(cursor, table, lease, key, &value)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    return cursor_delete(cursor) or _resize(cursor, table, lease, -<int64_t>(key.size + ATTACHED_KEY_COST))


cdef int attached_size(MDB_cursor *cursor, uint64_t table, uint64_t lease, uint64_t *size) noexcept nogil:
    cdef MDB_val value
    cdef Record record
    cdef int code = _find(cursor, table, lease, Slice(NULL, 0), &value)
    size[0] = record.create_revision if code == 0 and record_parse(&value, &record) == 0 else 0
    return 0 if code == MDB_NOTFOUND else code


cdef int attached_first(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice *key) noexcept nogil:
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef MDB_val stored, value
    _key(scratch, table, lease, Slice(<const uint8_t *>b"\0", 1), &stored)
    return cursor_get(cursor, &stored, &value, MDB_SET_RANGE) or _parse(&stored, table, lease, key)


cdef int attached_next(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice *key) noexcept nogil:
    cdef MDB_val stored, value
    return cursor_get(cursor, &stored, &value, MDB_NEXT) or _parse(&stored, table, lease, key)


cdef int attached_any(MDB_cursor *cursor, uint64_t table) noexcept nogil:
    cdef uint8_t[HEAD_SIZE] scratch
    cdef MDB_val stored, value
    _key(scratch, table, 0, Slice(NULL, 0), &stored)
    cdef int code = cursor_get(cursor, &stored, &value, MDB_SET_RANGE)
    if code == 0 and (stored.mv_size < HEAD_SIZE or number_read(<uint8_t *>stored.mv_data) != (LEASES_OF | table)):
        return MDB_NOTFOUND
    return code


cdef int attached_step(MDB_cursor *cursor, uint64_t table, uint64_t *lease, Slice *key) noexcept nogil:
    cdef MDB_val stored, value
    cdef int code = cursor_get(cursor, &stored, &value, MDB_NEXT)
    if code == 0 and stored.mv_size == HEAD_SIZE:       # the total size of the next lease
        code = cursor_get(cursor, &stored, &value, MDB_NEXT)
    if code == 0 and stored.mv_size > HEAD_SIZE:
        lease[0] = number_read(<uint8_t *>stored.mv_data + TABLE_ID_SIZE)
    return code or _parse(&stored, table, lease[0], key)


cdef int _parse(const MDB_val *stored, uint64_t table, uint64_t lease, Slice *key) noexcept nogil:
    cdef const uint8_t *found = <const uint8_t *>stored.mv_data
    if (stored.mv_size <= HEAD_SIZE or number_read(found) != (LEASES_OF | table)
            or number_read(found + TABLE_ID_SIZE) != lease):
        return MDB_NOTFOUND
    if stored.mv_size > EXPIRY_KEY_MAX:
        return MDB_CORRUPTED
    key.data, key.size = found + HEAD_SIZE, stored.mv_size - HEAD_SIZE
    return 0
