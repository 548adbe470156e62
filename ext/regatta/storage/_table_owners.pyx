from regatta.storage._catalogue cimport CATALOGUE_DAMAGED, group_load, group_store, table_seek
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._record cimport number_read, number_write
from regatta.storage._restoring cimport restoring_load, restoring_store
from regatta.storage._snapshot_transfer cimport TRANSFER_INSTALLED, transfer_load, transfer_store

cdef enum:
    KEY_SIZE = 9


cdef int owner_load(MDB_txn *txn, MDB_dbi meta, Owner *owner) noexcept nogil:
    if owner.letter == c'g':
        return group_load(txn, meta, owner.id, &owner.record.group)
    if owner.letter == c'r':
        return restoring_load(txn, meta, owner.id, &owner.record.restoring)
    return transfer_load(txn, meta, owner.id, &owner.record.transfer)


cdef int owner_store(MDB_txn *txn, MDB_dbi meta, const Owner *owner) noexcept nogil:
    if owner.letter == c'g':
        return group_store(txn, meta, &owner.record.group)
    if owner.letter == c'r':
        return restoring_store(txn, meta, owner.id, &owner.record.restoring)
    return transfer_store(txn, meta, owner.id, &owner.record.transfer)


cdef int owner_next(MDB_txn *txn, MDB_dbi meta, Owner *owner) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val value, key = MDB_val(KEY_SIZE, &scratch[0])
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    scratch[0] = owner.letter
    number_write(&scratch[1], owner.id + 1)
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while code == 0:
        if (<uint8_t *>key.mv_data)[0] != owner.letter:
            code = MDB_NOTFOUND
            break
        if key.mv_size == KEY_SIZE and number_read(<uint8_t *>key.mv_data + 1) > owner.id:
            owner.id = number_read(<uint8_t *>key.mv_data + 1)
            code = owner_load(txn, meta, owner)
            if code != CATALOGUE_DAMAGED:
                break
        code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    return code


cdef int owner_find(MDB_txn *txn, MDB_dbi meta, uint64_t table, Owner *owner) noexcept nogil:
    cdef int code = _find_group(txn, meta, table, owner)
    if code == MDB_NOTFOUND:
        code = _find_among(txn, meta, c'r', table, owner)
    if code == MDB_NOTFOUND:
        code = _find_among(txn, meta, c'c', table, owner)
        if code == 0 and owner.record.transfer.state == TRANSFER_INSTALLED:
            return MDB_NOTFOUND
    return code


cdef int _find_group(MDB_txn *txn, MDB_dbi meta, uint64_t table, Owner *owner) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t found = 0
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    owner.letter, code = c'g', table_seek(cursor, table, &found, &owner.id)
    cursor_close(cursor)
    return code or (owner_load(txn, meta, owner) if found == table else MDB_NOTFOUND)


cdef int _find_among(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t table, Owner *owner) noexcept nogil:
    owner.letter, owner.id = letter, 0
    cdef int code = owner_next(txn, meta, owner)
    while code == 0 and table_of(owner).id != table:
        code = owner_next(txn, meta, owner)
    return code
