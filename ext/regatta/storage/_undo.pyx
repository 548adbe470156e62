from libc.stdint cimport uint32_t

from regatta.base.wire._varint cimport varint_read, varint_size, varint_write
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_LAST, MDB_NOTFOUND, MDB_PREV, MDB_SET_RANGE, MDB_cursor
from regatta.storage._recent_changes cimport recent_after, recent_hash
from regatta.storage._record cimport (
    CHECKSUM_SIZE, Record, checksum_matches, is_lease_record, record_parse, record_verify, stored_checksum,
)
from regatta.storage._scouting cimport get_scattered

cdef enum:
    NODE_COST = 10              # LMDB's overhead for each record
    NODE_SIZE_MAX = 2038        # a larger record takes whole pages
    PAGE_SIZE = 4096
    PAGE_HEAD = 16


cdef uint64_t record_cost(size_t key_size, size_t value_size) noexcept nogil:
    if NODE_COST + key_size + value_size > NODE_SIZE_MAX:
        value_size = (PAGE_HEAD + value_size + PAGE_SIZE - 1) // PAGE_SIZE * PAGE_SIZE
    return NODE_COST + key_size + value_size


cdef inline void seal(const MDB_val *key, MDB_val *slot) noexcept nogil:
    cdef uint32_t checksum = stored_checksum(key, slot)
    memcpy(slot.mv_data, &checksum, CHECKSUM_SIZE)


# Undo records.

cdef size_t undo_size(const Undo *undo) noexcept nogil:
    return (UNDO_HEAD + (8 if undo.flags & UNDO_LINKED else 0) + (varint_size(undo.step) if undo.step else 0)
            + undo.author.size + undo.old.mv_size)


cdef void undo_write(const MDB_val *key, MDB_val *slot, const Undo *undo) noexcept nogil:
    cdef uint8_t *at = <uint8_t *>slot.mv_data + CHECKSUM_SIZE
    at[0], at[1] = <uint8_t>(undo.flags | (UNDO_HAS_STEP if undo.step else 0)), <uint8_t>undo.author.size
    memcpy(at + 2, &undo.time_ms, 8)
    at += UNDO_HEAD - CHECKSUM_SIZE
    if undo.flags & UNDO_LINKED:
        memcpy(at, &undo.link, 8)
        at += 8
    if undo.step:
        at = varint_write(at, undo.step)
    if undo.author.size:
        memcpy(at, undo.author.data, undo.author.size)
    if undo.old.mv_size:
        memcpy(at + undo.author.size, undo.old.mv_data, undo.old.mv_size)
    seal(key, slot)


cdef int undo_parse(const MDB_val *value, Undo *undo) noexcept nogil:
    cdef const uint8_t *at = <const uint8_t *>value.mv_data
    cdef size_t head
    if value.mv_size < UNDO_HEAD:
        return UNDO_DAMAGED
    undo.flags, undo.author.size = at[CHECKSUM_SIZE] & ~UNDO_HAS_STEP, at[CHECKSUM_SIZE + 1]
    undo.link = undo.step = undo.old.mv_size = 0
    if at[CHECKSUM_SIZE] & UNDO_HAS_STEP:
        head = min(undo_size(undo) - undo.author.size, value.mv_size)
        if varint_read(at + head, at + value.mv_size, &undo.step) == NULL:
            return UNDO_DAMAGED
    head = undo_size(undo)
    if value.mv_size < head:
        return UNDO_DAMAGED
    memcpy(&undo.time_ms, at + CHECKSUM_SIZE + 2, 8)
    if undo.flags & UNDO_LINKED:
        memcpy(&undo.link, at + UNDO_HEAD, 8)
    undo.author.data = at + head - undo.author.size
    undo.old.mv_data, undo.old.mv_size = <void *>(at + head), value.mv_size - head
    return 0


cdef int undo_open(const MDB_val *key, const MDB_val *value, Undo *undo) noexcept nogil:
    return undo_parse(value, undo) if checksum_matches(key, value) else UNDO_DAMAGED


cdef int undo_load(MDB_txn *txn, MDB_dbi history, uint64_t table, uint64_t revision, Slice key,
                   Undo *undo) noexcept nogil:
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef MDB_val stored, value
    undo_key(scratch, table, revision, key, &stored)
    cdef int code = get_scattered(txn, history, &stored, &value)
    return undo_open(&stored, &value, undo) if code == 0 else code


cdef int change_up_to(MDB_txn *txn, MDB_dbi history, uint64_t table, uint64_t *revision,
                      uint64_t *time_ms) noexcept nogil:
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef Slice changed_key
    cdef Undo undo
    cdef int code = cursor_open(txn, history, &cursor)
    if code != 0:
        return code
    undo_key(scratch, table, revision[0] + 1, Slice(NULL, 0), &key)
    revision[0] = time_ms[0] = 0
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    if code == 0 or code == MDB_NOTFOUND:
        code = cursor_get(cursor, &key, &value, MDB_PREV if code == 0 else MDB_LAST)
    if code == 0 and undo_key_parse(&key, table, revision, &changed_key):
        code = undo_open(&key, &value, &undo)
        time_ms[0] = undo.time_ms if code == 0 else 0
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


# Tombstones.

cdef int tombstone_load(MDB_txn *txn, MDB_dbi history, const MDB_val *key, uint64_t *revision) noexcept nogil:
    cdef MDB_val value
    cdef int code = get_scattered(txn, history, <MDB_val *>key, &value)
    revision[0] = 0
    if code == 0:
        return tombstone_open(key, &value, revision)
    return 0 if code == MDB_NOTFOUND else code


cdef void tombstone_write(const MDB_val *key, MDB_val *slot, uint64_t revision) noexcept nogil:
    memcpy(<uint8_t *>slot.mv_data + CHECKSUM_SIZE, &revision, 8)
    seal(key, slot)


cdef int tombstone_open(const MDB_val *key, const MDB_val *value, uint64_t *revision) noexcept nogil:
    if value.mv_size != TOMBSTONE_SIZE or not checksum_matches(key, value):
        return UNDO_DAMAGED
    memcpy(revision, <const uint8_t *>value.mv_data + CHECKSUM_SIZE, 8)
    return 0


# Earlier versions.

cdef int past_begin(Past *past, const MDB_val *key, MDB_val *value,
                    const uint64_t *deleted) noexcept nogil:
    cdef Record record
    cdef int code, unchanged = MDB_NOTFOUND     # the result if the tombstone has nothing later
    if is_lease_record(key):
        return MDB_NOTFOUND     # leases have no history
    if value.mv_data != NULL:
        # The caller verifies the record that it gets.
        if record_parse(value, &record) == 0 and record.mod_revision <= past.revision:
            if record.deadline_ms == 0:
                return 0
            unchanged = 0
        elif record_verify(key, value, &record) < 0:
            return UNDO_DAMAGED
        elif record.create_revision <= past.revision:
            past.next = record.mod_revision
            return _skip_ahead(past, key, value)
    if deleted != NULL:
        past.next = deleted[0]
    else:
        code = tombstone_load(past.txn, past.history, key, &past.next)
        if code != 0:
            return code
    return _skip_ahead(past, key, value) if past.next > past.revision else unchanged


cdef int _skip_ahead(Past *past, const MDB_val *key, MDB_val *value) noexcept nogil:
    """Skip as much of the key's chain as the cache of recent changes allows."""
    cdef Past hinted = past[0]
    hinted.next = recent_after(recent_hash(key), past.revision, past.next)
    if hinted.next == past.next:
        return PAST_WALKING
    # Any change after the revision leads to the right version, if it leads to one at all.
    cdef int code = past_step(&hinted, key, value)
    if code != 0 and code != PAST_WALKING:
        return PAST_WALKING
    past.next = hinted.next
    return code


cdef int past_step(Past *past, const MDB_val *key, MDB_val *value) noexcept nogil:
    cdef uint64_t revision = past.next
    cdef Record record
    cdef Undo undo
    cdef int code = undo_load(past.txn, past.history, past.table, revision, user_key(key), &undo)
    if code != 0:
        return UNDO_DAMAGED if code == MDB_NOTFOUND else code
    if undo.old.mv_size and record_verify(key, &undo.old, &record) < 0:
        return UNDO_DAMAGED     # it was damaged before it was replaced
    if undo.old.mv_size == 0 or record.create_revision > past.revision:
        past.next = undo.link
    elif record.mod_revision > past.revision:
        past.next = record.mod_revision
    else:
        past.next = undo.link
        if undo.link <= past.revision:      # else the record got its TTL later
            value[0] = undo.old
            return 0
    if past.next >= revision:
        return UNDO_DAMAGED
    return PAST_WALKING if past.next > past.revision else MDB_NOTFOUND


cdef int past_find(Past *past, const MDB_val *key, MDB_val *value, uint64_t *steps) noexcept nogil:
    cdef int code = past_begin(past, key, value, NULL)
    while code == PAST_WALKING and steps[0] > 0:
        steps[0] -= 1
        code = past_step(past, key, value)
    return code
