from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t
from libc.string cimport memcpy

from regatta.base._scheduling cimport share_processor
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.storage._compression_state cimport compression_switch, conversion_load, conversion_remove, conversion_store
from regatta.storage._damage cimport damage_covers
from regatta.storage._env cimport cursor_close, cursor_delete, cursor_get, cursor_open, cursor_put
from regatta.storage._groups cimport CachedGroup, group_changed, group_find
from regatta.storage._lmdb_h cimport MDB_CORRUPTED, MDB_NEXT, MDB_NOTFOUND, MDB_SET_KEY, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._record cimport (
    STORED_KEY_MAX, TABLE_ID_SIZE, is_compressed, number_read, plain_size, stored_key,
)
from regatta.storage._table_owners cimport Owner, owner_find, owner_store, table_of
from regatta.storage._table_sizes cimport COMPRESSION_ON, Table
from regatta.storage._undo cimport user_key
from regatta.storage._values cimport COMPRESSION_EFFORT, record_convert

from regatta.base import limits

cdef enum:
    RECORD_COST = 64            # a record counts as this many more bytes of a step

cdef struct Sizes:              # precede a key and its new record in Step.records
    size_t key
    size_t value

cdef struct Step:
    MDB_txn *txn
    MDB_cursor *cursor
    Table *table
    Buffer records
    size_t old_bytes, new_bytes

cdef size_t step_bytes = limits.conversion_step_bytes


cdef int conversion_run(Tables *tables, MDB_txn *txn, MDB_dbi data, uint64_t table, uint32_t action,
                        Slice dictionary) noexcept nogil:
    cdef CachedGroup *slot = NULL
    cdef Owner owner
    if damage_covers(tables.damage, table):
        return 0
    cdef int code = owner_find(txn, tables.meta, table, &owner)
    if code == 0 and owner.letter == c'g':
        code = group_find(&tables.groups, txn, tables.meta, owner.id, &slot)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    cdef Table *counters = table_of(&owner) if slot == NULL else &slot.group.table
    if action == CONVERSION_STEP:
        code = _convert(txn, data, counters)
    else:
        code = compression_switch(txn, counters, action == SWITCH_ON, dictionary)
    if slot == NULL:
        return code or owner_store(txn, tables.meta, &owner)
    group_changed(&tables.groups, slot)
    return code


cdef int _convert(MDB_txn *txn, MDB_dbi data, Table *table) noexcept nogil:
    cdef Step step = Step(txn, NULL, table, Buffer(NULL, 0, 0), 0, 0)
    cdef Slice first
    cdef int code = conversion_load(txn, table.id, &first) or cursor_open(txn, data, &step.cursor)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    code = _collect(&step, first)
    # Records that shrink in place would leave their pages mostly empty. Inserted in order, they fill them.
    if code == 0 and step.new_bytes != step.old_bytes:
        code = _write(&step, False) or _write(&step, True)
        table.stored_bytes += step.new_bytes - step.old_bytes
    cursor_close(step.cursor)
    buffer_free(&step.records)
    return code


cdef int _collect(Step *step, Slice first) noexcept nogil:
    """Convert the records from *first* on into step.records, and store where the next step begins."""
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val key, value
    cdef size_t cost = 0
    stored_key(scratch, step.table.id, first, &key)
    cdef int code = cursor_get(step.cursor, &key, &value, MDB_SET_RANGE)
    while code == 0 and key.mv_size >= TABLE_ID_SIZE and number_read(<uint8_t *>key.mv_data) == step.table.id:
        if not TABLE_ID_SIZE < key.mv_size <= STORED_KEY_MAX:
            return MDB_CORRUPTED
        if cost >= step_bytes:
            return conversion_store(step.txn, step.table.id, user_key(&key))
        cost += RECORD_COST + key.mv_size + plain_size(&value)
        share_processor(COMPRESSION_EFFORT * value.mv_size)
        code = _add(step, &key, &value) or cursor_get(step.cursor, &key, &value, MDB_NEXT)
    return conversion_remove(step.txn, step.table.id) if code in (0, MDB_NOTFOUND) else code


cdef int _add(Step *step, const MDB_val *key, const MDB_val *value) noexcept nogil:
    cdef Buffer *records = &step.records
    cdef Sizes sizes = Sizes(key.mv_size, 0)
    cdef size_t start = records.size
    cdef int code = 0
    if buffer_append(records, &sizes, sizeof(sizes)) < 0 or buffer_append(records, key.mv_data, key.mv_size) < 0:
        return ENOMEM
    if is_compressed(value) != (step.table.compression == COMPRESSION_ON):
        code = record_convert(step.txn, step.table, key, value, key, records)
    elif buffer_append(records, value.mv_data, value.mv_size) < 0:
        code = ENOMEM
    sizes.value = records.size - start - sizeof(sizes) - key.mv_size
    memcpy(records.data + start, &sizes, sizeof(sizes))
    step.old_bytes += value.mv_size
    step.new_bytes += sizes.value
    return code


cdef int _write(Step *step, bint inserts) noexcept nogil:
    """Delete the collected records, or insert them."""
    cdef MDB_val key, value
    cdef Sizes sizes
    cdef size_t offset = 0
    cdef int code = 0
    while code == 0 and offset < step.records.size:
        memcpy(&sizes, step.records.data + offset, sizeof(sizes))
        key = MDB_val(sizes.key, step.records.data + offset + sizeof(sizes))
        value = MDB_val(sizes.value, <uint8_t *>key.mv_data + sizes.key)
        offset += sizeof(sizes) + sizes.key + sizes.value
        share_processor(0)
        if inserts:
            code = cursor_put(step.cursor, &key, &value, 0)
        else:
            code = cursor_get(step.cursor, &key, NULL, MDB_SET_KEY) or cursor_delete(step.cursor)
    return MDB_CORRUPTED if code == MDB_NOTFOUND else code      # the keys of a page are out of order
