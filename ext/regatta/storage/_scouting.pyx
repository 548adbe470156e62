from libc.string cimport memcmp

from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, cursor_open_beside, cursor_path, get
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_KEY, MDB_SET_RANGE, MDB_path
from regatta.storage._page_cache cimport thread_is_cold, thread_miss_count
from regatta.storage._read_ahead cimport ahead_of_lookups

cdef enum:
    SCOUTED_KEYS_MAX = 4096
    SCOUTED_BYTES_MAX = 8 << 20


cdef int get_scattered(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val found = key[0]
    cdef MDB_path path
    if not thread_is_cold() or cursor_open(txn, dbi, &cursor) != 0:
        return get(txn, dbi, key, value)
    cursor_path(cursor, &path)
    cdef bint may_wait = path.check == NULL
    cdef size_t miss_count = thread_miss_count() if may_wait else 0
    cdef int code = cursor_get(cursor, &found, value, MDB_SET_KEY)
    if may_wait and thread_miss_count() != miss_count:
        cursor_path(cursor, &path)
        ahead_of_lookups(&path)
    cursor_close(cursor)
    return code


cdef int scout_deletes(MDB_cursor *cursor, const MDB_val *key, const MDB_val *end, size_t left,
                       Py_ssize_t *scouted) noexcept nogil:
    cdef MDB_cursor *scout = NULL
    cdef MDB_val found = key[0], value
    cdef size_t count = 0, size = 0
    if scouted[0] > 0 or not thread_is_cold() or cursor_open_beside(cursor, &scout) != 0:
        return 0
    cdef int code = cursor_get(scout, &found, &value, MDB_SET_RANGE)
    while (code == 0 and count < min(left, <size_t>SCOUTED_KEYS_MAX) and size < SCOUTED_BYTES_MAX
           and memcmp(found.mv_data, end.mv_data, min(found.mv_size, end.mv_size)) < (found.mv_size < end.mv_size)):
        count, size = count + 1, size + value.mv_size
        code = cursor_get(scout, &found, &value, MDB_NEXT)
    cursor_close(scout)
    scouted[0] = max(count, <size_t>1)
    return 0 if code == MDB_NOTFOUND else code
