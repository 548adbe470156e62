"""Reads the expiry index. The stub documents the functions."""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport INT64_MAX, uint8_t, uint64_t
from libc.string cimport memcpy

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_free, buffer_reserve
from regatta.base.wire._command cimport COMMAND_BATCH_FIELD, EXPIRY_FIELD
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
)
from regatta.storage._catalogue cimport table_seek
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, get
from regatta.storage._expiry_index cimport EXPIRIES_OF, expiry_next, expiry_seek
from regatta.storage._lease_index cimport LEASES_OF, attached_size
from regatta.storage._leases cimport lease_of
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_LAST, MDB_NOTFOUND, MDB_PREV, MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport (
    EXPIRY_KEY_MAX, STORED_KEY_MAX, TABLE_ID_SIZE, USER_KEY_MAX, number_read, number_write,
    plain_size, stored_key,
)
from regatta.storage._restoring cimport Restoring, restoring_load

cdef enum:
    INDEX_HEAD_SIZE = 16        # table id and expiry time, before the user's key in the index
    KEY_FIELD = 1               # field number in a KeyValue


def first_expiries(ReadSnapshot snapshot not None):
    cdef MDB_cursor *pairs = NULL
    cdef MDB_cursor *tables = NULL
    cdef uint8_t[TABLE_ID_SIZE] scratch
    cdef MDB_val key, value
    cdef uint64_t id = 0, table = 0, group = 0
    cdef dict found = {}
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &pairs))
    code = cursor_open(snapshot.txn, snapshot.environment.meta, &tables)
    while code == 0:
        number_write(scratch, EXPIRIES_OF | id)
        key.mv_data, key.mv_size = scratch, TABLE_ID_SIZE
        code = cursor_get(pairs, &key, &value, MDB_SET_RANGE)
        if code == 0 and not _is_in_index(&key):
            code = MDB_NOTFOUND
        elif code == 0 and key.mv_size > 2 * TABLE_ID_SIZE:
            id = number_read(<const uint8_t *>key.mv_data) & ~EXPIRIES_OF
            # A table that was emptied or replaced is no longer in the catalogue.
            if table_seek(tables, id, &table, &group) == 0 and table == id:
                found[group] = id, number_read(<const uint8_t *>key.mv_data + TABLE_ID_SIZE)
        id += 1
    if tables != NULL:
        cursor_close(tables)
    cursor_close(pairs)
    check(0 if code == MDB_NOTFOUND else code)
    return found


def has_expiry_times(ReadSnapshot snapshot not None):
    cdef MDB_cursor *cursor = NULL
    cdef uint8_t[TABLE_ID_SIZE] scratch
    cdef MDB_val key, value
    cdef int code
    snapshot.check_open()
    number_write(scratch, EXPIRIES_OF)
    key.mv_data, key.mv_size = scratch, TABLE_ID_SIZE
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return code == 0 and _is_in_index(&key)


cdef inline bint _is_in_index(const MDB_val *key) noexcept nogil:
    """Return whether a key at or after the start of the expiry index precedes the lease index."""
    return key.mv_size >= TABLE_ID_SIZE and number_read(<const uint8_t *>key.mv_data) < LEASES_OF


def due_keys(ReadSnapshot snapshot not None, uint64_t table, uint64_t until_ms, size_t count_max,
             size_t bytes_max, after=(0, b"")):
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t deadline_ms = after[0]
    cdef bytes last = after[1] + b"\0"
    cdef Slice key = Slice(<const uint8_t *><char *>last, <size_t>len(last))
    cdef list found = []
    cdef uint64_t size = 0, attached = 0
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    code = expiry_seek(cursor, table, &deadline_ms, &key)
    while code == 0 and deadline_ms <= until_ms and len(found) < count_max and size < bytes_max:
        found.append((deadline_ms, PyBytes_FromStringAndSize(<char *>key.data, <Py_ssize_t>key.size)))
        size += key.size
        if lease_of(key):       # its keys are deleted by the same entry
            code = (attached_size(cursor, table, lease_of(key), &attached)
                    or expiry_seek(cursor, table, &deadline_ms, &key))
            size += attached
        code = code or expiry_next(cursor, table, &deadline_ms, &key)
    cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return found


def shifted_batch(ReadSnapshot snapshot not None, uint64_t group, uint64_t shift_ms,
                  size_t count_max, size_t bytes_max, before=None):
    cdef uint8_t[EXPIRY_KEY_MAX] scratch
    cdef uint8_t[STORED_KEY_MAX] pair_scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val entry, pair, value
    cdef Buffer batch = [NULL, 0, 0]
    cdef Restoring staged
    cdef uint64_t expiry_ms = <uint64_t>-1
    cdef bytes start = b""
    cdef Slice key = Slice(NULL, 0)
    cdef size_t count = 0, size = 0
    cdef int code
    if before is not None:
        expiry_ms, start = before
    if len(start) > USER_KEY_MAX:
        raise ValueError("the key is too long")
    snapshot.check_open()
    code = restoring_load(snapshot.txn, snapshot.environment.meta, group, &staged)
    if code == MDB_NOTFOUND:
        return None
    check(code)
    number_write(scratch, EXPIRIES_OF | staged.table.id)
    number_write(scratch + TABLE_ID_SIZE, expiry_ms)
    memcpy(scratch + INDEX_HEAD_SIZE, <char *>start, len(start))
    entry.mv_data, entry.mv_size = scratch, INDEX_HEAD_SIZE + len(start)
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    try:
        with nogil:
            code = cursor_get(cursor, &entry, &value, MDB_SET_RANGE)
            if code == 0 or code == MDB_NOTFOUND:
                code = cursor_get(cursor, &entry, &value, MDB_PREV if code == 0 else MDB_LAST)
            while code == 0 and count < count_max and size < bytes_max:
                code = _parse_entry(&entry, staged.table.id, &expiry_ms, &key)
                if code == 0:
                    code = _append_touch(&batch, key, _shifted(expiry_ms, shift_ms))
                if code != 0:
                    break
                count += 1
                # A new expiry time rewrites the whole record, so values count towards the limit.
                stored_key(pair_scratch, staged.table.id, key, &pair)
                code = get(snapshot.txn, snapshot.environment.data, &pair, &value)
                size += key.size + (plain_size(&value) if code == 0 else 0)
                if code == 0 or code == MDB_NOTFOUND:
                    code = cursor_get(cursor, &entry, &value, MDB_PREV)
        if code == ENOMEM:
            raise MemoryError
        check(0 if code == MDB_NOTFOUND else code)
        if count == 0:
            return None
        return (PyBytes_FromStringAndSize(<char *>batch.data, <Py_ssize_t>batch.size),
                (expiry_ms, PyBytes_FromStringAndSize(<char *>key.data, <Py_ssize_t>key.size)))
    finally:
        cursor_close(cursor)
        buffer_free(&batch)


cdef int _parse_entry(const MDB_val *entry, uint64_t table, uint64_t *expiry_ms,
                      Slice *key) noexcept nogil:
    """Split a key of the expiry index. Returns MDB_NOTFOUND if it does not belong to *table*."""
    cdef const uint8_t *data = <const uint8_t *>entry.mv_data
    if entry.mv_size <= INDEX_HEAD_SIZE or number_read(data) != (EXPIRIES_OF | table):
        return MDB_NOTFOUND
    if entry.mv_size > INDEX_HEAD_SIZE + USER_KEY_MAX:
        return MDB_CORRUPTED
    expiry_ms[0] = number_read(data + TABLE_ID_SIZE)
    key.data, key.size = data + INDEX_HEAD_SIZE, entry.mv_size - INDEX_HEAD_SIZE
    return 0


cdef inline uint64_t _shifted(uint64_t expiry_ms, uint64_t shift_ms) noexcept nogil:
    """Add without overflowing the int64 of a KeyValue: a backup may contain any number."""
    cdef uint64_t latest_ms = INT64_MAX
    return expiry_ms + shift_ms if shift_ms < latest_ms - min(expiry_ms, latest_ms) else latest_ms


cdef int _append_touch(Buffer *batch, Slice key, uint64_t expiry_ms) noexcept nogil:
    cdef size_t size = bytes_size(key.size) + far_number_size(expiry_ms)
    cdef uint8_t *at
    if buffer_reserve(batch, message_field_size(size)) < 0:
        return ENOMEM
    at = head_write(batch.data + batch.size, COMMAND_BATCH_FIELD, size)
    at = bytes_write(at, KEY_FIELD, key.data, key.size)
    batch.size = far_number_write(at, EXPIRY_FIELD, expiry_ms) - batch.data
    return 0
