from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t, uint32_t

from regatta.base.clock cimport unix_ns
from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_recycle
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, cursor_put
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_CURRENT, MDB_KEYEXIST, MDB_NOOVERWRITE, MDB_NOTFOUND, MDB_PAGE_NOTFOUND,
    MDB_RESERVE, MDB_SET_KEY,
)
from regatta.storage._recent_changes cimport recent_add, recent_hash
from regatta.storage._record cimport Record, is_lease_record, record_parse
from regatta.storage._undo cimport (
    AUTHOR_SIZE_MAX, TOMBSTONE_SIZE, UNDO_AFTER_TTL, UNDO_DAMAGED, UNDO_DELETED, UNDO_EXPIRED,
    UNDO_KEY_MAX, UNDO_TTL_ADDED, Undo, record_cost, tombstone_open, tombstone_write, undo_key,
    undo_open, undo_size, undo_write, user_key,
)


cdef uint64_t wall_ms() noexcept nogil:
    return <uint64_t>(unix_ns() // 1_000_000)


cdef int history_checked(Recorder *recorder, int code) noexcept nogil:
    if code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND or code == UNDO_DAMAGED:
        recorder.met_damage = True
    return code


cdef int recorder_open(Recorder *recorder, MDB_txn *txn) noexcept nogil:
    cdef int code = 0
    if recorder.undos == NULL:
        code = cursor_open(txn, recorder.history, &recorder.undos)
    if code == 0 and recorder.tombstones == NULL:
        code = cursor_open(txn, recorder.history, &recorder.tombstones)
    return history_checked(recorder, code)


cdef void recorder_close(Recorder *recorder) noexcept nogil:
    if recorder.undos != NULL:
        cursor_close(recorder.undos)
    if recorder.tombstones != NULL:
        cursor_close(recorder.tombstones)
    recorder.undos = recorder.tombstones = NULL


cdef void recorder_reset(Recorder *recorder) noexcept nogil:
    recorder.undos = recorder.tombstones = NULL     # LMDB frees them with a write transaction
    buffer_recycle(&recorder.notes.bytes)
    buffer_recycle(&recorder.old)


cdef void recorder_free(Recorder *recorder) noexcept nogil:
    buffer_free(&recorder.notes.bytes)
    buffer_free(&recorder.old)


cdef void recorder_stamp(Recorder *recorder, uint64_t revision, uint64_t time_ms,
                         Slice author, uint64_t change_id) noexcept nogil:
    recorder.revision, recorder.time_ms = revision, time_ms or wall_ms()
    recorder.author = Slice(author.data, min(author.size, <size_t>AUTHOR_SIZE_MAX))
    recorder.step = revision - min(change_id, revision) + 1 if change_id else 0
    if recorder.time_ms < recorder.era.changed_ms <= recorder.time_ms + REORDERED_MS_MAX:
        recorder.time_ms = recorder.era.changed_ms


cdef void record_loss(Recorder *recorder) noexcept nogil:
    cdef Era *era = recorder.era
    era.floor = era.changed = max(era.changed, recorder.revision)
    era.floor_ms = era.changed_ms = recorder.time_ms
    recorder.has_loss = True


cdef int record_change(Recorder *recorder, const MDB_val *key, const MDB_val *old, int how) noexcept nogil:
    cdef Undo undo = Undo(how, recorder.time_ms, 0, recorder.author, MDB_val(0, NULL), recorder.step)
    cdef int code = 0
    if is_lease_record(key):
        return 0
    if how != UNDO_TTL_ADDED:
        key_space_change(recorder)
    if not is_recording(recorder):
        record_loss(recorder)
        return 0
    cdef uint32_t hash = 0 if old == NULL else recent_hash(key)
    recorder.era.changed, recorder.era.changed_ms = recorder.revision, recorder.time_ms
    if old != NULL and _set_old(recorder, &undo, old) < 0:
        return ENOMEM
    if how:
        undo.flags |= UNDO_EXPIRED if recorder.expires else 0
        code = _store_tombstone(recorder, key, &undo.link)
    elif old != NULL:
        code = _link_added_ttl(recorder, key, &undo)
    if code == 0 and undo.link != recorder.revision:     # else it has its record
        code = _store_undo(recorder, user_key(key), &undo)
    if old != NULL:
        recent_add(hash, recorder.revision)
    return history_checked(recorder, code)


cdef inline int _set_old(Recorder *recorder, Undo *undo, const MDB_val *old) noexcept nogil:
    """Copy a record into *undo*, since the next write may spill or change the record's page."""
    recorder.old.size = 0
    if buffer_append(&recorder.old, old.mv_data, old.mv_size) < 0:
        return -1
    undo.old = MDB_val(old.mv_size, recorder.old.data)
    return 0


cdef inline int _link_added_ttl(Recorder *recorder, const MDB_val *key, Undo *undo) noexcept nogil:
    """If the replaced record got its TTL from a touch, link to the undo record of that touch."""
    cdef MDB_val stored = key[0], value
    cdef uint64_t revision = 0
    cdef Record record
    if record_parse(&undo.old, &record) < 0 or record.deadline_ms == 0:
        return 0
    cdef int code = cursor_get(recorder.tombstones, &stored, &value, MDB_SET_KEY)
    if code == 0:
        code = tombstone_open(key, &value, &revision)
    if revision > record.mod_revision:
        undo.flags, undo.link = UNDO_AFTER_TTL, revision
    return 0 if code == MDB_NOTFOUND else code


cdef int _store_tombstone(Recorder *recorder, const MDB_val *key, uint64_t *previous) noexcept nogil:
    cdef MDB_val stored = key[0], slot = MDB_val(TOMBSTONE_SIZE, NULL)
    cdef int code = cursor_put(recorder.tombstones, &stored, &slot, MDB_NOOVERWRITE | MDB_RESERVE)
    if code == 0:
        recorder.era.byte_count += record_cost(key.mv_size, TOMBSTONE_SIZE)
    elif code == MDB_KEYEXIST:
        code = tombstone_open(key, &slot, previous)
        if code == 0:
            code = cursor_put(recorder.tombstones, &stored, &slot, MDB_CURRENT | MDB_RESERVE)
    if code == 0:
        tombstone_write(key, &slot, recorder.revision)
    return code


cdef int _store_undo(Recorder *recorder, Slice key, Undo *undo) noexcept nogil:
    """Store an undo record. If the entry changes a key twice, the first old record is kept."""
    cdef uint8_t[UNDO_KEY_MAX] key_bytes
    cdef MDB_val stored, slot = MDB_val(undo_size(undo), NULL)
    cdef Undo first
    undo_key(key_bytes, recorder.table, recorder.revision, key, &stored)
    cdef int code = cursor_put(recorder.undos, &stored, &slot, MDB_NOOVERWRITE | MDB_RESERVE)
    if code == MDB_KEYEXIST:
        if not undo.flags & UNDO_DELETED:
            return 0
        code = undo_open(&stored, &slot, &first)
        if code != 0:
            return code
        if _set_old(recorder, undo, &first.old) < 0:
            return ENOMEM
        recorder.era.byte_count -= record_cost(stored.mv_size, slot.mv_size)
        slot = MDB_val(undo_size(undo), NULL)
        code = cursor_put(recorder.undos, &stored, &slot, MDB_CURRENT | MDB_RESERVE)
    if code == 0:
        undo_write(&stored, &slot, undo)
        recorder.era.byte_count += record_cost(stored.mv_size, slot.mv_size)
    return code
