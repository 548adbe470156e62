from libc.stdint cimport uint8_t
from libc.string cimport memset

from regatta.base.wire._buffer cimport buffer_reserve
from regatta.base.wire._varint cimport varint_read, varint_write
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor_op, MDB_val
from regatta.storage._outcomes cimport OUTCOME_KEY_SIZE, PUT_NOTES, outcome_key
from regatta.storage._record cimport CHECKSUM_SIZE, checksum_matches, number_read

cdef enum:
    NOTE_SIZE_MAX = 51


cdef int put_notes_add(PutNotes *notes, PutNote note) noexcept nogil:
    cdef Buffer *out = &notes.bytes
    cdef bint is_long = note.version or note.lease
    cdef uint8_t *at
    if buffer_reserve(out, NOTE_SIZE_MAX) < 0:
        return -1
    at = varint_write(out.data + out.size, note.revision - (notes.revision if out.size else 0))
    at = varint_write(at, (note.revision - note.create_revision) << 1 | (is_long
                                                                         or note.kept_expiry_ms > 0))
    if is_long:
        at = varint_write(varint_write(at, 0), note.kept_expiry_ms)
        at = varint_write(varint_write(at, note.version), note.lease)
    elif note.kept_expiry_ms:
        at = varint_write(at, note.kept_expiry_ms)
    out.size, notes.revision = at - out.data, note.revision
    return 0


cdef int put_notes_begin(PutNoteReader *reader, MDB_txn *txn, MDB_dbi meta, uint64_t group,
                         uint64_t first) noexcept nogil:
    cdef uint8_t[OUTCOME_KEY_SIZE] scratch
    cdef MDB_val key
    memset(reader, 0, sizeof(PutNoteReader))
    reader.group = group
    cdef int code = cursor_open(txn, meta, &reader.cursor)
    outcome_key(scratch, PUT_NOTES, group, first, &key)
    return _open_record(reader, &key, MDB_SET_RANGE) if code == 0 else code


cdef int _open_record(PutNoteReader *reader, MDB_val *key, MDB_cursor_op move) noexcept nogil:
    """Move to the next intact record of the group, and parse its first note."""
    cdef MDB_val value
    cdef int code = cursor_get(reader.cursor, key, &value, move)
    reader.has_next = False
    while (code == 0 and key.mv_size == OUTCOME_KEY_SIZE and (<uint8_t *>key.mv_data)[0] == PUT_NOTES
           and number_read(<uint8_t *>key.mv_data + 1) == reader.group):
        if checksum_matches(key, &value):
            reader.rest = Slice(<uint8_t *>value.mv_data + CHECKSUM_SIZE, value.mv_size - CHECKSUM_SIZE)
            reader.next.revision = 0
            reader.has_next = _parse(reader)
            return 0
        code = cursor_get(reader.cursor, key, &value, MDB_NEXT)
    return 0 if code == MDB_NOTFOUND else code


cdef inline bint _parse(PutNoteReader *reader) noexcept nogil:
    cdef const uint8_t *end = reader.rest.data + reader.rest.size
    cdef uint64_t step = 0, age = 0
    cdef const uint8_t *at = varint_read(reader.rest.data, end, &step)
    reader.next.kept_expiry_ms = reader.next.version = reader.next.lease = 0
    if at != NULL:
        at = varint_read(at, end, &age)
    if at != NULL and age & 1:
        at = varint_read(at, end, &reader.next.kept_expiry_ms)
    if at != NULL and age & 1 and reader.next.kept_expiry_ms == 0:
        at = varint_read(at, end, &reader.next.kept_expiry_ms)
        at = NULL if at == NULL else varint_read(at, end, &reader.next.version)
        at = NULL if at == NULL else varint_read(at, end, &reader.next.lease)
    if at == NULL:
        return False
    reader.next.revision += step
    reader.next.create_revision = reader.next.revision - (age >> 1)
    reader.rest = Slice(at, <size_t>(end - at))
    return True


cdef int put_notes_next(PutNoteReader *reader, uint64_t revision, PutNote *note) noexcept nogil:
    cdef MDB_val key
    cdef int code = 0
    while code == 0 and reader.has_next and reader.next.revision <= revision:
        note[0] = reader.next
        if not _parse(reader):
            code = _open_record(reader, &key, MDB_NEXT)
        if note.revision == revision:
            return code
    return code or MDB_NOTFOUND


cdef void put_notes_end(PutNoteReader *reader) noexcept nogil:
    if reader.cursor != NULL:
        cursor_close(reader.cursor)
        reader.cursor = NULL
