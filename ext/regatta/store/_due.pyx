"""Reads which pairs have deadlines, in the order of these. The stub describes its members."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t
from libc.stdint cimport uint64_t

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.store._catalogue cimport table_seek
from regatta.store._deadlines cimport DEADLINES_OF
from regatta.store._deadlines cimport deadline_next
from regatta.store._deadlines cimport deadline_seek
from regatta.store._env cimport cursor_close
from regatta.store._env cimport cursor_get
from regatta.store._env cimport cursor_open
from regatta.store._lmdb_h cimport MDB_NOTFOUND
from regatta.store._lmdb_h cimport MDB_SET_RANGE
from regatta.store._lmdb_h cimport MDB_cursor
from regatta.store._lmdb_h cimport MDB_val
from regatta.store._read_snapshot cimport ReadSnapshot
from regatta.store._read_snapshot cimport check
from regatta.store._record cimport TABLE_ID_SIZE
from regatta.store._record cimport number_read
from regatta.store._record cimport number_write
from regatta.wire._reader cimport Slice


def first_deadlines(ReadSnapshot snapshot not None):
    cdef MDB_cursor *pairs = NULL
    cdef MDB_cursor *tables = NULL
    cdef uint8_t[TABLE_ID_SIZE] room
    cdef MDB_val key, value
    cdef uint64_t id = 0, table = 0, group = 0
    cdef dict found = {}
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &pairs))
    code = cursor_open(snapshot.txn, snapshot.environment.meta, &tables)
    while code == 0:
        number_write(room, DEADLINES_OF | id)
        key.mv_data, key.mv_size = room, TABLE_ID_SIZE
        code = cursor_get(pairs, &key, &value, MDB_SET_RANGE)
        if code == 0 and key.mv_size > 2 * TABLE_ID_SIZE:
            id = number_read(<const uint8_t *>key.mv_data) & ~DEADLINES_OF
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
    cdef uint8_t[TABLE_ID_SIZE] room
    cdef MDB_val key, value
    cdef int code
    snapshot.check_open()
    number_write(room, DEADLINES_OF)
    key.mv_data, key.mv_size = room, TABLE_ID_SIZE
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return code == 0


def due_keys(ReadSnapshot snapshot not None, uint64_t table, uint64_t until_ms, size_t count_max,
             size_t bytes_max, after=(0, b"")):
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t deadline_ms = after[0]
    cdef bytes last = after[1] + b"\0"
    cdef Slice key = Slice(<const uint8_t *><char *>last, <size_t>len(last))
    cdef list found = []
    cdef size_t size = 0
    cdef int code
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    code = deadline_seek(cursor, table, &deadline_ms, &key)
    while code == 0 and deadline_ms <= until_ms and len(found) < count_max and size < bytes_max:
        found.append((deadline_ms, PyBytes_FromStringAndSize(<char *>key.data, <Py_ssize_t>key.size)))
        size += key.size
        code = deadline_next(cursor, table, &deadline_ms, &key)
    cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return found
