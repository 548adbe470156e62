from libc.stddef cimport size_t
from libc.string cimport memcmp, memcpy

from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, NAME_SIZE_MAX, garbage_add
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, delete, put
from regatta.storage._lmdb_h cimport MDB_LAST, MDB_NEXT, MDB_NOTFOUND, MDB_PREV, MDB_SET_RANGE
from regatta.storage._record cimport checksum_matches, number_write, stored_checksum

cdef enum:
    KEY_EXTRA = 10              # the letter, the name's size and the revision
    KEY_SIZE_MAX = KEY_EXTRA + NAME_SIZE_MAX


cdef inline void _key(uint8_t *scratch, Slice name, uint64_t last, MDB_val *key) noexcept nogil:
    scratch[0], scratch[1] = c'e', <uint8_t>name.size
    if name.size:
        memcpy(scratch + 2, name.data, name.size)
    number_write(scratch + 2 + name.size, last)
    key.mv_data, key.mv_size = scratch, KEY_EXTRA + name.size


cdef inline size_t _head_size(const EndedEra *ended) noexcept nogil:
    return <const uint8_t *>ended.author - <const uint8_t *>ended


cdef inline bint _parse_name(const MDB_val *key, Slice *name) noexcept nogil:
    cdef const uint8_t *at = <const uint8_t *>key.mv_data
    if key.mv_size <= KEY_EXTRA or at[0] != c'e' or key.mv_size != KEY_EXTRA + at[1]:
        return False
    name.data, name.size = at + 2, at[1]
    return True


cdef int _parse(const MDB_val *key, const MDB_val *value, Slice name, EndedEra *ended) noexcept nogil:
    cdef Slice found
    if not _parse_name(key, &found) or found.size != name.size or memcmp(found.data, name.data, name.size):
        return MDB_NOTFOUND
    if not _head_size(ended) <= value.mv_size <= sizeof(EndedEra) or not checksum_matches(key, value):
        return CATALOGUE_DAMAGED
    memcpy(ended, value.mv_data, value.mv_size)
    cdef size_t quotas_at = _head_size(ended) + ended.author_size
    cdef size_t jumped_at = quotas_at + sizeof(EndedQuotas)
    ended.quotas, ended.jumped_to = EndedQuotas(0, 0), 0
    if value.mv_size >= jumped_at:
        memcpy(&ended.quotas, <const uint8_t *>value.mv_data + quotas_at, sizeof(EndedQuotas))
    if value.mv_size == jumped_at + sizeof(uint64_t):
        memcpy(&ended.jumped_to, <const uint8_t *>value.mv_data + jumped_at, sizeof(uint64_t))
    return 0


cdef int ended_store(MDB_txn *txn, MDB_dbi meta, Slice name, EndedEra *ended) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef EndedEra stored = ended[0]
    cdef MDB_val key, value = MDB_val(_head_size(ended) + ended.author_size, &stored)
    if ended.quotas.byte_count or ended.quotas.key_count or ended.jumped_to:
        memcpy(<uint8_t *>&stored + value.mv_size, &ended.quotas, sizeof(EndedQuotas))
        value.mv_size += sizeof(EndedQuotas)
    if ended.jumped_to:
        memcpy(<uint8_t *>&stored + value.mv_size, &ended.jumped_to, sizeof(uint64_t))
        value.mv_size += sizeof(uint64_t)
    _key(scratch, name, ended.last, &key)
    stored.checksum = stored_checksum(&key, &value)
    return put(txn, meta, &key, &value, 0)


cdef int ended_drop(MDB_txn *txn, MDB_dbi meta, Slice name, const EndedEra *ended) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef MDB_val key
    _key(scratch, name, ended.last, &key)
    cdef int code = delete(txn, meta, &key)
    return garbage_add(txn, meta, ended.table.id) if code == 0 else code


cdef int ended_drop_between(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t low,
                            uint64_t high) noexcept nogil:
    cdef EndedEra ended
    cdef int code = ended_from(txn, meta, name, low, &ended)
    while code == 0 and ended.last < high:
        code = ended_drop(txn, meta, name, &ended)
        if code == 0:
            code = ended_from(txn, meta, name, low, &ended)
    return 0 if code == MDB_NOTFOUND else code


cdef int ended_from(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t revision,
                    EndedEra *ended) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef int code = cursor_open(txn, meta, &cursor)
    if code == 0:
        code = ended_seek(cursor, name, revision, ended)
        cursor_close(cursor)
    return code


cdef int ended_seek(MDB_cursor *cursor, Slice name, uint64_t revision, EndedEra *ended) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef MDB_val key, value
    _key(scratch, name, revision, &key)
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    return _parse(&key, &value, name, ended) if code == 0 else code


cdef int ended_seek_before(MDB_cursor *cursor, Slice name, uint64_t revision,
                           EndedEra *ended) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef MDB_val key, value
    _key(scratch, name, revision, &key)
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    if code == 0 or code == MDB_NOTFOUND:
        code = cursor_get(cursor, &key, &value, MDB_PREV if code == 0 else MDB_LAST)
    return _parse(&key, &value, name, ended) if code == 0 else code


cdef int ended_step(MDB_cursor *cursor, Slice name, bint backwards, EndedEra *ended) noexcept nogil:
    cdef MDB_val key, value
    cdef int code = cursor_get(cursor, &key, &value, MDB_PREV if backwards else MDB_NEXT)
    return _parse(&key, &value, name, ended) if code == 0 else code


cdef int ended_next_name(MDB_cursor *cursor, Slice *name) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef MDB_val key, value
    _key(scratch, name[0], <uint64_t>-1, &key)
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    return MDB_NOTFOUND if code == 0 and not _parse_name(&key, name) else code
