from libc.stddef cimport size_t
from libc.string cimport memcpy

from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, garbage_add
from regatta.storage._env cimport delete, get, put
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._record cimport number_write, stored_checksum, checksum_matches
from regatta.storage._table_sizes cimport (
    STORED_SIZES_MAX, StoredTable, is_sizes_length, sizes_write, table_head, table_read,
)

cdef enum:
    KEY_SIZE = 9
    FLOOR_SIZE = 8

cdef struct RestoreRecord:
    uint8_t[RESTORING_HEAD_SIZE] head
    StoredTable table
    uint64_t revision_floor     # since format 8
    uint8_t[STORED_SIZES_MAX] sizes     # as far as they are needed

cdef size_t usual_size = sizeof(RestoreRecord) - STORED_SIZES_MAX


cdef void _key(uint8_t *scratch, uint64_t group, MDB_val *key) noexcept nogil:
    scratch[0] = c'r'
    number_write(scratch + 1, group)
    key.mv_data, key.mv_size = scratch, KEY_SIZE


cdef int restoring_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, Restoring *found) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value
    cdef RestoreRecord stored
    cdef int code
    _key(scratch, group, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if (not (value.mv_size == usual_size - FLOOR_SIZE or is_sizes_length(value.mv_size - usual_size))
            or not checksum_matches(&key, &value)):
        return CATALOGUE_DAMAGED
    stored.revision_floor = 0
    memcpy(&stored, value.mv_data, value.mv_size)
    memcpy(found, stored.head, RESTORING_HEAD_SIZE)
    found.table = table_read(stored.table, stored.sizes, max(value.mv_size, usual_size) - usual_size)
    found.revision_floor = stored.revision_floor
    return 0


cdef int restoring_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Restoring *restoring) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value
    cdef RestoreRecord stored
    memcpy(stored.head, restoring, RESTORING_HEAD_SIZE)
    stored.table, stored.revision_floor = table_head(&restoring.table), restoring.revision_floor
    _key(scratch, group, &key)
    value.mv_data, value.mv_size = &stored, usual_size + sizes_write(&restoring.table, stored.sizes)
    cdef uint32_t checksum = stored_checksum(&key, &value)
    memcpy(stored.head, &checksum, sizeof(checksum))
    return put(txn, meta, &key, &value, 0)


cdef int restoring_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key
    _key(scratch, group, &key)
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
