"""The progress of a staged table that follows its table.

A staged table has three kinds of state. Its `Restoring` record has its id, purpose, position and
sizes. Its `Staging` record, which only copies and replacements have, says how far it is in step
with the table. The group's flag *has_live_copy* saves other tables the lookup of that record.

Invariants, between two entries:

- *has_live_copy* is set if and only if the group has a `Staging` record. The record counts only if
it
  has the id of the `Restoring` record. So a restore is cancelled by dropping the latter, and
  `staging_follow` removes the rest within the same entry.
- The keys below *rest* have been copied, and every entry since has been applied to them too. The
  other keys are left alone, since a later step copies them as they are then. So no write is missed
  or applied twice. For a replacement, this concerns only the leases.
- The staged keys below *outdated* have the revisions that writes to the table would give them
  (`storage._rebase`). A write to a range updates a bounded number of them, and lowers *outdated*
  for the remainder.
- A restore with a purpose is swapped in only when both *rest* and *outdated* are empty.
- A conflict costs the staged table, never the write: the table has already changed when
  `staging_follow` sees the entry.

Only entries of the table's log change this state, on the data thread and in their transaction, and
a snapshot transfer carries it. So every replica reaches the same decision about a swap.
"""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint16_t, uint32_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport buffer_append, buffer_free
from regatta.base.wire._command cimport (
    COMMAND_BATCH_FIELD, OP_DELETE, OP_PUT, PURPOSE_REPLACEMENT, PURPOSE_ROLLBACK, PURPOSE_UNSTATED,
    TXN_SUCCESS_FIELD, Operation, Pair, next_message, operation_decode, pair_decode, pair_of,
)
from regatta.storage._catalogue cimport CATALOGUE_DAMAGED
from regatta.storage._env cimport cursor_get, cursor_put, cursor_txn, delete, get, put
from regatta.storage._leases cimport lease_find, lease_of, lease_release
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._lock_keys cimport is_lock, is_stored_lock, named_lease
from regatta.storage._pairs cimport Step, pair_index, pair_put_at, step_weight
from regatta.storage._rebase cimport (
    Rebase, rebase_close, rebase_delete, rebase_find, rebase_load, rebase_open, rebase_put, rebase_range,
)
from regatta.storage._record cimport (
    LEASE_PREFIX_SIZE, STORED_KEY_MAX, TABLE_ID_SIZE, USER_KEY_MAX, Record, checksum_matches, is_lease_key,
    is_lease_record, lease_prefix, number_read, number_write, plain_size, record_parse, stored_checksum, stored_key,
)
from regatta.storage._replay cimport MARKS_DAMAGED, Part, is_end, is_less, replay
from regatta.storage._restoring cimport (
    RESTORE_ID_SIZE, RESTORING_HEAD_SIZE, restoring_drop, restoring_load, restoring_store,
)
from regatta.storage._scouting cimport get_scattered
from regatta.storage._table_sizes cimport count_added
from regatta.storage._undo cimport user_key
from regatta.storage._values cimport record_convert

cdef enum:
    KEY_SIZE = 9
    HEAD_SIZE = 26              # of a Staging, before the keys
    STATE_HEAD_SIZE = RESTORING_HEAD_SIZE + 8   # in a snapshot, with the revision floor
    REBASED_KEYS_MAX = 10_000   # in the ranges of one entry; the rest is left to STAGE_KEYS

cdef struct Staging:            # stored up to the end of its keys, little-endian
    uint32_t checksum
    uint8_t[RESTORE_ID_SIZE] id
    uint16_t key_size           # a copy's guarded range
    uint16_t range_end_size
    uint16_t rest_size          # the first key that is not copied yet; 0 once all are
    uint8_t[4 * USER_KEY_MAX] keys      # those three, and in the stored record `outdated`
    uint8_t[USER_KEY_MAX] outdated      # the first staged key whose revisions may be outdated
    size_t outdated_size        # 0 for none

cdef struct StagedPart:         # a staged table to which an entry is applied
    Part part
    Rebase rebase
    Staging *staging
    Step step
    bint is_guarded
    bint spares_locks
    bint has_conflict

cdef Slice UNBOUNDED = Slice(<const uint8_t *>b"\0", 1)
cdef Slice LEASES = Slice(<const uint8_t *>lease_prefix(), LEASE_PREFIX_SIZE)
cdef Slice LEASES_END = Slice(<const uint8_t *>b"\377\377\377\377\377\377\377\377\0lease\0\1", LEASE_PREFIX_SIZE)


cdef inline void _key(uint8_t *scratch, uint64_t group, MDB_val *key) noexcept nogil:
    scratch[0] = c'm'
    number_write(scratch + 1, group)
    key.mv_data, key.mv_size = scratch, KEY_SIZE


cdef inline Slice _rest(const Staging *staging) noexcept nogil:
    return Slice(&staging.keys[staging.key_size + staging.range_end_size], staging.rest_size)


cdef inline void _set_rest(Staging *staging, Slice rest) noexcept nogil:
    memcpy(<uint8_t *>_rest(staging).data, rest.data, rest.size)
    staging.rest_size = <uint16_t>rest.size


cdef inline Slice _first(const Staging *staging) noexcept nogil:
    return Slice(&staging.keys[0], staging.key_size)


cdef inline Slice _outdated(const Staging *staging) noexcept nogil:
    return Slice(&staging.outdated[0], staging.outdated_size)


cdef inline void _set_outdated(Staging *staging, const uint8_t *key, size_t size) noexcept nogil:
    memcpy(staging.outdated, key, size)
    staging.outdated_size = size


cdef inline size_t _fixed_size(const Staging *staging) noexcept nogil:
    return HEAD_SIZE + staging.key_size + staging.range_end_size + staging.rest_size


cdef inline bint _is_behind(const Staging *staging) noexcept nogil:
    return staging.rest_size > 0 or staging.outdated_size > 0


cdef int _load(MDB_txn *txn, MDB_dbi meta, uint64_t group, const uint8_t *id,
               Staging *staging) noexcept nogil:
    """Load a group's record. Returns MDB_NOTFOUND unless it belongs to the restore *id*."""
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value
    _key(scratch, group, &key)
    cdef int code = get(txn, meta, &key, &value)
    if code != 0:
        return code
    if not (_parse(Slice(<uint8_t *>value.mv_data, value.mv_size), staging) and checksum_matches(&key, &value)):
        return CATALOGUE_DAMAGED
    return MDB_NOTFOUND if memcmp(staging.id, id, RESTORE_ID_SIZE) else 0


cdef bint _parse(Slice record, Staging *staging) noexcept nogil:
    if not HEAD_SIZE <= record.size <= HEAD_SIZE + sizeof(staging.keys):
        return False
    memcpy(staging, record.data, record.size)
    cdef size_t size = _fixed_size(staging)
    if (max(staging.key_size, staging.range_end_size, staging.rest_size) > USER_KEY_MAX
            or not size <= record.size <= size + USER_KEY_MAX):
        return False
    _set_outdated(staging, record.data + size, record.size - size)
    return True


cdef int _store(MDB_txn *txn, MDB_dbi meta, uint64_t group, Staging *staging) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value = MDB_val(_fixed_size(staging) + staging.outdated_size, staging)
    memcpy(&staging.keys[_fixed_size(staging) - HEAD_SIZE], staging.outdated, staging.outdated_size)
    _key(scratch, group, &key)
    staging.checksum = stored_checksum(&key, &value)
    return put(txn, meta, &key, &value, 0)


cdef int staging_begin(MDB_txn *txn, MDB_dbi meta, Group *group, const Restoring *restoring) noexcept nogil:
    cdef Staging staging
    if restoring.purpose != PURPOSE_REPLACEMENT:
        return staging_end(txn, meta, group)
    memcpy(staging.id, restoring.id, RESTORE_ID_SIZE)
    staging.key_size = staging.range_end_size = staging.outdated_size = 0
    _set_rest(&staging, LEASES)
    group.local.has_live_copy = True
    return _store(txn, meta, group.id, &staging)


cdef int staging_check(MDB_txn *txn, MDB_dbi meta, const Group *group, const Restoring *restoring,
                       bint *more) noexcept nogil:
    cdef Staging staging
    cdef int code = _load(txn, meta, group.id, restoring.id, &staging)
    more[0] = code == 0 and _is_behind(&staging)
    return 0 if code == MDB_NOTFOUND else code


cdef int staging_end(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key
    if not group.local.has_live_copy:
        return 0
    group.local.has_live_copy = False
    _key(scratch, group.id, &key)
    cdef int code = delete(txn, meta, &key)
    return 0 if code == MDB_NOTFOUND else code


# Writing.

cdef int staging_write(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring,
                       const Command *command, uint64_t revision) noexcept nogil:
    cdef Slice rest = command.txn, message
    cdef Operation operation
    cdef Rebase rebase
    cdef Pair pair
    cdef int code = rebase_open(&rebase, txn, data, group, &restoring.table, revision)
    while code == 0 and next_message(&rest, TXN_SUCCESS_FIELD, &message) > 0:
        if operation_decode(message, &operation) < 0 or not 1 <= operation.key.size <= USER_KEY_MAX:
            continue            # rejected before it was proposed
        if operation.type == OP_DELETE:
            code = rebase_delete(&rebase, operation.key)
        elif operation.type == OP_PUT:
            pair = pair_of(&operation, command)
            if restoring.purpose == PURPOSE_UNSTATED:
                code = pair_put_at(rebase.target, &restoring.table, NULL, &pair, revision, NULL, 0, NULL)
            elif not is_lease_key(pair.key):    # the leases are those of the table
                code = rebase_put(&rebase, &pair)
    rebase_close(&rebase)
    return code


cdef int staging_load(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring, Slice message,
                      uint64_t revision) noexcept nogil:
    cdef Rebase rebase
    cdef Slice encoded
    cdef Pair pair
    cdef int code = rebase_open(&rebase, txn, data, group, &restoring.table, revision)
    while code == 0 and next_message(&message, COMMAND_BATCH_FIELD, &encoded) > 0:
        if pair_decode(encoded, &pair) == 0 and 1 <= pair.key.size <= USER_KEY_MAX:
            code = rebase_load(&rebase, &pair)
    rebase_close(&rebase)
    return code


cdef int staging_drop_expired(MDB_txn *txn, MDB_dbi data, const Group *group, Restoring *restoring,
                              Slice message) noexcept nogil:
    cdef uint64_t count = 0
    cdef Rebase rebase
    cdef Slice encoded
    cdef Pair pair
    cdef int code = rebase_open(&rebase, txn, data, group, &restoring.table, 0)
    while code == 0 and next_message(&message, COMMAND_BATCH_FIELD, &encoded) > 0:
        if pair_decode(encoded, &pair) < 0:
            continue
        if pair.lease:
            code = lease_find(txn, data, group.table.id, pair.lease)
            if code == MDB_NOTFOUND:
                code = lease_release(rebase.target, &restoring.table, NULL, pair.lease, NULL, &count)
        elif pair.keeps_expiry and restoring.purpose != PURPOSE_UNSTATED and 1 <= pair.key.size <= USER_KEY_MAX:
            code = _drop_without_ttl(&rebase, pair.key)
    rebase_close(&rebase)
    return code


cdef int _drop_without_ttl(Rebase *rebase, Slice key) noexcept nogil:
    cdef Record record
    cdef int code = rebase_find(rebase, key, &record)
    if code == 0 and record.deadline_ms == 0:
        return rebase_delete(rebase, key)
    return 0 if code == MDB_NOTFOUND else code


# Snapshots.

cdef int staging_encode(MDB_txn *txn, MDB_dbi meta, uint64_t group, Buffer *state) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key, value
    cdef Restoring restoring
    cdef int code = restoring_load(txn, meta, group, &restoring)
    if code != 0:
        return code
    if (buffer_append(state, &restoring, RESTORING_HEAD_SIZE) < 0
            or buffer_append(state, &restoring.revision_floor, sizeof(uint64_t)) < 0):
        return ENOMEM
    _key(scratch, group, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    if not checksum_matches(&key, &value):
        return CATALOGUE_DAMAGED
    return ENOMEM if buffer_append(state, value.mv_data, value.mv_size) < 0 else 0


cdef bint staging_is_valid(Slice state) noexcept nogil:
    cdef Staging staging
    return state.size == STATE_HEAD_SIZE or state.size > STATE_HEAD_SIZE and _parse(_after_head(state), &staging)


cdef int staging_install(MDB_txn *txn, MDB_dbi meta, Group *group, Slice state, const Table *staged) noexcept nogil:
    cdef Restoring restoring
    cdef Staging staging
    memcpy(&restoring, state.data, RESTORING_HEAD_SIZE)
    memcpy(&restoring.revision_floor, state.data + RESTORING_HEAD_SIZE, sizeof(uint64_t))
    restoring.table = staged[0]
    cdef int code = restoring_store(txn, meta, group.id, &restoring)
    group.local.has_live_copy = _parse(_after_head(state), &staging)
    return code or (_store(txn, meta, group.id, &staging) if group.local.has_live_copy else 0)


cdef inline Slice _after_head(Slice state) noexcept nogil:
    return Slice(state.data + STATE_HEAD_SIZE, state.size - STATE_HEAD_SIZE)


# Copying.

cdef int staging_copy(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Restoring *restoring,
                      const Command *command, uint64_t revision, bint *more) noexcept nogil:
    cdef bint is_replacement = restoring.purpose == PURPOSE_REPLACEMENT
    cdef Staging staging
    cdef Rebase rebase
    cdef Step step
    cdef int code = (rebase_open(&rebase, txn, data, group, &restoring.table, revision)
                     or _load(txn, meta, group.id, restoring.id, &staging))
    if code == MDB_NOTFOUND:
        _begin(&staging, command)
        group.local.has_live_copy, code = True, 0
    elif code == 0 and restoring.purpose != PURPOSE_UNSTATED and command.revision_floor:
        _set_outdated(&staging, UNBOUNDED.data, UNBOUNDED.size)
    if code == 0 and staging.rest_size:
        code = _copy(rebase.source, rebase.target, group.table.id, &restoring.table, &staging, command.pairs_max,
                     is_replacement)
    if code == 0 and staging.outdated_size:
        step.left, rebase.keeps_new_keys = command.pairs_max, restoring.purpose == PURPOSE_ROLLBACK
        code = rebase_range(&rebase, _outdated(&staging), UNBOUNDED, &step)
        _set_outdated(&staging, step.rest, step.rest_size)
    rebase_close(&rebase)
    more[0] = code == 0 and _is_behind(&staging)
    return code or _store(txn, meta, group.id, &staging)


cdef void _begin(Staging *staging, const Command *command) noexcept nogil:
    memcpy(staging.id, command.restore.id.data, RESTORE_ID_SIZE)
    staging.key_size = <uint16_t>min(command.kv.key.size, <size_t>USER_KEY_MAX)
    staging.range_end_size = <uint16_t>min(command.range_end.size, <size_t>USER_KEY_MAX)
    memcpy(staging.keys, command.kv.key.data, staging.key_size)
    if staging.range_end_size:
        memcpy(&staging.keys[staging.key_size], command.range_end.data, staging.range_end_size)
    staging.outdated_size = 0
    _set_rest(staging, UNBOUNDED)


cdef int _copy(MDB_cursor *source, MDB_cursor *target, uint64_t table, Table *staged,
               Staging *staging, size_t left, bint leases_only) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef Buffer record = [NULL, 0, 0]
    cdef MDB_val key, value
    stored_key(scratch, table, _rest(staging), &key)
    staging.rest_size = 0
    cdef int code = cursor_get(source, &key, &value, MDB_SET_RANGE)
    while (code == 0 and TABLE_ID_SIZE < key.mv_size <= STORED_KEY_MAX
           and number_read(<uint8_t *>key.mv_data) == table and (not leases_only or is_lease_record(&key))):
        if left == 0:
            _set_rest(staging, user_key(&key))
            break
        left -= min(left, step_weight(key.mv_size + plain_size(&value)))
        code = _copy_record(target, staged, &key, &value, &record)
        if code == 0:
            code = cursor_get(source, &key, &value, MDB_NEXT)
    buffer_free(&record)
    return 0 if code == MDB_NOTFOUND else code


cdef int _copy_record(MDB_cursor *target, Table *staged, const MDB_val *key, const MDB_val *value,
                      Buffer *scratch) noexcept nogil:
    """Store a record under the staged table's id. A damaged record stays damaged."""
    cdef uint8_t[STORED_KEY_MAX] key_scratch
    cdef MDB_val stored, copy
    cdef Record record
    scratch.size = 0
    stored_key(key_scratch, staged.id, user_key(key), &stored)
    cdef int code = record_convert(cursor_txn(target), staged, key, value, &stored, scratch)
    if code != 0:
        return code
    copy = MDB_val(scratch.size, scratch.data)
    if record_parse(&copy, &record) < 0:
        record.deadline_ms = record.lease = 0
    count_added(staged, &stored, &copy)
    return cursor_put(target, &stored, &copy, 0) or pair_index(target, staged.id, user_key(&stored), &record)


# Following the table.

cdef int staging_follow(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Group *group, Slice message,
                        uint64_t revision, Slice marks, Slice deletions) noexcept nogil:
    cdef Restoring restoring
    cdef Staging staging
    cdef StagedPart staged
    cdef int code = (restoring_load(txn, meta, group.id, &restoring)
                     or _load(txn, meta, group.id, restoring.id, &staging))
    if code != 0:
        return staging_end(txn, meta, group) if code == MDB_NOTFOUND else code
    _select(&staged, &staging, &restoring)
    code = (rebase_open(&staged.rebase, txn, data, group, &staged.part.table, max(revision + 1, restoring.revision_floor))
            or replay(txn, data, &staged.part, message, revision, marks, deletions))
    rebase_close(&staged.rebase)
    if code == MARKS_DAMAGED or code == 0 and staged.has_conflict:
        return restoring_drop(txn, meta, group.id) or staging_end(txn, meta, group)
    if code == 0 and staged.step.left == 0:
        code = _store(txn, meta, group.id, &staging)
    restoring.table = staged.part.table
    return code or restoring_store(txn, meta, group.id, &restoring)


cdef void _select(StagedPart *staged, Staging *staging, const Restoring *restoring) noexcept nogil:
    """Choose the keys to which an entry is applied, and what else its writes cause."""
    cdef Part *part = &staged.part
    memset(part, 0, sizeof(Part))
    part.table = restoring.table
    staged.staging, staged.step.left = staging, REBASED_KEYS_MAX
    staged.is_guarded, staged.has_conflict = not restoring.ignores_conflicts, False
    staged.spares_locks = restoring.purpose == PURPOSE_ROLLBACK
    if restoring.purpose == PURPOSE_REPLACEMENT:
        part.low, part.high, part.on_write = LEASES, LEASES_END, _rebase_written
    else:
        part.low, part.high, part.on_write = UNBOUNDED, UNBOUNDED, _guard
    if restoring.purpose != PURPOSE_UNSTATED:
        part.on_added_ttl = part.on_write
        if restoring.purpose != PURPOSE_REPLACEMENT:
            part.on_expiry, part.after_put = _expire, _rebase_written
    if staging.rest_size:
        part.high = _rest(staging)


cdef int _guard(Part *part, Slice key, Slice range_end) noexcept nogil:
    """Note a conflict if a written key or range overlaps the guarded one."""
    cdef StagedPart *staged = <StagedPart *>part
    cdef Slice first = _first(staged.staging), end = Slice(first.data + first.size, staged.staging.range_end_size)
    if (staged.is_guarded and (range_end.size or not lease_of(key)) and _reaches(key, range_end, first)
            and _reaches(first, end, key)):
        staged.has_conflict |= not (staged.spares_locks and range_end.size == 0 and _is_of_lock(&staged.rebase, key))
    return 0


cdef bint _is_of_lock(Rebase *rebase, Slice key) noexcept nogil:
    """Return whether a key that has just been written or deleted was, and still is, that of a lock."""
    cdef uint64_t table = rebase.group.table.id, lease = named_lease(key)
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef Record record
    if lease == 0 or key.size > USER_KEY_MAX:
        return False
    cdef bint is_staged = rebase_find(rebase, key, &record) == 0
    if is_staged and not is_lock(key, &record):
        return False
    stored_key(scratch, table, key, &stored)
    if get_scattered(rebase.txn, rebase.data, &stored, &value) == 0:
        return is_stored_lock(key, &value)
    return is_staged or lease_find(rebase.txn, rebase.data, table, lease) == 0


cdef inline bint _reaches(Slice key, Slice range_end, Slice other) noexcept nogil:
    """Return whether a key or range has a key at or after *other*."""
    if range_end.size == 0:
        return not is_less(key, other)
    return is_end(range_end) or is_less(other, range_end)


cdef int _expire(Part *part, Slice key, uint64_t time_ms) noexcept nogil:
    """Delete an expired key from a copy. If it was staged with a longer life, it becomes a new key."""
    cdef StagedPart *staged = <StagedPart *>part
    cdef Rebase *rebase = &staged.rebase
    cdef Record record
    cdef int code = rebase_find(rebase, key, &record)
    if code == 0 and record.lease:
        code = lease_find(rebase.txn, rebase.data, rebase.group.table.id, record.lease)
    if code == MDB_NOTFOUND or code == 0 and 0 < record.deadline_ms <= time_ms:
        return rebase_delete(rebase, key)
    return code or rebase_range(rebase, key, Slice(NULL, 0), &staged.step)


cdef int _rebase_written(Part *part, Slice key, Slice range_end) noexcept nogil:
    """Update the revisions of staged keys after a write to the table's."""
    cdef StagedPart *staged = <StagedPart *>part
    cdef Staging *staging = staged.staging
    cdef Step *step = &staged.step
    if not 1 <= key.size <= USER_KEY_MAX or range_end.size == 0 and is_lease_key(key):
        return 0
    cdef int code = rebase_range(&staged.rebase, key, range_end, step)
    if step.rest_size and (staging.outdated_size == 0
                           or is_less(Slice(&step.rest[0], step.rest_size), _outdated(staging))):
        _set_outdated(staging, step.rest, step.rest_size)
    return code
