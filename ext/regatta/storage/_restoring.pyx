from libc.stddef cimport size_t
from libc.string cimport memcpy

from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, garbage_add
from regatta.storage._env cimport delete, get, put
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._pairs cimport LOGICAL_FIELD_SIZE, StoredTable, logical_field_write, table_head, table_read
from regatta.storage._record cimport number_write, stored_checksum, checksum_matches

cdef enum:
    KEY_SIZE = 9
    FLOOR_SIZE = 8

cdef struct RestoreRecord:
    uint8_t[RESTORING_HEAD_SIZE] head
    StoredTable table
    uint64_t revision_floor     # since format 8
    uint8_t[LOGICAL_FIELD_SIZE] logical     # optional

cdef size_t usual_size = sizeof(RestoreRecord) - LOGICAL_FIELD_SIZE


cdef void _key(uint8_t *room, uint64_t group, MDB_val *key) noexcept nogil:
    room[0] = c'r'
    number_write(room + 1, group)
    key.mv_data, key.mv_size = room, KEY_SIZE


cdef int restoring_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, Restoring *found) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value
    cdef RestoreRecord stored
    cdef int code
    _key(room, group, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if (value.mv_size not in (sizeof(stored), usual_size, usual_size - FLOOR_SIZE)
            or not checksum_matches(&key, &value)):
        return CATALOGUE_DAMAGED
    stored.revision_floor = 0
    memcpy(&stored, value.mv_data, value.mv_size)
    memcpy(found, stored.head, RESTORING_HEAD_SIZE)
    found.table = table_read(stored.table, &stored.logical[0] if value.mv_size > usual_size else NULL)
    found.revision_floor = stored.revision_floor
    return 0


cdef int restoring_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Restoring *restoring) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value
    cdef RestoreRecord stored
    memcpy(stored.head, restoring, RESTORING_HEAD_SIZE)
    stored.table, stored.revision_floor = table_head(&restoring.table), restoring.revision_floor
    _key(room, group, &key)
    value.mv_data, value.mv_size = &stored, usual_size + logical_field_write(&restoring.table, stored.logical)
    cdef uint32_t checksum = stored_checksum(&key, &value)
    memcpy(stored.head, &checksum, sizeof(checksum))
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
