from regatta.storage._catalogue cimport group_load
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, get
from regatta.storage._eras cimport EndedEra, ended_from
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE
from regatta.storage._put_notes cimport put_notes_begin, put_notes_end, put_notes_next
from regatta.storage._record cimport TABLE_ID_SIZE, is_lease_key, number_read, record_parse, stored_key
from regatta.storage._scan cimport compare_bytes
from regatta.storage._undo cimport (
    UNDO_DELETED, UNDO_KEY_MAX, Undo, undo_key, undo_key_parse, undo_load, undo_open, user_key,
)
from regatta.storage._values cimport record_open


cdef int details_begin(Details *details, Environment environment, MDB_txn *txn, uint64_t group,
                       uint64_t first) noexcept:
    details.txn, details.data, details.meta = txn, environment.data, environment.meta
    details.history, details.has_group, details.group.id = environment.history, False, group
    return put_notes_begin(&details.notes, txn, details.meta, group, first)


cdef void details_end(Details *details) noexcept nogil:
    put_notes_end(&details.notes)


cdef inline int _need_group(Details *details) noexcept nogil:
    cdef int code = 0
    if not details.has_group:
        code = group_load(details.txn, details.meta, details.group.id, &details.group)
        details.has_group = code == 0
    return code


cdef int details_of_put(Details *details, const Pair *pair, uint64_t revision, bint is_wanted,
                        PutNote *note) noexcept nogil:
    cdef int code = put_notes_next(&details.notes, revision, note)
    if code == MDB_NOTFOUND:
        return _guess_note(details, pair.key, revision, note) if is_wanted else 0
    return code


cdef int _guess_note(Details *details, Slice key, uint64_t revision, PutNote *note) noexcept nogil:
    """Derive the note of a put that an older version has applied from the key's current record."""
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef Record record
    cdef int code = _need_group(details)
    note[0] = PutNote(revision, 0, 0, 0, 0)
    if code == 0:
        stored_key(scratch, details.group.table.id, key, &stored)
        code = get(details.txn, details.data, &stored, &value)
    if code == 0 and record_parse(&value, &record) == 0 and record.create_revision <= revision:
        note.create_revision = record.create_revision
        note.kept_expiry_ms = record.deadline_ms if record.mod_revision == revision else 0
        if record.mod_revision == revision:
            note.version, note.lease = record.version, record.lease
    return 0 if code == MDB_NOTFOUND else code


cdef uint64_t oldest_revision(Details *details) noexcept nogil:
    cdef EndedEra ended
    if _need_group(details):
        return 0
    cdef Slice name = Slice(&details.group.name[0], details.group.name_size)
    cdef int code = ended_from(details.txn, details.meta, name, 0, &ended)
    while code == 0 and ended.is_detached:
        code = ended_from(details.txn, details.meta, name, ended.last + 1, &ended)
    if code == 0:
        return ended.era.floor or 1
    return details.group.local.era.floor or 1


cdef int _table_before(Details *details, uint64_t revision, uint64_t *table, bint *is_last) noexcept nogil:
    """Find the table id that *revision* has changed. *is_last* is set if it ended that era."""
    cdef EndedEra ended
    cdef int code = _need_group(details)
    table[0], is_last[0] = details.group.table.id, False
    if code == 0 and revision <= details.group.local.era.floor:
        code = ended_from(details.txn, details.meta, Slice(&details.group.name[0], details.group.name_size),
                          revision - 1, &ended)
        if code == 0 and revision <= ended.era.floor:
            return HISTORY_GONE
        table[0], is_last[0] = ended.table.id, ended.end == revision
    return HISTORY_GONE if code == MDB_NOTFOUND else code


cdef int previous_load(Details *details, Slice key, uint64_t revision, Previous *previous) noexcept nogil:
    cdef uint64_t table
    cdef bint is_last
    cdef Undo undo
    cdef int code = _table_before(details, revision, &table, &is_last)
    previous.exists = False
    if code != 0:
        return code
    stored_key(previous.scratch, table, key, &previous.key)
    code = undo_load(details.txn, details.history, table, revision, key, &undo)
    if code == MDB_NOTFOUND and is_last:
        code = get(details.txn, details.data, &previous.key, &undo.old)
    if code != 0 or undo.old.mv_size == 0:
        return 0 if code == MDB_NOTFOUND else code
    previous.exists = True
    return record_open(details.txn, &previous.key, &undo.old, &previous.record)


cdef int deleted_keys_begin(DeletedKeys *keys, Details *details, uint64_t revision, Slice key,
                            Slice range_end) noexcept nogil:
    keys.cursor, keys.revision, keys.start, keys.range_end = NULL, revision, key, range_end
    return (_table_before(details, revision, &keys.table, &keys.is_emptied)
            or cursor_open(details.txn, details.data if keys.is_emptied else details.history, &keys.cursor))


cdef int deleted_keys_next(DeletedKeys *keys, Slice *key) noexcept nogil:
    cdef MDB_val stored, value
    cdef Undo undo
    cdef int code
    while True:
        code = _move(keys, &stored, &value, key)
        if code == 0 and is_lease_key(key[0]):
            continue
        if code != 0 or keys.is_emptied:
            return code
        code = undo_open(&stored, &value, &undo)
        if code != 0 or undo.flags & UNDO_DELETED:
            return code


cdef int _move(DeletedKeys *keys, MDB_val *stored, MDB_val *value, Slice *key) noexcept nogil:
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef uint64_t revision
    cdef Slice end = keys.range_end
    cdef bint is_first = keys.start.data != NULL
    if is_first and keys.is_emptied:
        stored_key(scratch, keys.table, keys.start, stored)
    elif is_first:
        undo_key(scratch, keys.table, keys.revision, keys.start, stored)
    keys.start.data = NULL
    cdef int code = cursor_get(keys.cursor, stored, value, MDB_SET_RANGE if is_first else MDB_NEXT)
    if code != 0:
        return code
    if keys.is_emptied:
        if not TABLE_ID_SIZE < stored.mv_size <= STORED_KEY_MAX or number_read(<uint8_t *>stored.mv_data) != keys.table:
            return MDB_NOTFOUND
        key[0] = user_key(stored)
    elif not undo_key_parse(stored, keys.table, &revision, key) or revision != keys.revision:
        return MDB_NOTFOUND
    if end.size == 1 and end.data[0] == 0 or compare_bytes(key.data, key.size, end.data, end.size) < 0:
        return 0
    return MDB_NOTFOUND


cdef void deleted_keys_end(DeletedKeys *keys) noexcept nogil:
    if keys.cursor != NULL:
        cursor_close(keys.cursor)
