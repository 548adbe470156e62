from libc.string cimport memcpy

from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, garbage_add
from regatta.storage._env cimport delete, get, put
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._record cimport number_write, stored_checksum, checksum_matches

cdef enum:
    KEY_SIZE = 9
    FLOOR_SIZE = 8              # size of the last field, which records before format 8 lack


cdef void _key(uint8_t *room, uint64_t group, MDB_val *key) noexcept nogil:
    room[0] = c'r'
    number_write(room + 1, group)
    key.mv_data, key.mv_size = room, KEY_SIZE


cdef int restoring_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, Restoring *found) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value
    cdef Restoring stored
    cdef int code
    _key(room, group, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if (value.mv_size not in (sizeof(stored), sizeof(stored) - FLOOR_SIZE)
            or not checksum_matches(&key, &value)):
        return CATALOGUE_DAMAGED
    stored.revision_floor = 0
    memcpy(&stored, value.mv_data, value.mv_size)
    found[0] = stored
    return 0


cdef int restoring_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Restoring *restoring) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value
    cdef Restoring stored = restoring[0]
    _key(room, group, &key)
    value.mv_data, value.mv_size = &stored, sizeof(stored)
    stored.checksum = stored_checksum(&key, &value)
    return put(txn, meta, &key, &value, 0)


cdef int restoring_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key
    _key(room, group, &key)
    return delete(txn, meta, &key)


cdef int restoring_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef Restoring found
    cdef int code = restoring_load(txn, meta, group, &found)
    if code == 0:
        code = garbage_add(txn, meta, found.table.id)
    if code == 0:
        code = restoring_remove(txn, meta, group)
    return 0 if code == MDB_NOTFOUND else code


cdef int restoring_drop_all(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef uint64_t slot
    cdef int code = 0
    for slot in range(SLOT_MAX + 1):
        code = code or restoring_drop(txn, meta, in_slot(group, slot))
    return code
