from libc.errno cimport ENOMEM

from regatta.storage._deletions cimport deletions_take
from regatta.storage._env cimport cursor_close, cursor_open, get
from regatta.storage._lease_index cimport attached_any, attached_first, attached_next, attached_step
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._lock_keys cimport named_lease
from regatta.storage._pairs cimport pair_release
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport STORED_KEY_MAX, USER_KEY_MAX, record_verify, stored_key
from regatta.storage._undo cimport UNDO_DAMAGED
from regatta.storage._values cimport FIRST_VALUE, record_decompress


cdef int lease_load(MDB_txn *txn, MDB_dbi data, uint64_t table, uint64_t lease, Record *record) noexcept nogil:
    cdef uint8_t[LEASE_KEY_SIZE] key
    return _load(txn, data, table, lease_key(key, lease), record)


cdef int _load(MDB_txn *txn, MDB_dbi data, uint64_t table, Slice key, Record *record) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    stored_key(scratch, table, key, &stored)
    cdef int code = get(txn, data, &stored, &value)
    return UNDO_DAMAGED if code == 0 and record != NULL and record_verify(&stored, &value, record) < 0 else code


cdef int lease_find(MDB_txn *txn, MDB_dbi data, uint64_t table, uint64_t lease) noexcept nogil:
    return lease_load(txn, data, table, lease, NULL)


cdef int lease_release(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t lease,
                       Deletions *deletions, uint64_t *count) noexcept nogil:
    cdef uint8_t[USER_KEY_MAX] scratch
    cdef bint is_released = False
    cdef Slice key
    cdef int code = attached_first(cursor, table.id, lease, &key)
    while code == 0:
        key.data = <uint8_t *>memcpy(scratch, key.data, key.size)
        code = pair_release(cursor, table, recorder, lease, key, &is_released)
        count[0] += is_released
        if is_released and deletions != NULL and deletions_take(deletions, key) < 0:
            return ENOMEM
        code = code or attached_first(cursor, table.id, lease, &key)
    return 0 if code == MDB_NOTFOUND else code


def read_lease(ReadSnapshot snapshot not None, uint64_t table_id, long long lease):
    cdef Record record
    snapshot.check_open()
    cdef int code = lease_load(snapshot.txn, snapshot.environment.data, table_id, <uint64_t>lease, &record)
    if code == MDB_NOTFOUND:
        return None
    check(code)
    if record.frame.data != NULL:
        check(record_decompress(snapshot.txn, table_id, &record, FIRST_VALUE))
    return record.value.data[:record.value.size], record.deadline_ms, record.create_revision


def attached_keys(ReadSnapshot snapshot not None, uint64_t table_id, long long lease):
    cdef MDB_cursor *cursor = NULL
    cdef list found = []
    cdef Slice key
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    try:
        code = attached_first(cursor, table_id, <uint64_t>lease, &key)
        while code == 0:
            found.append(key.data[:key.size])
            code = attached_next(cursor, table_id, <uint64_t>lease, &key)
    finally:
        cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return found


def lock_keys(ReadSnapshot snapshot not None, uint64_t table_id):
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t lease = 0
    cdef list found = []
    cdef Record record
    cdef Slice key
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    try:
        with nogil:
            code = attached_any(cursor, table_id) or _next_lock(cursor, table_id, &lease, &key)
        while code == 0:
            check(_load(snapshot.txn, snapshot.environment.data, table_id, key, &record))
            found.append((record.create_revision, key.data[:key.size], <long long>lease))
            with nogil:
                code = _next_lock(cursor, table_id, &lease, &key)
    finally:
        cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return found


cdef int _next_lock(MDB_cursor *cursor, uint64_t table, uint64_t *lease, Slice *key) noexcept nogil:
    cdef int code = attached_step(cursor, table, lease, key)
    while code == 0 and named_lease(key[0]) != lease[0]:
        code = attached_step(cursor, table, lease, key)
    return code
