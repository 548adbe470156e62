from libc.stdint cimport uint8_t
from libc.string cimport memcpy, memset

from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, txn_abort, txn_begin
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_RDONLY, MDB_SET_RANGE, MDB_val
from regatta.storage._record cimport checksum_matches, number_read, number_write


cdef int log_begin(LogReader *reader, Environment environment, uint64_t group, uint64_t first) noexcept:
    cdef int code
    memset(reader, 0, sizeof(LogReader))
    reader.group, reader.index = group, first
    code = txn_begin(environment.env, NULL, MDB_RDONLY, &reader.txn)
    if code != 0:
        reader.txn = NULL
        return code
    return cursor_open(reader.txn, environment.data, &reader.cursor)


cdef int log_next(LogReader *reader, StoredEntry *entry) noexcept nogil:
    cdef uint8_t[ENTRY_KEY_SIZE] scratch
    cdef MDB_val key, value
    cdef EntryHead head
    cdef int code
    if not reader.is_begun:
        number_write(scratch, reader.group)
        number_write(scratch + 8, reader.index)
        key.mv_data, key.mv_size = scratch, ENTRY_KEY_SIZE
    code = cursor_get(reader.cursor, &key, &value, MDB_NEXT if reader.is_begun else MDB_SET_RANGE)
    reader.is_begun = True
    if code != 0:
        return code
    if number_read(<const uint8_t *>key.mv_data) != reader.group:
        return MDB_NOTFOUND
    if number_read(<const uint8_t *>key.mv_data + 8) != reader.index:
        return ENTRY_MISSING
    if value.mv_size < sizeof(head) or not checksum_matches(&key, &value):
        return ENTRY_DAMAGED
    memcpy(&head, value.mv_data, sizeof(head))
    entry.index, entry.term, entry.kind = reader.index, head.term, head.kind
    entry.data.data = <const uint8_t *>value.mv_data + sizeof(head)
    entry.data.size = value.mv_size - sizeof(head)
    reader.index += 1
    return 0


cdef void log_end(LogReader *reader) noexcept nogil:
    if reader.cursor != NULL:
        cursor_close(reader.cursor)
    if reader.txn != NULL:
        txn_abort(reader.txn)
    reader.cursor, reader.txn = NULL, NULL
