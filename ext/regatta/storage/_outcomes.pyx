from libc.stdint cimport uint16_t, uint32_t
from libc.string cimport memcmp, memcpy, memset

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport buffer_append, buffer_free
from regatta.storage._catalogue cimport CATALOGUE_DAMAGED
from regatta.storage._env cimport (
    cursor_close, cursor_delete, cursor_get, cursor_open, delete, get, put,
)
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_RESERVE, MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._record cimport (
    CHECKSUM_SIZE, USER_KEY_MAX, number_read, number_write, stored_checksum, checksum_matches,
)

from regatta.base.errors import DataLoss

cdef enum:
    KEY_SIZE = OUTCOME_KEY_SIZE
    HISTORY_KEY_SIZE = 9
    SHORT_HISTORY_SIZE = 16     # without the compacted revision


# Marks.

cdef void marks_reset(Marks *marks) noexcept nogil:
    marks.bytes.size = marks.stored_size = 0


cdef void marks_free(Marks *marks) noexcept nogil:
    buffer_free(&marks.bytes)


cdef int marks_add(Marks *marks) noexcept nogil:
    cdef uint8_t mark = MARK_DONE
    return buffer_append(&marks.bytes, &mark, 1)


cdef void marks_set(Marks *marks, uint8_t mark) noexcept nogil:
    marks.bytes.data[marks.bytes.size - 1] = mark
    marks.stored_size = marks.bytes.size


cdef int marks_set_part(Marks *marks, Slice rest) noexcept nogil:
    cdef uint16_t size = <uint16_t>rest.size
    marks_set(marks, MARK_PART)
    if (buffer_append(&marks.bytes, &size, sizeof(size)) < 0
            or buffer_append(&marks.bytes, rest.data, rest.size) < 0):
        return -1
    marks.stored_size = marks.bytes.size
    return 0


cdef int mark_next(Slice *marks, Slice *rest) noexcept nogil:
    cdef uint16_t size
    cdef int mark
    if marks.size == 0:
        return MARK_DONE
    mark = marks.data[0]
    marks.data, marks.size = marks.data + 1, marks.size - 1
    if mark != MARK_PART:
        return mark if mark <= MARK_NOTHING else -1
    if marks.size < sizeof(size):
        return -1
    memcpy(&size, marks.data, sizeof(size))
    if not 1 <= size <= min(<size_t>USER_KEY_MAX, marks.size - sizeof(size)):
        return -1
    rest.data, rest.size = marks.data + sizeof(size), size
    marks.data, marks.size = rest.data + size, marks.size - sizeof(size) - size
    return mark


# Records.

cdef int outcome_store(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group, uint64_t index,
                       const uint8_t *content, size_t size) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key
    outcome_key(scratch, letter, group, index, &key)
    return _store(txn, meta, &key, content, size)


cdef int _store(MDB_txn *txn, MDB_dbi meta, MDB_val *key, const void *content,
                size_t size) noexcept nogil:
    """Store a record with its checksum."""
    cdef MDB_val value
    cdef uint32_t checksum
    cdef int code
    value.mv_data, value.mv_size = NULL, CHECKSUM_SIZE + size
    code = put(txn, meta, key, &value, MDB_RESERVE)
    if code != 0:
        return code
    memcpy(<uint8_t *>value.mv_data + CHECKSUM_SIZE, content, size)
    checksum = stored_checksum(key, &value)
    memcpy(value.mv_data, &checksum, CHECKSUM_SIZE)
    return 0


cdef int outcomes_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t last,
                       size_t *left) noexcept nogil:
    return (_drop(txn, meta, MARKS, group, last, left) or _drop(txn, meta, DELETED_KEYS, group, last, left)
            or _drop(txn, meta, PUT_NOTES, group, last, left) or _drop(txn, meta, SWAP, group, last, left))


cdef int _drop(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group, uint64_t last,
               size_t *left) noexcept nogil:
    cdef uint8_t[KEY_SIZE] first_scratch
    cdef uint8_t[KEY_SIZE] last_scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value, end
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    outcome_key(first_scratch, letter, group, 0, &key)
    outcome_key(last_scratch, letter, group, last, &end)
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while (code == 0 and left[0] > 0 and key.mv_size == KEY_SIZE
           and memcmp(key.mv_data, end.mv_data, KEY_SIZE) <= 0):
        left[0] -= 1
        code = cursor_delete(cursor)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef dict outcomes_between(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group,
                           uint64_t first, uint64_t last):
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef dict found = {}
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        raise DataLoss("cannot read the outcomes of log entries")
    outcome_key(scratch, letter, group, first, &key)
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while (code == 0 and key.mv_size == KEY_SIZE and memcmp(key.mv_data, scratch, KEY_SIZE - 8) == 0
           and number_read(<uint8_t *>key.mv_data + KEY_SIZE - 8) <= last):
        if not checksum_matches(&key, &value):
            cursor_close(cursor)
            raise DataLoss("a stored record is damaged")
        found[number_read(<uint8_t *>key.mv_data + KEY_SIZE - 8)] = PyBytes_FromStringAndSize(
            <char *>value.mv_data + CHECKSUM_SIZE, <Py_ssize_t>value.mv_size - CHECKSUM_SIZE)
        code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    return found


# Sequential reading.

cdef int outcomes_begin(OutcomeReader *reader, MDB_txn *txn, MDB_dbi meta, uint64_t group,
                        uint64_t first) noexcept nogil:
    cdef int code
    memset(reader, 0, sizeof(OutcomeReader))
    code = _seek(&reader.marks, txn, meta, MARKS, group, first)
    return _seek(&reader.deletions, txn, meta, DELETED_KEYS, group, first) if code == 0 else code


cdef int _seek(RecordCursor *records, MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group,
               uint64_t first) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef int code = cursor_open(txn, meta, &records.cursor)
    if code != 0:
        return code
    outcome_key(scratch, letter, group, first, &records.key)
    code = cursor_get(records.cursor, &records.key, &records.value, MDB_SET_RANGE)
    return _note_next(records, code, scratch)


cdef int _note_next(RecordCursor *records, int code, const uint8_t *like) noexcept nogil:
    """Store the index of the record at the cursor, if it has the letter and group of *like*."""
    records.index = <uint64_t>-1
    if code == 0 and records.key.mv_size == KEY_SIZE and (
            memcmp(records.key.mv_data, like, KEY_SIZE - 8) == 0):
        records.index = number_read(<uint8_t *>records.key.mv_data + KEY_SIZE - 8)
    return 0 if code == MDB_NOTFOUND else code


cdef int outcomes_next(OutcomeReader *reader, uint64_t index, Slice *marks,
                       Slice *deletions) noexcept nogil:
    cdef int code = _take(&reader.marks, index, marks)
    return _take(&reader.deletions, index, deletions) if code == 0 else code


cdef int _take(RecordCursor *records, uint64_t index, Slice *content) noexcept nogil:
    cdef const uint8_t *like
    cdef int code
    content.data, content.size = NULL, 0
    while records.index <= index:
        if records.index == index:
            if not checksum_matches(&records.key, &records.value):
                return CATALOGUE_DAMAGED
            content.data = <const uint8_t *>records.value.mv_data + CHECKSUM_SIZE
            content.size = records.value.mv_size - CHECKSUM_SIZE
        like = <const uint8_t *>records.key.mv_data
        code = cursor_get(records.cursor, &records.key, &records.value, MDB_NEXT)
        code = _note_next(records, code, like)
        if code != 0:
            return code
    return 0


cdef void outcomes_end(OutcomeReader *reader) noexcept nogil:
    if reader.marks.cursor != NULL:
        cursor_close(reader.marks.cursor)
    if reader.deletions.cursor != NULL:
        cursor_close(reader.deletions.cursor)


# History: the indexes from which outcomes are known.

cdef inline void _history_key(uint8_t *scratch, uint64_t group, MDB_val *key) noexcept nogil:
    scratch[0] = c'h'
    number_write(scratch + 1, group)
    key.mv_data, key.mv_size = scratch, HISTORY_KEY_SIZE


cdef int history_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, History *history) noexcept nogil:
    cdef uint8_t[HISTORY_KEY_SIZE] scratch
    cdef MDB_val key, value
    cdef int code
    memset(history, 0, sizeof(History))
    _history_key(scratch, group, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    cdef size_t size = value.mv_size - CHECKSUM_SIZE
    if size != sizeof(History) and size != SHORT_HISTORY_SIZE or not checksum_matches(&key, &value):
        return CATALOGUE_DAMAGED
    memcpy(history, <const uint8_t *>value.mv_data + CHECKSUM_SIZE, size)
    return 0


cdef int history_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const History *history) noexcept nogil:
    cdef uint8_t[HISTORY_KEY_SIZE] scratch
    cdef MDB_val key
    _history_key(scratch, group, &key)
    return _store(txn, meta, &key, history,
                  sizeof(History) if history.compacted_revision else <size_t>SHORT_HISTORY_SIZE)


cdef int history_note_compaction(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t revision) noexcept nogil:
    cdef History history
    cdef int code = history_load(txn, meta, group, &history)
    if code != 0 or revision <= history.compacted_revision:
        return code
    history.compacted_revision = revision
    return history_store(txn, meta, group, &history)


cdef int known_effects_restart(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t index,
                               bint keeps_marks) noexcept nogil:
    cdef History history
    cdef int code = history_load(txn, meta, group, &history)
    if code != 0:
        return code
    if index > history.changes_after:   # after a rewind, the compacted revisions are used again
        history.changes_after, history.compacted_revision = index, 0
    if not keeps_marks:
        history.outcomes_after = max(history.outcomes_after, index)
    return history_store(txn, meta, group, &history)


cdef int history_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    cdef uint8_t[HISTORY_KEY_SIZE] scratch
    cdef MDB_val key
    _history_key(scratch, group, &key)
    cdef int code = delete(txn, meta, &key)
    return 0 if code == MDB_NOTFOUND else code
