from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint16_t, uint32_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._command cimport (
    OP_DELETE, OP_PUT, TXN_SUCCESS_FIELD, Operation, Pair, next_message, operation_decode, pair_of,
)
from regatta.storage._catalogue cimport CATALOGUE_DAMAGED
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, cursor_put, delete, get, put
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._pairs cimport count_added, pair_index, pair_put_at, pairs_delete
from regatta.storage._record cimport (
    CHECKSUM_SIZE, STORED_KEY_MAX, TABLE_ID_SIZE, USER_KEY_MAX, Record, checksum_matches,
    number_read, number_write, record_parse, stored_checksum, stored_key,
)
from regatta.storage._replay cimport MARKS_DAMAGED, Part, replay
from regatta.storage._restoring cimport (
    RESTORE_ID_SIZE, Restoring, restoring_drop, restoring_load, restoring_store,
)
from regatta.storage._scan cimport Query
from regatta.storage._undo cimport user_key

cdef enum:
    KEY_SIZE = 9
    HEAD_SIZE = 26              # of a Staging, before the keys
    PAGE_BYTES = 4096           # a record counts once more for each page that it fills

cdef struct Staging:            # stored up to the end of its keys, little-endian
    uint32_t checksum
    uint8_t[RESTORE_ID_SIZE] id
    uint16_t key_size           # the range that is rolled back
    uint16_t range_end_size
    uint16_t rest_size          # the first key that is not copied yet; 0 once all are
    uint8_t[3 * USER_KEY_MAX] keys


cdef inline void _key(uint8_t *room, uint64_t group, MDB_val *key) noexcept nogil:
    room[0] = c'm'
    number_write(room + 1, group)
    key.mv_data, key.mv_size = room, KEY_SIZE


cdef inline Slice _rest(const Staging *staging) noexcept nogil:
    return Slice(&staging.keys[staging.key_size + staging.range_end_size], staging.rest_size)


cdef inline void _set_rest(Staging *staging, Slice rest) noexcept nogil:
    memcpy(<uint8_t *>_rest(staging).data, rest.data, rest.size)
    staging.rest_size = <uint16_t>rest.size


cdef int _load(MDB_txn *txn, MDB_dbi meta, uint64_t group, const uint8_t *id,
               Staging *staging) noexcept nogil:
    """Load a group's record. Returns MDB_NOTFOUND unless it belongs to the restore *id*."""
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value
    _key(room, group, &key)
    cdef int code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if not HEAD_SIZE <= value.mv_size <= sizeof(Staging) or not checksum_matches(&key, &value):
        return CATALOGUE_DAMAGED
    memcpy(staging, value.mv_data, value.mv_size)
    return MDB_NOTFOUND if memcmp(staging.id, id, RESTORE_ID_SIZE) else 0


cdef int _store(MDB_txn *txn, MDB_dbi meta, uint64_t group, Staging *staging) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key, value = MDB_val(
        HEAD_SIZE + staging.key_size + staging.range_end_size + staging.rest_size, staging)
    _key(room, group, &key)
    staging.checksum = stored_checksum(&key, &value)
    return put(txn, meta, &key, &value, 0)


cdef int staging_end(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    cdef uint8_t[KEY_SIZE] room
    cdef MDB_val key
    if not group.local.is_staging:
        return 0
    group.local.is_staging = False
    _key(room, group.id, &key)
    cdef int code = delete(txn, meta, &key)
    return 0 if code == MDB_NOTFOUND else code


cdef int staging_write(MDB_txn *txn, MDB_dbi data, Table *staged, const Command *command,
                       uint64_t revision) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef Slice rest = command.txn, message
    cdef Operation operation
    cdef uint64_t deleted
    cdef Query query
    cdef Pair pair
    cdef int code = cursor_open(txn, data, &cursor)
    if code != 0:
        return code
    memset(&query, 0, sizeof(query))
    while code == 0 and next_message(&rest, TXN_SUCCESS_FIELD, &message) > 0:
        if operation_decode(message, &operation) < 0 or not 1 <= operation.key.size <= USER_KEY_MAX:
            continue            # rejected before it was proposed
        if operation.type == OP_PUT:
            pair = pair_of(&operation, command)
            code = pair_put_at(cursor, staged, NULL, &pair, revision, NULL, 0, NULL)
        elif operation.type == OP_DELETE:
            query.key = operation.key
            code = pairs_delete(txn, data, staged, NULL, &query, NULL, 0, NULL, NULL, &deleted)
    cursor_close(cursor)
    return code


# Copying.

cdef int staging_copy(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Table *staged,
                      const Command *command, bint *more) noexcept nogil:
    cdef MDB_cursor *source = NULL
    cdef MDB_cursor *target = NULL
    cdef Staging staging
    cdef int code = _load(txn, meta, group.id, command.restore.id.data, &staging)
    if code == MDB_NOTFOUND:
        _begin(&staging, command)
        group.local.is_staging, code = True, 0
    if code == 0 and staging.rest_size:
        code = (cursor_open(txn, data, &source) or cursor_open(txn, data, &target)
                or _copy(source, target, group.table.id, staged, &staging, command.pairs_max))
    if source != NULL:
        cursor_close(source)
    if target != NULL:
        cursor_close(target)
    more[0] = code == 0 and staging.rest_size > 0
    return code or _store(txn, meta, group.id, &staging)


cdef void _begin(Staging *staging, const Command *command) noexcept nogil:
    memcpy(staging.id, command.restore.id.data, RESTORE_ID_SIZE)
    staging.key_size = <uint16_t>min(command.kv.key.size, <size_t>USER_KEY_MAX)
    staging.range_end_size = <uint16_t>min(command.range_end.size, <size_t>USER_KEY_MAX)
    memcpy(staging.keys, command.kv.key.data, staging.key_size)
    if staging.range_end_size:
        memcpy(&staging.keys[staging.key_size], command.range_end.data, staging.range_end_size)
    _set_rest(staging, Slice(<const uint8_t *>b"\0", 1))


cdef int _copy(MDB_cursor *source, MDB_cursor *target, uint64_t table, Table *staged,
               Staging *staging, size_t left) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] room
    cdef Buffer record = [NULL, 0, 0]
    cdef MDB_val key, value
    stored_key(room, table, _rest(staging), &key)
    staging.rest_size = 0
    cdef int code = cursor_get(source, &key, &value, MDB_SET_RANGE)
    while (code == 0 and TABLE_ID_SIZE < key.mv_size <= STORED_KEY_MAX
           and number_read(<uint8_t *>key.mv_data) == table):
        if left == 0:
            _set_rest(staging, user_key(&key))
            break
        left -= min(left, 1 + (key.mv_size + value.mv_size) // PAGE_BYTES)
        code = _copy_record(target, staged, &key, &value, &record)
        if code == 0:
            code = cursor_get(source, &key, &value, MDB_NEXT)
    buffer_free(&record)
    return 0 if code == MDB_NOTFOUND else code


cdef int _copy_record(MDB_cursor *target, Table *staged, const MDB_val *key, const MDB_val *value,
                      Buffer *scratch) noexcept nogil:
    """Store a record under the staged table's id. A damaged record stays damaged."""
    cdef uint8_t[STORED_KEY_MAX] room
    cdef MDB_val stored, copy
    cdef Record record
    cdef uint32_t checksum
    scratch.size = 0
    if buffer_append(scratch, value.mv_data, value.mv_size) < 0:
        return ENOMEM
    copy = MDB_val(scratch.size, scratch.data)
    stored_key(room, staged.id, user_key(key), &stored)
    if record_parse(&copy, &record) < 0:
        record.deadline_ms = record.lease = 0
    else:
        checksum = stored_checksum(&stored, &copy) ^ (not checksum_matches(key, value))
        memcpy(copy.mv_data, &checksum, CHECKSUM_SIZE)
    count_added(staged, &stored, &copy)
    return cursor_put(target, &stored, &copy, 0) or pair_index(target, staged.id, user_key(&stored), &record)


# Keeping the copy current.

cdef int staging_follow(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Slice message,
                        uint64_t revision, Slice marks, Slice deletions) noexcept nogil:
    cdef Restoring restoring
    cdef Staging staging
    cdef Part part
    cdef int code = (restoring_load(txn, meta, group.id, &restoring)
                     or _load(txn, meta, group.id, restoring.id, &staging))
    if code != 0:
        return staging_end(txn, meta, group) if code == MDB_NOTFOUND else code
    memset(&part, 0, sizeof(part))
    part.table = restoring.table
    part.low = Slice(<const uint8_t *>b"\0", 1)
    part.high = _rest(&staging) if staging.rest_size else part.low
    part.guarded_key = Slice(&staging.keys[0], staging.key_size)
    part.guarded_end = Slice(&staging.keys[staging.key_size], staging.range_end_size)
    code = replay(txn, data, &part, message, revision, marks, deletions)
    if code == MARKS_DAMAGED or code == 0 and part.has_conflict:
        return restoring_drop(txn, meta, group.id) or staging_end(txn, meta, group)
    restoring.table = part.table
    return code or restoring_store(txn, meta, group.id, &restoring)
