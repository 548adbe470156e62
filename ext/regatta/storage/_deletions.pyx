from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t

from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._varint cimport varint_read, varint_write
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._record cimport STORED_KEY_MAX, TABLE_ID_SIZE, USER_KEY_MAX, stored_key
from regatta.storage._scan cimport key_in_range, pass_leases

from regatta.base import limits

cdef enum:
    VARINT_SIZE_MAX = 10

cdef size_t keys_max = limits.deleted_keys_max
cdef size_t bytes_max = limits.deleted_keys_bytes_max


# Writing.

cdef void deletions_free(Deletions *deletions) noexcept nogil:
    buffer_free(&deletions.notes)
    buffer_free(&deletions.keys)


cdef int deletions_look(Deletions *deletions, MDB_txn *txn, MDB_dbi data, uint64_t table,
                        const Query *query) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key
    cdef size_t left = keys_max
    cdef Slice taken
    cdef int code
    deletions.keys.size, deletions.is_long = 0, deletions.avoids_pages
    if query.range_end.size == 0 or deletions.avoids_pages:
        return 0
    code = cursor_open(txn, data, &cursor)
    if code != 0:
        return code
    stored_key(scratch, table, query.key, &key)
    code = pass_leases(cursor, query, cursor_get(cursor, &key, NULL, MDB_SET_RANGE), &key, NULL)
    while code == 0 and key_in_range(&key, table, query):
        if left == 0 or deletions.notes.size + deletions.keys.size + key.mv_size > bytes_max:
            deletions.is_long = True
            break
        left -= 1
        taken.data, taken.size = <const uint8_t *>key.mv_data + TABLE_ID_SIZE, key.mv_size - TABLE_ID_SIZE
        if deletions_take(deletions, taken) < 0:
            code = ENOMEM
            break
        code = pass_leases(cursor, query, cursor_get(cursor, &key, NULL, MDB_NEXT), &key, NULL)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int deletions_take(Deletions *deletions, Slice key) noexcept nogil:
    if _add_number(&deletions.keys, key.size) < 0:
        return -1
    return buffer_append(&deletions.keys, key.data, key.size)


cdef int _add_number(Buffer *out, uint64_t number) noexcept nogil:
    if buffer_reserve(out, VARINT_SIZE_MAX) < 0:
        return -1
    out.size = varint_write(out.data + out.size, number) - out.data
    return 0


cdef int deletions_add(Deletions *deletions, const Query *query, uint64_t deleted) noexcept nogil:
    cdef Slice rest, key
    cdef uint64_t count = 0
    if deleted and (query.range_end.size == 0 or deletions.is_long):
        deletions.passed += 1
        return 0
    rest.data, rest.size = deletions.keys.data, deletions.keys.size
    while count < deleted and deleted_key_next(&rest, &key):
        count += 1
    return _note(deletions, count, deletions.keys.size - rest.size)


cdef int deletions_end(Deletions *deletions, uint64_t count) noexcept nogil:
    return _note(deletions, count, deletions.keys.size)


cdef int _note(Deletions *deletions, uint64_t count, size_t size) noexcept nogil:
    """Append a note with the first *count* keys, which take *size* bytes."""
    if (_add_number(&deletions.notes, deletions.passed) < 0
            or _add_number(&deletions.notes, count) < 0):
        return -1
    deletions.passed = 0
    if count == 0:
        return 0                # *keys* may be left over from an earlier range
    return buffer_append(&deletions.notes, deletions.keys.data, size)


# Reading.

cdef inline bint _take_number(Slice *rest, uint64_t *number) noexcept nogil:
    cdef const uint8_t *end = rest.data + rest.size
    cdef const uint8_t *at = varint_read(rest.data, end, number)
    if at == NULL:
        return False
    rest.data, rest.size = at, <size_t>(end - at)
    return True


cdef int deletions_read(DeletionReader *reader, Slice notes) noexcept nogil:
    reader.notes, reader.has_next = notes, notes.size > 0
    if reader.has_next and not (_take_number(&reader.notes, &reader.passed)
                                and _take_number(&reader.notes, &reader.key_count)):
        return -1
    return 0


cdef int deletion_next(DeletionReader *reader, Slice *keys, uint64_t *count) noexcept nogil:
    cdef Slice key, rest
    if not reader.has_next:
        return 0
    if reader.passed > 0:
        reader.passed -= 1
        return 0
    keys[0], count[0] = reader.notes, reader.key_count
    rest = reader.notes
    for _ in range(reader.key_count):
        if not deleted_key_next(&rest, &key):
            return -1
    return 1 if deletions_read(reader, rest) == 0 else -1


cdef bint deleted_key_next(Slice *keys, Slice *key) noexcept nogil:
    cdef uint64_t size
    if not _take_number(keys, &size) or not 1 <= size <= min(<uint64_t>USER_KEY_MAX, <uint64_t>keys.size):
        return False
    key.data, key.size = keys.data, <size_t>size
    keys.data, keys.size = keys.data + size, keys.size - <size_t>size
    return True
