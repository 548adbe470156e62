"""Computes digests of a table's records, which are used to compare its replicas."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport TABLE_DAMAGED, Group, group_load
from regatta.storage._damage cimport damage_covers
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._names cimport siphash_1_3
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport TABLE_ID_SIZE, USER_KEY_MAX, Record, number_read, stored_key
from regatta.storage._values cimport record_open

cdef enum:
    PAIR_COST = 64              # bytes charged per record, in addition to its key and value


cdef struct Part:
    uint64_t table
    uint64_t digest             # running digest
    size_t size_left
    const uint8_t *last         # the last key; borrowed from the snapshot
    size_t last_size            # 0 at the end of the table


def digest_part(ReadSnapshot snapshot not None, uint64_t group_id, bytes behind not None,
                size_t size, uint64_t start):
    cdef MDB_cursor *cursor = NULL
    cdef Group group
    cdef Part part
    cdef Slice first
    cdef bytes first_key = behind + b"\0"
    cdef int code
    if len(behind) > USER_KEY_MAX:
        raise ValueError(f"key is too long: {len(behind)} bytes")
    first.data, first.size = <const uint8_t *><char *>first_key, len(first_key)
    snapshot.check_open()
    check(group_load(snapshot.txn, snapshot.environment.meta, group_id, &group))
    if damage_covers(snapshot.environment.damage.words, group.table.id):
        check(TABLE_DAMAGED)
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    part.table, part.last, part.last_size, part.size_left = group.table.id, NULL, 0, size
    part.digest = mix(mix(start, group.closed_index, NULL, 0), group.table.key_count, NULL, 0)
    with nogil:
        code = _digest(snapshot, cursor, first, &part)
        cursor_close(cursor)
    check(code)
    return (group.applied_index, part.digest,
            PyBytes_FromStringAndSize(<char *>part.last, <Py_ssize_t>part.last_size))


cdef int _digest(ReadSnapshot snapshot, MDB_cursor *cursor, Slice first, Part *part) noexcept nogil:
    """Digest records until the part ends or the read is cancelled. Returns a code for `check`."""
    cdef uint8_t[TABLE_ID_SIZE + USER_KEY_MAX + 1] scratch
    cdef MDB_val key, value
    cdef Record record
    cdef size_t size
    stored_key(scratch, part.table, first, &key)
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while code == 0 and number_read(<const uint8_t *>key.mv_data) == part.table:
        code = record_open(snapshot.txn, &key, &value, &record)
        if code != 0:
            return code
        part.last = <const uint8_t *>key.mv_data + TABLE_ID_SIZE
        part.last_size = key.mv_size - TABLE_ID_SIZE
        part.digest = mix(part.digest, record.create_revision, part.last, part.last_size)
        part.digest = mix(part.digest, record.mod_revision, record.value.data, record.value.size)
        if record.deadline_ms:  # without a TTL, the digest matches that of older versions
            part.digest = mix(part.digest, record.deadline_ms, NULL, 0)
        if record.version or record.lease:
            part.digest = mix(mix(part.digest, record.version, NULL, 0), record.lease, NULL, 0)
        size = PAIR_COST + part.last_size + record.value.size
        if size >= part.size_left or snapshot.cancelled:
            return 0
        part.size_left -= size
        code = cursor_get(cursor, &key, &value, MDB_NEXT)
    part.last_size = 0
    return 0 if code == MDB_NOTFOUND else code


cdef inline uint64_t mix(uint64_t digest, uint64_t number, const uint8_t *data, size_t size) noexcept nogil:
    """Return *digest* extended by a number and some bytes."""
    cdef uint64_t[2] key
    key[0], key[1] = digest, number
    return siphash_1_3(key, data, size)
