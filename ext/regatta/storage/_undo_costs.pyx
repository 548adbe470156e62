"""Predicts how much history a change adds on a node without compression. See the .pyi stub for documentation."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memset

from regatta.base.wire._command cimport COMMAND_BATCH_FIELD, Pair, next_message, pair_decode
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._eras cimport ENDED_ERA_COST
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_KEY, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport STORED_KEY_MAX, TABLE_ID_SIZE, USER_KEY_MAX, plain_size, stored_key
from regatta.storage._scan cimport Query, key_in_range
from regatta.storage._undo cimport TOMBSTONE_SIZE, UNDO_KEY_HEAD, record_cost

cdef enum:
    UNDO_HEAD_MAX = 32          # with all optional fields, but without the author

ended_era_bytes = ENDED_ERA_COST


cdef inline uint64_t _cost(size_t stored_key_size, size_t old_size, size_t author_size) noexcept nogil:
    """Return the space of an undo record, and of a tombstone if the key exists."""
    return (record_cost(stored_key_size - TABLE_ID_SIZE + UNDO_KEY_HEAD, UNDO_HEAD_MAX + author_size + old_size)
            + (record_cost(stored_key_size, TOMBSTONE_SIZE) if old_size else 0))


def batch_cost(ReadSnapshot snapshot not None, uint64_t table_id, bytes batch not None, size_t author_size):
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef Slice message, rest = Slice(<const uint8_t *><char *>batch, <size_t>len(batch))
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef Pair pair
    cdef uint64_t total = 0
    cdef int code = 0
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    with nogil:
        while code in (0, MDB_NOTFOUND) and next_message(&rest, COMMAND_BATCH_FIELD, &message) > 0:
            if pair_decode(message, &pair) == 0 and 1 <= pair.key.size <= USER_KEY_MAX:
                stored_key(scratch, table_id, pair.key, &key)
                code = cursor_get(cursor, &key, &value, MDB_SET_KEY)
                total += _cost(TABLE_ID_SIZE + pair.key.size, plain_size(&value) if code == 0 else 0, author_size)
        cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    return total


def range_cost(ReadSnapshot snapshot not None, uint64_t table_id, bytes first not None,
               bytes range_end not None, size_t author_size, size_t keys_max):
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef Query query
    cdef uint64_t total = 0
    cdef int code
    if not (1 <= len(first) <= USER_KEY_MAX and range_end):
        raise ValueError("invalid range")
    memset(&query, 0, sizeof(query))
    query.key = Slice(<const uint8_t *><char *>first, <size_t>len(first))
    query.range_end = Slice(<const uint8_t *><char *>range_end, <size_t>len(range_end))
    stored_key(scratch, table_id, query.key, &key)
    snapshot.check_open()
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    with nogil:
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while code == 0 and keys_max and key_in_range(&key, table_id, &query):
            total += _cost(key.mv_size, plain_size(&value), author_size)
            keys_max -= 1
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
        cursor_close(cursor)
    check(0 if code == MDB_NOTFOUND else code)
    if code == 0 and key_in_range(&key, table_id, &query):
        return total, (<char *>key.mv_data)[TABLE_ID_SIZE:key.mv_size]
    return total, None
