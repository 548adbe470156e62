from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t
from libc.string cimport memcpy, memset

from regatta.base.wire._buffer cimport buffer_append
from regatta.base.wire._table_meta cimport is_history_off
from regatta.storage._catalogue cimport NAME_SIZE_MAX, garbage_add, name_first, name_lookup, name_next
from regatta.storage._damage cimport damage_covers
from regatta.storage._env cimport (
    cursor_close, cursor_delete, cursor_get, cursor_open, leaves_drop, tree_abandon,
)
from regatta.storage._eras cimport (
    END_DELETED, END_UNRECORDED, EndedEra, EndedQuotas, ended_cost, ended_drop, ended_drop_between,
    ended_from, ended_next_name, ended_store,
)
from regatta.storage._groups cimport CachedGroup, group_changed, group_find
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_SET_KEY, MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._pairs cimport pairs_discard
from regatta.storage._read_ahead cimport read_heads_only
from regatta.storage._record cimport STORED_KEY_MAX, stored_key
from regatta.storage._recorder cimport (
    Recorder, history_checked, recorder_close, recorder_open,
)
from regatta.storage._scan cimport compare_bytes
from regatta.storage._table_sizes cimport StoredTable
from regatta.storage._undo cimport (
    TOMBSTONE_SIZE, UNDO_IN_TOMBSTONE, UNDO_KEY_MAX, Era, Undo, change_up_to, record_cost,
    tombstone_open, undo_key, undo_key_parse, undo_parse, undo_prefix,
)

from regatta.base import limits

cdef enum:
    DROPPED_ERA_RECORDS = 20    # dropping an era counts as deleting this many records

cdef uint64_t ENDLESS = <uint64_t>-1
cdef uint64_t jump_min = limits.lost_writes_max


cdef inline Slice name_of(const Group *group) noexcept nogil:
    return Slice(&group.name[0], group.name_size)


cdef inline bint is_kept(const Tables *tables, const Group *group) noexcept nogil:
    return (group.name_size and tables.recorder.bytes_max and not tables.avoids_history
            and (group.local.hold or not is_history_off(&group.meta.options, tables.keeps_history)))


cdef int touch(Tables *tables, Slice name) noexcept nogil:
    cdef uint8_t size = <uint8_t>name.size
    if buffer_append(&tables.touched, &size, 1) < 0 or buffer_append(&tables.touched, name.data, size) < 0:
        return ENOMEM
    return 0


cdef int history_select(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil:
    cdef Recorder *recorder = &tables.recorder
    recorder.era, recorder.table = &group.local.era, group.table.id
    recorder.key_space = &group.meta.key_space
    recorder.is_on, recorder.has_loss = is_kept(tables, group), False
    if group.name_size and group.id != tables.touched_group:
        tables.touched_group = group.id
        if touch(tables, name_of(group)) != 0:
            return ENOMEM
    return recorder_open(recorder, txn) if recorder.is_on else 0


cdef int history_close_gap(Tables *tables, MDB_txn *txn, const Group *group) noexcept nogil:
    if not tables.recorder.has_loss or tables.gapless_group == group.id:
        return 0
    cdef EndedEra ended
    cdef int code = ended_from(txn, tables.meta, name_of(group), 0, &ended)
    tables.gapless_group = group.id
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    if tables.recorder.is_on and group.local.era.byte_count > tables.recorder.bytes_max:
        return detach_before(tables, txn, name_of(group), ENDLESS)      # the trimmer may protect them
    return drop_before_gap(tables, txn, group)


cdef int drop_before_gap(Tables *tables, MDB_txn *txn, const Group *group) noexcept nogil:
    """Drop the ended eras of a table that is changed without history.

    If the history is off only by the node's default, a deleted table of the same name may have had
    its own retention. Its eras are detached instead, since the trimmer may protect them.
    """
    cdef bint spares_deleted = tables.recorder.bytes_max and not (
        tables.keeps_history or group.meta.options.history_retention_ms)
    cdef uint64_t spared_end = 0, end = 0
    cdef Slice name = name_of(group)
    cdef EndedEra ended
    cdef int code = ended_from(txn, tables.meta, name, 0, &ended)
    while code == 0:
        end = ended.last + 1
        if spares_deleted and ended.cause == END_DELETED and ended.retention_ms:
            spared_end = end
        code = ended_from(txn, tables.meta, name, end, &ended)
    if code != MDB_NOTFOUND:
        return code
    tables.has_garbage |= spared_end < end
    return (detach_before(tables, txn, name, spared_end)
            or ended_drop_between(txn, tables.meta, name, spared_end, ENDLESS))


cdef int detach_before(Tables *tables, MDB_txn *txn, Slice name, uint64_t revision) noexcept nogil:
    """Note that a gap follows the eras that end before *revision*."""
    cdef EndedEra ended
    cdef int code = ended_from(txn, tables.meta, name, 0, &ended)
    while code == 0 and ended.last < revision:
        if not ended.is_detached:
            ended.is_detached = True
            code = ended_store(txn, tables.meta, name, &ended)
        code = code or ended_from(txn, tables.meta, name, ended.last + 1, &ended)
    return 0 if code == MDB_NOTFOUND else code


# Beginning and ending eras.

cdef int era_begin(Tables *tables, MDB_txn *txn, Group *group, uint64_t revision,
                   uint64_t time_ms) noexcept nogil:
    group.local.era = Era(revision, time_ms, revision, 0, 0)
    if tables.recorder.era == &group.local.era:
        tables.recorder.table = group.table.id
    if touch(tables, name_of(group)) != 0:
        return ENOMEM
    # Only a table that has diverged from its leader cluster returns to earlier revisions.
    return ended_drop_between(txn, tables.meta, name_of(group), revision, ENDLESS)


cdef uint64_t jump_end(const Group *group, uint64_t revision) noexcept nogil:
    return revision if revision >= group.local.era.changed + jump_min else 0


cdef int era_end(Tables *tables, MDB_txn *txn, const Group *group, const Table *old, int cause,
                 uint64_t last, uint64_t end, uint64_t jumped_to) noexcept nogil:
    cdef const Recorder *recorder = &tables.recorder
    cdef EndedEra ended
    cdef int code = touch(tables, name_of(group))
    tables.has_garbage, tables.gapless_group = True, 0
    if code == 0 and (cause == END_UNRECORDED or damage_covers(tables.damage, old.id)):
        code = ended_drop_between(txn, tables.meta, name_of(group), 0, ENDLESS)
    elif code == 0 and not is_kept(tables, group):
        code = drop_before_gap(tables, txn, group)
    elif code == 0 and group.local.era.floor <= last and last:
        memset(&ended, 0, sizeof(ended))
        ended.cause, ended.era = <uint8_t>cause, group.local.era
        ended.table = StoredTable(old.id, old.key_count, old.stored_bytes)
        ended.last, ended.end, ended.end_ms, ended.jumped_to = last, end, recorder.time_ms, jumped_to
        ended.retention_ms = group.meta.options.history_retention_ms
        ended.quotas = EndedQuotas(group.meta.options.quota_bytes, group.meta.quota_keys)
        ended.author_size = <uint8_t>recorder.author.size
        if ended.author_size:
            memcpy(ended.author, recorder.author.data, ended.author_size)
        return ended_store(txn, tables.meta, name_of(group), &ended)
    return garbage_add(txn, tables.meta, old.id) if code == 0 else code


# Compaction.

cdef int history_compact(Tables *tables, MDB_txn *txn, Slice name, Group *group,
                         uint64_t revision) noexcept nogil:
    cdef EndedEra ended
    cdef int code = touch(tables, name) or ended_drop_between(txn, tables.meta, name, 0, revision)
    tables.has_garbage = True
    if code == 0:
        code = ended_from(txn, tables.meta, name, 0, &ended)
    if code == 0:
        code = raise_floor(tables, txn, ended.table.id, &ended.era, revision)
        return ended_store(txn, tables.meta, name, &ended) if code == 0 else code
    if code == MDB_NOTFOUND and group != NULL:
        return raise_floor(tables, txn, group.table.id, &group.local.era, revision)
    return 0 if code == MDB_NOTFOUND else code


cdef int raise_floor(Tables *tables, MDB_txn *txn, uint64_t table, Era *era,
                     uint64_t revision) noexcept nogil:
    """Raise an era's floor. The undo records up to it are left for history_trim."""
    cdef uint64_t changed = revision, time_ms = era.changed_ms
    cdef int code = 0
    if revision <= era.floor:
        return 0
    if revision < era.changed:
        code = change_up_to(txn, tables.recorder.history, table, &changed, &time_ms)
    era.floor, era.floor_ms = revision, max(era.floor_ms, time_ms)
    era.changed = max(era.changed, revision)
    return history_checked(&tables.recorder, code)


# Trimming.

cdef int history_trim(Tables *tables, MDB_txn *txn, Slice name, Trim *trim) noexcept nogil:
    cdef CachedGroup *slot = NULL
    cdef EndedEra ended
    cdef uint64_t group
    cdef int code = (touch(tables, name) or detach_before(tables, txn, name, trim.first)
                     or ended_from(txn, tables.meta, name, trim.first, &ended))
    tables.touched_group = 0
    while code == 0:
        if ended.last >= trim.protected or not (
                trim.free_bytes > ended.era.byte_count
                or ended.end_ms < trim.before_ms and ended.last < trim.held):
            code = trim_era(tables, txn, ended.table.id, &ended.era, trim)
            if code != 0 or ended.era.floor <= ended.last:
                return code or ended_store(txn, tables.meta, name, &ended)
        tables.has_garbage = True
        trim.free_bytes -= min(trim.free_bytes, ended_cost(&ended))
        trim.records_left -= min(trim.records_left, <size_t>DROPPED_ERA_RECORDS)
        code = ended_drop(txn, tables.meta, name, &ended)
        if code != 0 or trim.records_left == 0:
            return code
        code = ended_from(txn, tables.meta, name, trim.first, &ended)
    if code == MDB_NOTFOUND:
        code = name_lookup(txn, tables.meta, name, &group)
    if code == 0:
        code = group_find(&tables.groups, txn, tables.meta, group, &slot)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    group_changed(&tables.groups, slot)
    return trim_era(tables, txn, slot.group.table.id, &slot.group.local.era, trim)


cdef int trim_era(Tables *tables, MDB_txn *txn, uint64_t table, Era *era, Trim *trim) noexcept nogil:
    """Delete the oldest undo records of an era, and raise its floor."""
    cdef Recorder *recorder = &tables.recorder
    cdef uint8_t[UNDO_KEY_MAX] end_bytes
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val end = MDB_val(0, &end_bytes[0])
    cdef int code = recorder_open(recorder, txn)
    if code == 0:
        read_heads_only(True)
        code = pass_records(recorder, table, era, trim, &end)
        read_heads_only(False)
    recorder_close(recorder)    # leaves_drop must have the only cursor
    if code == 0 and end.mv_size:
        code = cursor_open(txn, recorder.history, &cursor)
        if code == 0:
            code = delete_below(cursor, table, &end)
            cursor_close(cursor)
    return history_checked(recorder, code)


cdef int pass_records(Recorder *recorder, uint64_t table, Era *era, Trim *trim,
                      MDB_val *end) noexcept nogil:
    """Account for the undo records to delete, and delete their tombstones.

    *end* is set to the first key after these records, unless there are none.
    """
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef uint64_t revision, freed
    cdef MDB_val key, value
    cdef Slice changed_key
    cdef Undo undo
    undo_key(scratch, table, 0, Slice(NULL, 0), &key)
    cdef int code = cursor_get(recorder.undos, &key, &value, MDB_SET_RANGE)
    while code == 0 and trim.records_left and undo_key_parse(&key, table, &revision, &changed_key):
        code = undo_parse(&value, &undo)
        if code != 0 or not (revision <= era.floor or trim.free_bytes and revision <= trim.protected
                             or undo.time_ms < trim.before_ms and revision <= trim.held):
            return code
        if revision > era.floor:
            era.floor, era.floor_ms = revision, max(era.floor_ms, undo.time_ms)
        freed = record_cost(key.mv_size, value.mv_size)
        memcpy(end.mv_data, key.mv_data, key.mv_size)
        (<uint8_t *>end.mv_data)[key.mv_size] = 0
        end.mv_size = key.mv_size + 1
        if undo.flags & UNDO_IN_TOMBSTONE:
            code = delete_tombstone(recorder.tombstones, table, changed_key, revision, &freed)
        era.byte_count -= min(era.byte_count, freed)
        trim.free_bytes -= min(trim.free_bytes, freed)
        trim.records_left -= min(trim.records_left, <size_t>(1 + freed // 4096))
        if code == 0:
            code = cursor_get(recorder.undos, &key, &value, MDB_NEXT)
    return 0 if code == MDB_NOTFOUND else code


cdef int delete_tombstone(MDB_cursor *cursor, uint64_t table, Slice key, uint64_t revision,
                          uint64_t *freed) noexcept nogil:
    """Delete a key's tombstone, unless it names a later change than *revision*."""
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef uint64_t deleted = 0
    stored_key(scratch, table, key, &stored)
    cdef int code = cursor_get(cursor, &stored, &value, MDB_SET_KEY)
    if code == 0:
        code = tombstone_open(&stored, &value, &deleted)
    if code != 0 or deleted > revision:
        return 0 if code == MDB_NOTFOUND else code
    freed[0] += record_cost(stored.mv_size, TOMBSTONE_SIZE)
    return cursor_delete(cursor)


cdef int delete_below(MDB_cursor *cursor, uint64_t table, MDB_val *end) noexcept nogil:
    """Delete a table's undo records below the key *end*, by whole pages where possible."""
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef size_t dropped = 1, left = <size_t>-1
    cdef MDB_val key, value
    cdef int code = 0
    while code == 0:
        if dropped:
            undo_key(scratch, table, 0, Slice(NULL, 0), &key)
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE if dropped else MDB_NEXT)
        if code != 0 or compare_bytes(<uint8_t *>key.mv_data, key.mv_size, <uint8_t *>end.mv_data,
                                      end.mv_size) >= 0:
            break
        code = leaves_drop(cursor, end, &dropped, &left, NULL, NULL)
        if code == 0 and not dropped:
            code = cursor_delete(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int history_discard(Tables *tables, MDB_txn *txn, uint64_t table, size_t *pairs_left,
                         size_t *bytes_left) noexcept nogil:
    cdef Recorder *recorder = &tables.recorder
    cdef int code = pairs_discard(txn, recorder.history, table, pairs_left, bytes_left)
    if code == 0:
        code = pairs_discard(txn, recorder.history, undo_prefix(table), pairs_left, bytes_left)
    return history_checked(recorder, code)


# Damage.

cdef int history_abandon(Tables *tables, MDB_txn *txn) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    recorder_close(&tables.recorder)
    tree_abandon(txn, tables.recorder.history)
    tables.has_garbage = True
    cdef int code = cursor_open(txn, tables.meta, &cursor)
    if code == 0:
        code = drop_all_ended(tables, txn, cursor) or restart_all(tables, txn, cursor)
        cursor_close(cursor)
    return code


cdef int drop_all_ended(Tables *tables, MDB_txn *txn, MDB_cursor *cursor) noexcept nogil:
    cdef uint8_t[NAME_SIZE_MAX] scratch
    cdef Slice name = Slice(&scratch[0], 0)
    cdef int code = ended_next_name(cursor, &name)
    while code == 0:
        name.data = <uint8_t *>memcpy(scratch, name.data, name.size)
        code = (touch(tables, name) or ended_drop_between(txn, tables.meta, name, 0, ENDLESS)
                or ended_next_name(cursor, &name))
    return 0 if code == MDB_NOTFOUND else code


cdef int restart_all(Tables *tables, MDB_txn *txn, MDB_cursor *cursor) noexcept nogil:
    cdef CachedGroup *slot = NULL
    cdef uint64_t group
    cdef Slice name
    cdef Era *era
    cdef int code = name_first(cursor, &name, &group)
    while code == 0:
        code = touch(tables, name) or group_find(&tables.groups, txn, tables.meta, group, &slot)
        if code == 0:
            era = &slot.group.local.era
            era.floor, era.floor_ms, era.byte_count = era.changed, max(era.floor_ms, era.changed_ms), 0
            group_changed(&tables.groups, slot)
            code = name_next(cursor, &name, &group)
    return 0 if code == MDB_NOTFOUND else code
