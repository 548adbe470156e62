"""The meaning of each command in a table's log.

`command_run` decodes a command, decides whether the table's state admits it, and dispatches it. It
runs on the data thread, within the state machine's transaction. The caller stores *group*.

Invariants:

- A command's effect on the keys depends only on the entry and on the table's replicated state.
  Every time that matters is a field of the command, and every condition is checked here, since
  other entries may be applied between a proposal and its turn.
- The effect of a logged command never changes. Logs are applied again after an upgrade, and by
  nodes of different versions, so a new effect needs a new type or field, and a `Feature`.
- The commands of an entry share its revision: the index plus the table's offset. Only the entries
  of another cluster, copied or staged keys, and a swap can have other revisions.
- Each command gets one mark (`storage._outcomes`), in the order of execution, also within a
  sequence. A decision that depends on other keys than the written one must be in that mark or in
  the notes on deleted keys, because `storage._replay` repeats the effect from these. Commands on a
  staged table are not replayed.

A command fails in one of two ways. With a return code of 0, *status* has the error for the client,
and the transaction goes on: an atomic command (`is_atomic`) has then changed no key, while a batch
or a sequence keeps its other writes. Any other return code aborts the transaction. That includes
ITEM_UNDONE, for a rejection that is only known after the writes, such as by a quota.
"""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport buffer_append
from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_BATCH_FIELD, COMMAND_CANCEL_RESTORE, COMMAND_CLOSE_TABLE,
    COMMAND_COMPACT_HISTORY, COMMAND_COMPARE, COMMAND_CREATE_TABLE, COMMAND_DELETE,
    COMMAND_DELETE_BATCH, COMMAND_ETCD_TXN, COMMAND_EXPIRE, COMMAND_FINISH_RESTORE,
    COMMAND_GRANT_LEASE, COMMAND_HAND_OVER, COMMAND_INCREMENT, COMMAND_INCREMENT_WITH_TTL,
    COMMAND_PUT, COMMAND_PUT_BATCH, COMMAND_RAISE_REVISION, COMMAND_REPLICATED, COMMAND_SEQUENCE,
    COMMAND_SEQUENCE_FIELD, COMMAND_SET_OPTIONS, COMMAND_SET_QUOTA, COMMAND_STAGE_KEYS,
    COMMAND_TOUCH, COMMAND_TOUCH_BATCH, COMMAND_TXN, OP_DELETE, OP_PUT, PURPOSE_DRY_RUN,
    PURPOSE_FOLLOWER_COPY, PURPOSE_ROLLBACK, PURPOSE_SYNC, PURPOSE_UNDELETE, PURPOSE_UNSTATED,
    RESULT_MORE_FIELD, RESULT_NUMBER_FIELD, RESULT_REST_FIELD, Command, Pair, Restore,
    changes_origin, changes_pairs, command_decode, count_version, empties_table, is_known,
    is_of_key_space, next_message, pair_decode,
)
from regatta.base.wire._status cimport status_in_doubt
from regatta.base.wire._table_meta cimport (
    CLUSTER_ID_SIZE, ROLE_FOLLOWED, ROLE_KAFKA, ROLE_ORDINARY, Promotion, has_handed_over, is_awaited,
)
from regatta.base.wire._writer cimport message_begin, message_end, write_varint
from regatta.storage._catalogue cimport (
    INCARNATION_SIZE, META_GROUP, REVISION_FLOOR_MAX, group_revision, has_upstream_revisions,
)
from regatta.storage._catalogue_commands cimport (
    catalogue_run, restore_claim, restore_end, table_empty,
)
from regatta.storage._copy_gaps cimport era_follow_copy
from regatta.storage._deletions cimport (
    DeletionMark, deletions_add, deletions_begin, deletions_end, deletions_look, deletions_mark,
    deletions_take, deletions_undo,
)
from regatta.storage._env cimport cursor_close, cursor_open
from regatta.storage._era_commands cimport era_begin, era_end, history_compact, jump_end
from regatta.storage._eras cimport END_COPIED, END_REPLACED, END_RESTORED, END_ROLLED_BACK, END_UNRECORDED
from regatta.storage._expiry_index cimport expiry_first
from regatta.storage._hidden cimport reveal_for_write, table_close, table_reveal
from regatta.storage._increments cimport (
    EXPIRY_SIZE, NOT_A_NUMBER, NUMBER_SIZE_MAX, number_format, number_load, sum_fits,
)
from regatta.storage._key_space_commands cimport key_space_run
from regatta.storage._last_write cimport entry_last_write, last_write_inherit, last_write_restart
from regatta.storage._leases cimport lease_of, lease_release
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor
from regatta.storage._meta_commands cimport (
    meta_change, revision_raise, role_update, upstream_advance,
)
from regatta.storage._outcomes cimport (
    MARK_KEY_SPACE, MARK_NOTHING, MARK_OTHERWISE, MARK_REFUSED, history_note_compaction, marks_add, marks_set,
    marks_set_part,
)
from regatta.storage._pairs cimport (
    Step, Touched, batch_touch, pair_expire, pair_put, pair_put_at, pairs_delete, pairs_touch, status_from_code,
)
from regatta.storage._positions cimport (
    SourcePosition, position_advance, position_claim, positions_compare, positions_drop,
    positions_replace,
)
from regatta.storage._quotas cimport exceeds_quota, has_quota, staged_exceeds_quota
from regatta.storage._record cimport USER_KEY_MAX, number_write
from regatta.storage._recorder cimport Recorder, recorder_stamp
from regatta.storage._replay cimport (
    COMMAND_UNKNOWN, MARKS_DAMAGED, Part, load_pairs, replay_replicated,
)
from regatta.storage._restoring cimport (
    RESTORE_ID_SIZE, SLOT_MAX, Restoring, in_slot, restoring_drop, restoring_load, restoring_store,
)
from regatta.storage._scan cimport Query, compare_bytes
from regatta.storage._staging cimport (
    staging_check, staging_copy, staging_drop_expired, staging_load, staging_write,
)
from regatta.storage._swaps cimport is_staged_write, line_end
from regatta.storage._table_sizes cimport Table
from regatta.storage._txn cimport transact
from regatta.storage._writer_thread cimport ITEM_UNDONE

from regatta.base import errors
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef enum:
    SEQUENCE_DEPTH_MAX = 4

cdef struct FollowedPart:       # a followed table to which upstream entries are applied
    Part part
    Tables *tables
    Group *group

cdef int DATA_LOSS = Code.DATA_LOSS
cdef int ABORTED = Code.ABORTED
cdef int INTERNAL = Code.INTERNAL
cdef int CONFLICT = rejection(Code.ABORTED, Reason.CONFLICT)
cdef int HANDED_OVER = rejection(Code.UNAVAILABLE, Reason.HANDED_OVER)
cdef int TABLE_GONE = rejection(Code.UNAVAILABLE, Reason.TABLE_GONE)
cdef int TABLE_NOT_FOLLOWED = rejection(Code.FAILED_PRECONDITION, Reason.TABLE_NOT_FOLLOWED)
cdef int NOT_LEADER_CLUSTER = rejection(Code.FAILED_PRECONDITION, Reason.NOT_LEADER_CLUSTER)
cdef int NOT_AN_INTEGER = rejection(Code.FAILED_PRECONDITION, Reason.NOT_AN_INTEGER)
cdef int INTEGER_OVERFLOW = rejection(Code.FAILED_PRECONDITION, Reason.INTEGER_OVERFLOW)
cdef bytes handed_over = errors.HANDED_OVER.encode()
cdef const char *HANDED_OVER_TEXT = handed_over


cdef int command_run(Execution *run, MDB_txn *txn, Group *group, Slice message, uint64_t revision,
                     CommandStatus *status) noexcept nogil:
    cdef Command command
    cdef int code = 0
    if marks_add(&run.marks) < 0:
        return ENOMEM
    if command_decode(message, &command) < 0:
        status.code, status.text = INTERNAL, b"malformed command in the log"
        return 0
    if not is_known(command.type):
        return COMMAND_UNKNOWN
    if run.depth == 0:
        recorder_stamp(&run.tables.recorder, revision, command.written_ms, command.author, command.change_id)
    if group.id == META_GROUP:
        return catalogue_run(run.tables, txn, group, &command, revision, status)
    if command.type == COMMAND_COMPARE:
        run.comparison = command.comparison
    if is_for_other_origin(group, &command):
        status.code, status.text = CONFLICT, b"the table's role has changed: nothing was changed"
        marks_set(&run.marks, MARK_NOTHING)
        return 0
    if command.unless_held and group.meta.upstream.is_held:
        status.code, status.text = CONFLICT, b"the table is held: release it first"
        marks_set(&run.marks, MARK_NOTHING)
        return 0
    if command.type == COMMAND_CLOSE_TABLE:
        return table_close(run.tables, txn, group, &command, status)
    if command.type == COMMAND_CREATE_TABLE and run.depth == 0:
        status.failure_branch = not group.meta.is_hidden
    if is_allowed(run, group, &command, status) and group.meta.is_hidden:
        code = reveal_for_write(run.tables, txn, group, &command, status)
    if code != 0 or status.code != 0:
        marks_set(&run.marks, MARK_NOTHING)
        return code
    if run.depth == 0 and has_quota(&group.meta) and is_limited(group, &command):
        code = run_within_quota(run, txn, group, message, &command, revision, status)
    else:
        code = dispatch(run, txn, group, message, &command, revision, status)
    if run.depth == 0:
        entry_last_write(message, &command, Slice(run.marks.bytes.data, run.marks.stored_size), revision,
                         <uint64_t>-1, &group.last_write)
    return code


cdef inline int dispatch(Execution *run, MDB_txn *txn, Group *group, Slice message, Command *command,
                         uint64_t revision, CommandStatus *status) noexcept nogil:
    if command.type == COMMAND_CANCEL_RESTORE:
        if command.is_replacement or command.restore.purpose:
            return cancel_by_id(run, txn, group, &command.restore)
        return cancel_restore(run, txn, group)
    if is_of_key_space(command.type):
        return key_space_run(run, txn, group, message, command, status)
    if group.meta.key_space.changed and has_puts(command.type) and count_versions(run, command) < 0:
        return ENOMEM
    if command.has_restore:
        return restore(run, txn, group, message, command, revision, status)
    if command.has_source:
        return run_from_source(run, txn, group, message, command, revision, status)
    if command.is_replacement:
        return write_differences(run, txn, group, message, command, revision, status)
    return execute(run, txn, group, message, command, revision, status)


cdef inline bint is_limited(const Group *group, const Command *command) noexcept nogil:
    """Return whether quotas apply: not to renewals, backups, refills and another cluster's writes."""
    if command.has_restore:
        return command.type == COMMAND_FINISH_RESTORE and (
            command.is_replacement or is_rollback(group, command.restore.purpose))
    return has_puts(command.type) or command.type == COMMAND_ETCD_TXN or command.type == COMMAND_GRANT_LEASE


cdef inline bint is_rollback(const Group *group, uint64_t purpose) noexcept nogil:
    return purpose == PURPOSE_ROLLBACK or purpose == PURPOSE_UNSTATED and group.local.has_live_copy != 0


cdef int run_within_quota(Execution *run, MDB_txn *txn, Group *group, Slice message, Command *command,
                          uint64_t revision, CommandStatus *status) noexcept nogil:
    """Run a command, and have it undone if its net effect exceeds a quota."""
    cdef Table before = group.table
    cdef int code = dispatch(run, txn, group, message, command, revision, status)
    if code == 0 and exceeds_quota(&group.meta, &before, &group.table, run.quota_text, status):
        return ITEM_UNDONE
    return code


cdef inline bint has_puts(int type) noexcept nogil:
    return type in (COMMAND_PUT, COMMAND_PUT_BATCH, COMMAND_TXN, COMMAND_SEQUENCE, COMMAND_INCREMENT,
                    COMMAND_INCREMENT_WITH_TTL)


cdef int count_versions(Execution *run, Command *command) noexcept nogil:
    """Make the puts of a command count versions, also when it is replayed. Returns -1 if out of memory."""
    command.counts_versions = True
    count_version(&command.kv, True)
    if run.depth > 0 or command.has_restore:
        return 0
    marks_set(&run.marks, MARK_KEY_SPACE)
    return marks_add(&run.marks)


cdef inline bint is_for_other_origin(const Group *group, const Command *command) noexcept nogil:
    """Return whether a command was proposed for a cluster that the table no longer follows."""
    if (command.meta.role != ROLE_FOLLOWED or group.closed_index
            or command.type not in (COMMAND_SET_OPTIONS, COMMAND_SET_QUOTA, COMMAND_CLOSE_TABLE)):
        return False
    if group.meta.role != ROLE_FOLLOWED:
        return True
    return not is_awaited(&group.meta) and memcmp(
        group.meta.upstream.cluster, command.meta.upstream.cluster, CLUSTER_ID_SIZE) != 0


cdef inline bint is_allowed(const Execution *run, const Group *group, const Command *command,
                            CommandStatus *status) noexcept nogil:
    """Return whether the table's role admits a command, and set *status* if not.

    A table has one source of writes at a time. Proposers check that too, but only here is the check
    ordered with the entries that change the role. The first rule that matches decides:

    1. A closed table admits nothing, since it is being deleted.
    2. Another cluster's entries, and the swap of its copy, need a followed table that is not held,
       and must not be inside a sequence. If the table needs a copy, they must be part of one.
    3. A table that has handed over admits no other write of keys and no other swap: its successor
       continues from the last revision, and would never get them.
    4. Any other command is admitted, unless it is a local write to a followed table.
    """
    cdef bint is_followed = group.meta.role == ROLE_FOLLOWED
    if group.closed_index:
        status.code, status.text = TABLE_GONE, b"the table is being deleted: nothing was written"
        return False
    if command.type == COMMAND_REPLICATED or (
            command.type == COMMAND_FINISH_RESTORE and command.meta.role == ROLE_FOLLOWED):
        if (is_followed and run.depth == 0 and not group.meta.upstream.is_held
                and (command.has_restore or not group.meta.upstream.needs_copy)):
            return True
        status.code, status.text = TABLE_NOT_FOLLOWED, b"the table is held, or does not follow a cluster"
    elif has_handed_over(&group.meta) and (
            command.type == COMMAND_FINISH_RESTORE or changes_pairs(command.type)):
        status.code, status.text = HANDED_OVER, HANDED_OVER_TEXT
        return False
    elif not is_followed or not is_local_write(command):
        return True
    else:
        status.text = b"the table follows a leader cluster: write there; nothing was written"
        status.code = NOT_LEADER_CLUSTER
    return False


cdef inline bint is_local_write(const Command *command) noexcept nogil:
    if command.restore.purpose:
        return command.restore.purpose != PURPOSE_FOLLOWER_COPY and command.type != COMMAND_CANCEL_RESTORE
    return command.is_replacement or not command.has_restore and (
        changes_pairs(command.type) or command.type == COMMAND_RAISE_REVISION)


cdef int run_from_source(Execution *run, MDB_txn *txn, Group *group, Slice message,
                         const Command *command, uint64_t revision,
                         CommandStatus *status) noexcept nogil:
    """Execute a Kafka batch if it starts at the stored position, and advance the position."""
    cdef SourcePosition position
    cdef uint64_t count_before = run.record_count
    cdef int code
    if run.in_source:
        status.code, status.text = INTERNAL, b"nested sources in the log"
        marks_set(&run.marks, MARK_NOTHING)
        return 0
    code = position_claim(txn, run.tables.meta, group.id, &command.source, &position,
                          status)
    if code == 0 and status.code != 0:
        marks_set(&run.marks, MARK_NOTHING)
    if code != 0 or status.code != 0:
        return code
    run.in_source = True
    code = execute(run, txn, group, message, command, revision, status)
    run.in_source = False
    if code != 0:
        return code
    if group.meta.role == ROLE_ORDINARY:
        group.meta.role = ROLE_KAFKA
    return position_advance(txn, run.tables.meta, group.id, &command.source, &position,
                            run.record_count - count_before, revision - 1)


cdef int execute(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                 uint64_t revision, CommandStatus *status) noexcept nogil:
    cdef uint64_t count_before = run.record_count
    cdef DeletionMark before = deletions_mark(&run.deletions)
    cdef int code
    if changes_origin(command.type):
        return change_origin(run, txn, group, command, status)
    if is_atomic(command.type):
        code = execute_one(run, txn, group, command, revision, status)
        if status.code != 0:
            marks_set(&run.marks, MARK_REFUSED)
            run.record_count = count_before
            deletions_undo(&run.deletions, before)
        elif status.failure_branch:
            marks_set(&run.marks, MARK_OTHERWISE)
        return code
    if command.type == COMMAND_PUT_BATCH or command.type == COMMAND_DELETE_BATCH:
        return run_batch(run, txn, group, &run.tables.recorder, message, command, revision, status)
    if command.type == COMMAND_SEQUENCE:
        return run_sequence(run, txn, group, message, revision, status)
    if command.type in (COMMAND_TOUCH, COMMAND_TOUCH_BATCH, COMMAND_ADD_TTL):
        return touch(run, txn, group, message, command)
    if command.type == COMMAND_EXPIRE:
        return expire(run, txn, group, command)
    if command.type == COMMAND_COMPACT_HISTORY:
        return compact(run.tables, txn, group, min(command.compact_revision, group_revision(group)))
    if command.type == COMMAND_REPLICATED:
        upstream_advance(group, command, status)
        if status.code == 0:
            return follow(run, txn, group, message, status)
        code = 0
    else:
        code = meta_change(txn, run.tables.meta, group, command, status)
    if status.code != 0:
        marks_set(&run.marks, MARK_NOTHING)
    elif code == 0 and group.applied_index + group.meta.revision_offset != revision:
        return cancel_restore(run, txn, group)      # its staged keys have outdated revisions
    return code


cdef int change_origin(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                       CommandStatus *status) noexcept nogil:
    """Change where a table's writes come from. The outcome links to the previous such change."""
    cdef Promotion previous = group.meta.promotion
    cdef bint is_linked = command.type == COMMAND_HAND_OVER and previous.revision or has_handed_over(&group.meta)
    cdef int code = meta_change(txn, run.tables.meta, group, command, status)
    if status.code != 0:
        marks_set(&run.marks, MARK_NOTHING)
    if code != 0 or status.code != 0:
        return code
    if is_linked and marks_set_part(&run.marks, Slice(<const uint8_t *>&previous, sizeof(previous))) < 0:
        return ENOMEM
    return cancel_restore(run, txn, group)


cdef int compact(Tables *tables, MDB_txn *txn, Group *group, uint64_t revision) noexcept nogil:
    return (history_note_compaction(txn, tables.meta, group.id, revision)
            or history_compact(tables, txn, Slice(&group.name[0], group.name_size), group, revision))


cdef inline bint is_atomic(int type) noexcept nogil:
    """Return whether a command either succeeds or changes nothing."""
    return (type == COMMAND_PUT or type == COMMAND_DELETE or type == COMMAND_TXN
            or type == COMMAND_INCREMENT or type == COMMAND_INCREMENT_WITH_TTL)


cdef int execute_one(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                     uint64_t revision, CommandStatus *status) noexcept nogil:
    """Execute an atomic command."""
    if command.type == COMMAND_PUT:
        return put(run, txn, group, command, revision, status)
    if command.type == COMMAND_DELETE:
        return delete(run, txn, group, command, status)
    if command.type == COMMAND_INCREMENT or command.type == COMMAND_INCREMENT_WITH_TTL:
        return increment(run, txn, group, command, revision, status)
    return status_from_code(transact(run.env, txn, run.data, &group.table, &run.tables.recorder,
                                     command, revision, run.depth > 0, &run.results,
                                     &run.deletions, status),
                            NULL, status)


cdef int put(Execution *run, MDB_txn *txn, Group *group, const Command *command, uint64_t revision,
             CommandStatus *status) noexcept nogil:
    cdef size_t response, body
    cdef Buffer *result = &run.results
    cdef Recorder *recorder = &run.tables.recorder
    cdef int code
    if not key_is_valid(command.kv.key, status):
        return 0
    run.record_count += 1
    if not command.prev_kvs:
        return pair_put(txn, run.data, &group.table, recorder, &command.kv, revision, NULL, 0, NULL)
    if message_begin(result, 1, &response) < 0 or message_begin(result, OP_PUT, &body) < 0:
        return ENOMEM
    code = pair_put(txn, run.data, &group.table, recorder, &command.kv, revision, result, 1, NULL)
    if code == 0 and (message_end(result, body) < 0 or message_end(result, response) < 0):
        return ENOMEM
    return status_from_code(code, NULL, status)


cdef int delete(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                CommandStatus *status) noexcept nogil:
    cdef size_t response, body
    cdef uint64_t deleted
    cdef Buffer *result = &run.results
    cdef Query query
    cdef Slice rest
    cdef Step step
    cdef bint in_steps = command.pairs_max > 0 and command.range_end.size > 0
    cdef int code
    if not key_is_valid(command.kv.key, status):
        return 0
    run.record_count += 1
    if message_begin(result, 1, &response) < 0 or message_begin(result, OP_DELETE, &body) < 0:
        return ENOMEM
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = command.kv.key, command.range_end
    step.left, step.rest_size = command.pairs_max, 0
    code = deletions_look(&run.deletions, txn, run.data, group.table.id, &query)
    if code != 0:
        return code
    if empties_table(command):
        deleted = group.table.key_count
        code = table_empty(run.tables, txn, group)
    else:
        code = pairs_delete(txn, run.data, &group.table, &run.tables.recorder, &query,
                            result if command.prev_kvs else NULL, 2, NULL,
                            &step if in_steps else NULL, &deleted)
    if code == 0 and deletions_add(&run.deletions, &query, deleted) < 0:
        return ENOMEM
    if code == 0 and is_whole_table(&query):
        code = topics_rewind(run, txn, group)
        if command.kv.value.size == INCARNATION_SIZE:
            memcpy(group.incarnation, command.kv.value.data, INCARNATION_SIZE)
    if code == 0 and (command.count or command.prev_kvs):
        write_varint(result, 1, deleted)
    if code == 0 and (message_end(result, body) < 0 or message_end(result, response) < 0):
        return ENOMEM
    if code == 0 and in_steps and step.rest_size > 0:
        rest.data, rest.size = step.rest, step.rest_size
        if write_varint(result, RESULT_MORE_FIELD, 1) < 0 or marks_set_part(&run.marks, rest) < 0:
            return ENOMEM
    return status_from_code(code, NULL, status)


cdef int increment(Execution *run, MDB_txn *txn, Group *group, const Command *command,
                   uint64_t revision, CommandStatus *status) noexcept nogil:
    """Add to the integer stored at a key. A missing key counts as 0."""
    cdef uint8_t[EXPIRY_SIZE + NUMBER_SIZE_MAX] scratch
    cdef bint has_ttl = command.type == COMMAND_INCREMENT_WITH_TTL
    cdef int64_t number = 0
    cdef uint64_t deadline_ms = 0
    cdef Pair pair = command.kv
    cdef Slice outcome
    cdef int code
    if not key_is_valid(pair.key, status):
        return 0
    code = number_load(txn, run.data, group.table.id, pair.key, command.time_ms if has_ttl else 0,
                       &number, &deadline_ms)
    if code == NOT_A_NUMBER or code == 0 and not sum_fits(number, command.by):
        status.code = NOT_AN_INTEGER if code == NOT_A_NUMBER else INTEGER_OVERFLOW
        status.text = (b"the value is not a 64-bit integer; nothing was changed"
                       if code == NOT_A_NUMBER else
                       b"the sum does not fit into 64 bits; nothing was changed")
        return 0
    if code != 0:
        return status_from_code(code, NULL, status)
    number += command.by
    outcome = pair.value = number_format(number, scratch + EXPIRY_SIZE)
    pair.keeps_expiry = not has_ttl
    if has_ttl:
        pair.deadline_ms = deadline_ms or command.kv.deadline_ms
        outcome = Slice(pair.value.data - EXPIRY_SIZE, EXPIRY_SIZE + pair.value.size)
        number_write(<uint8_t *>outcome.data, pair.deadline_ms)
    run.record_count += 1
    code = pair_put(txn, run.data, &group.table, &run.tables.recorder, &pair, revision, NULL, 0, NULL)
    if code == 0 and (write_varint(&run.results, RESULT_NUMBER_FIELD, <uint64_t>number) < 0
                      or marks_set_part(&run.marks, outcome) < 0):
        return ENOMEM
    return code


cdef int touch(Execution *run, MDB_txn *txn, Group *group, Slice message,
               const Command *command) noexcept nogil:
    """Extend or set the expiry times of keys; for a range, up to the limit of one step."""
    cdef bint adds_ttl = command.type == COMMAND_ADD_TTL
    cdef Recorder *recorder = NULL if command.has_restore else &run.tables.recorder
    cdef Touched touched
    cdef Query query
    cdef Slice rest
    cdef size_t field
    cdef Step step
    cdef int code
    step.left, step.rest_size = command.pairs_max or <size_t>-1, 0
    if command.type == COMMAND_TOUCH_BATCH:
        code = batch_touch(txn, run.data, &group.table, message, &touched)
    elif not 1 <= command.kv.key.size <= USER_KEY_MAX:
        return 0                # rejected before it was proposed
    else:
        memset(&query, 0, sizeof(query))
        query.key, query.range_end = command.kv.key, command.range_end
        code = pairs_touch(txn, run.data, &group.table, recorder, &query, &command.kv,
                           adds_ttl, &step, &touched)
    if code == 0 and write_varint(&run.results, RESULT_NUMBER_FIELD, touched.count) < 0:
        return ENOMEM
    if code == 0 and touched.count == 0 and command.kv.create_revision:
        marks_set(&run.marks, MARK_NOTHING)     # backups do not include the revision
    elif code == 0 and adds_ttl and touched.added == 0 and step.rest_size == 0:
        marks_set(&run.marks, MARK_OTHERWISE)   # older follower clusters can apply it as a TOUCH
    if code == 0 and step.rest_size > 0:
        rest.data, rest.size = step.rest, step.rest_size
        if (write_varint(&run.results, RESULT_MORE_FIELD, 1) < 0
                or message_begin(&run.results, RESULT_REST_FIELD, &field) < 0
                or buffer_append(&run.results, rest.data, rest.size) < 0
                or message_end(&run.results, field) < 0
                or marks_set_part(&run.marks, rest) < 0):
            return ENOMEM
    return code


cdef int topics_rewind(Execution *run, MDB_txn *txn, Group *group) noexcept nogil:
    """Drop the Kafka positions of an emptied table, so that its topics are imported again."""
    cdef int code
    if group.meta.promotion.revision and not group.meta.promotion.floor:
        return 0                # promoted in format 6, whose replicas keep the positions
    code = positions_drop(txn, run.tables.meta, group.id)
    return role_update(txn, run.tables.meta, group) if code == 0 else code


cdef int expire(Execution *run, MDB_txn *txn, Group *group, const Command *command) noexcept nogil:
    """Delete the keys that expire before the command's time, or at that time up to its key."""
    cdef uint8_t[USER_KEY_MAX] scratch
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t deadline_ms, count = 0
    cdef bint expired
    cdef Slice key
    cdef int code = cursor_open(txn, run.data, &cursor)
    if code != 0:
        return code
    deletions_begin(&run.deletions)
    run.tables.recorder.expires = True
    code = expiry_first(cursor, group.table.id, &deadline_ms, &key)
    while code == 0 and (deadline_ms < command.time_ms or deadline_ms == command.time_ms and (
            compare_bytes(key.data, key.size, command.kv.key.data, command.kv.key.size) <= 0)):
        memcpy(scratch, key.data, key.size)
        key.data = scratch
        code = pair_expire(cursor, &group.table, &run.tables.recorder, deadline_ms, key, &expired)
        if code == 0 and expired and lease_of(key):
            code = lease_release(cursor, &group.table, &run.tables.recorder, lease_of(key), &run.deletions, &count)
        if code == 0 and expired:
            count += 1
            code = ENOMEM if deletions_take(&run.deletions, key) < 0 else 0
        if code == 0:
            code = expiry_first(cursor, group.table.id, &deadline_ms, &key)
    cursor_close(cursor)
    run.tables.recorder.expires = False
    if code != 0 and code != MDB_NOTFOUND:
        return code
    if (deletions_end(&run.deletions, count) < 0
            or write_varint(&run.results, RESULT_NUMBER_FIELD, count) < 0):
        return ENOMEM
    return 0


cdef int follow(Execution *run, MDB_txn *txn, Group *group, Slice message,
                CommandStatus *status) noexcept nogil:
    """Apply upstream entries to a followed table."""
    cdef FollowedPart followed
    memset(&followed, 0, sizeof(followed))
    followed.tables, followed.group = run.tables, group
    followed.part.recorder, followed.part.change_table = &run.tables.recorder, change_followed
    followed.part.high = Slice(<const uint8_t *>b"\0", 1)
    return replicate(run, txn, group, &followed.part, message, status)


cdef int change_followed(Part *part, MDB_txn *txn, const Command *command) noexcept nogil:
    cdef FollowedPart *followed = <FollowedPart *>part
    cdef Group *group = followed.group
    cdef int code
    group.table = part.table
    if command.compact_revision:
        return compact(followed.tables, txn, group, min(command.compact_revision, part.recorder.revision))
    code = table_empty(followed.tables, txn, group)
    part.table = group.table
    return code


cdef int replicate(Execution *run, MDB_txn *txn, Group *group, Part *part, Slice message,
                   CommandStatus *status) noexcept nogil:
    """Apply upstream entries to the keys below part.high, then add the copied keys that follow."""
    cdef Slice last
    cdef int code = 0
    part.table, part.low = group.table, Slice(<const uint8_t *>b"\0", 1)
    if part.high.size:
        code = replay_replicated(txn, run.data, part, message)
    if code == 0:
        code = load_pairs(txn, run.data, &part.table, message, COMMAND_BATCH_FIELD, &last)
    group.table = part.table
    if code == MARKS_DAMAGED:
        status.code, status.text = INTERNAL, b"malformed data from the leader cluster"
        return ITEM_UNDONE
    return code


cdef int run_batch(Execution *run, MDB_txn *txn, Group *group, Recorder *recorder, Slice rest,
                   const Command *command, uint64_t revision, CommandStatus *status) noexcept nogil:
    cdef Slice message
    cdef Pair pair
    cdef Query query
    cdef uint64_t deleted
    cdef MDB_cursor *cursor = NULL
    cdef int code = cursor_open(txn, run.data, &cursor)
    if code != 0:
        return code
    memset(&query, 0, sizeof(query))
    while code == 0 and next_message(&rest, COMMAND_BATCH_FIELD, &message) > 0:
        if pair_decode(message, &pair) < 0:
            status.code, status.text = INTERNAL, b"malformed pair in the log"
            continue
        if not key_is_valid(pair.key, status):
            continue
        run.record_count += 1
        if command.type == COMMAND_PUT_BATCH:
            count_version(&pair, command.counts_versions)
            code = pair_put_at(cursor, &group.table, recorder, &pair, revision, NULL, 0, NULL)
        else:
            query.key = pair.key
            code = pairs_delete(txn, run.data, &group.table, recorder, &query,
                                NULL, 0, NULL, NULL, &deleted)
            if code == 0 and deletions_add(&run.deletions, &query, deleted) < 0:
                code = ENOMEM
    cursor_close(cursor)
    return code


cdef int run_sequence(Execution *run, MDB_txn *txn, Group *group, Slice rest, uint64_t revision,
                      CommandStatus *status) noexcept nogil:
    """Run commands that succeed or fail independently; *status* is that of the last failure."""
    cdef Slice message
    cdef CommandStatus one
    cdef int code = 0
    if run.depth == SEQUENCE_DEPTH_MAX:
        status.code, status.text = INTERNAL, b"sequences in the log are nested too deeply"
        marks_set(&run.marks, MARK_REFUSED)
        return 0
    run.depth += 1
    while code == 0 and next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        memset(&one, 0, sizeof(one))
        code = command_run(run, txn, group, message, revision, &one)
        run.has_met_damage |= one.code == DATA_LOSS
        if one.code != 0:
            status[0] = one
            status.code = status_in_doubt(one.code)
    run.depth -= 1
    return code


cdef int cancel_restore(Execution *run, MDB_txn *txn, const Group *group) noexcept nogil:
    run.tables.has_garbage = True
    return restoring_drop(txn, run.tables.meta, group.id)


cdef int cancel_by_id(Execution *run, MDB_txn *txn, const Group *group, const Restore *part) noexcept nogil:
    """Cancel a restore unless another one has taken its place."""
    cdef uint64_t place = in_slot(group.id, part.slot)
    cdef Restoring found
    cdef int code = restoring_load(txn, run.tables.meta, place, &found)
    if code == 0 and part.id.size == RESTORE_ID_SIZE and memcmp(found.id, part.id.data, RESTORE_ID_SIZE) == 0:
        run.tables.has_garbage = True
        return restoring_drop(txn, run.tables.meta, place)
    return 0 if code == MDB_NOTFOUND else code


cdef int write_differences(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                           uint64_t revision, CommandStatus *status) noexcept nogil:
    """End a replacement with the writes that its proposer has computed as of the previous entry."""
    if revision != command.previous_revision + 1:
        status.code, status.text = CONFLICT, b"another entry was applied first"
        marks_set(&run.marks, MARK_NOTHING)
        return 0
    return (cancel_restore(run, txn, group) or table_reveal(run.tables, txn, group)
            or execute(run, txn, group, message, command, revision, status))


cdef int restore(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                 uint64_t revision, CommandStatus *status) noexcept nogil:
    """Execute a command on the staged table, which will replace the existing one.

    Every operation that stages a table is a restore here. Each of its commands names the restore's
    id and the position that it follows, and is rejected unless that is the stored position. So a
    late or repeated part cannot be applied out of turn. A part with a new id and position 0 begins
    a restore, and discards the previous one if it has precedence (`restore_claim`).

    A part changes only the staged table. It advances the position even if some of its keys fail,
    which is why its error has an unknown outcome.

    FINISH_RESTORE swaps the tables. If the restore has a purpose, a conflict rejects the swap and
    keeps the staged table, so that the proposer can catch up and try again. That happens if:

    - keys remain to be copied, or to get new revisions (`storage._staging`);
    - the restore counts as a write, and other entries have passed the revision of its changed keys;
    - a client's replacement names the revision that it was compared with, and an entry has followed.

    The purpose in the restore's first command holds for all of them. Without one, they have the effect
    that they had before format 16.
    """
    cdef const Restore *part = &command.restore
    cdef bint is_behind = False
    cdef Restoring found
    cdef int code
    if part.purpose > PURPOSE_DRY_RUN:
        return COMMAND_UNKNOWN
    if not is_valid_part(command):
        status.code, status.text = INTERNAL, b"malformed command in the log"
        return 0
    code = restore_claim(run.tables, txn, group, part, &found, status)
    if code != 0 or status.code != 0:
        return code
    found.revision_floor = max(found.revision_floor, min(command.revision_floor, REVISION_FLOOR_MAX))
    if command.type == COMMAND_FINISH_RESTORE:
        if found.purpose:
            code = staging_check(txn, run.tables.meta, group, &found, &is_behind)
            is_behind |= is_staged_write(found.purpose) and 0 < found.revision_floor < revision
            if is_behind or command.is_replacement and command.previous_revision not in (0, revision - 1):
                status.code, status.text = CONFLICT, b"another entry was applied first"
                return code
        return code or finish_restore(run, txn, group, message, command, &found, status)
    code = stage(run, txn, group, message, command, &found, max(revision, found.revision_floor), status)
    if code != 0:
        return code
    status.code = status_in_doubt(status.code)      # even a part that has failed advances the position
    found.position = part.next
    return restoring_store(txn, run.tables.meta, in_slot(group.id, part.slot), &found)


cdef inline bint is_valid_part(const Command *command) noexcept nogil:
    cdef const Restore *part = &command.restore
    cdef bint is_last = command.type == COMMAND_FINISH_RESTORE
    if part.id.size != RESTORE_ID_SIZE or part.incarnation.size != (INCARNATION_SIZE if is_last else 0):
        return False
    if part.purpose == PURPOSE_DRY_RUN:
        return 1 <= part.slot <= SLOT_MAX and command.type == COMMAND_TXN
    return part.slot == 0


cdef int stage(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
               Restoring *found, uint64_t revision, CommandStatus *status) noexcept nogil:
    cdef bint is_copy = found.purpose == PURPOSE_SYNC or is_rollback(group, found.purpose)
    cdef DeletionMark before = deletions_mark(&run.deletions)
    cdef Table table = group.table
    cdef int code
    if command.type == COMMAND_STAGE_KEYS:
        return stage_keys(run, txn, group, command, found, revision, status)
    if command.type == COMMAND_PUT_BATCH and found.purpose == PURPOSE_UNDELETE:
        return staging_load(txn, run.data, group, found, message, revision)
    if command.type == COMMAND_TXN and command.is_replacement:
        code = staging_write(txn, run.data, group, found, command, revision)
    else:
        group.table = found.table
        code = change(run, txn, group, message, command, revision, status)
        deletions_undo(&run.deletions, before)
        found.table, group.table = group.table, table
    if code == 0 and is_copy and command.type == COMMAND_PUT_BATCH:
        code = staging_drop_expired(txn, run.data, group, found, message)
    if code == 0 and command.is_replacement and staged_exceeds_quota(
            &group.meta, &table, &found.table, is_copy, run.quota_text, status):
        return ITEM_UNDONE
    return code


cdef int stage_keys(Execution *run, MDB_txn *txn, Group *group, const Command *command, Restoring *found,
                    uint64_t revision, CommandStatus *status) noexcept nogil:
    cdef bint more = False
    if not key_is_valid(command.kv.key, status):
        return 0
    cdef int code = staging_copy(txn, run.data, run.tables.meta, group, found, command, revision, &more)
    return ENOMEM if code == 0 and write_varint(&run.results, RESULT_MORE_FIELD, more) < 0 else code


cdef int finish_restore(Execution *run, MDB_txn *txn, Group *group, Slice message,
                        const Command *command, const Restoring *restored,
                        CommandStatus *status) noexcept nogil:
    """Replace the table and its Kafka and upstream positions, unless a position would regress."""
    cdef Table old = group.table
    cdef uint64_t last = group_revision(group), end
    cdef int cause = end_cause(group, command)
    cdef int code = positions_compare(txn, run.tables.meta, group.id, message, command.compares_all_positions,
                                      status)
    cdef bint is_rewind = group.meta.upstream.needs_copy and group.meta.upstream.has_diverged
    if 0 < command.meta.upstream.revision < group.meta.upstream.revision and not is_rewind:
        status.code, status.text = ABORTED, b"the table's upstream revision is newer than the copy"
    if code == 0 and status.code == 0:
        code = line_end(txn, run.tables.meta, group, message, command, restored.revision_floor)
    if code != 0 or status.code != 0:
        return code
    group.meta.role, group.meta.upstream = command.meta.role, command.meta.upstream
    group.meta.promotion = Promotion(0, 0, 0)
    if command.meta.upstream.revision:      # a copy may have other writes under the same revisions
        last_write_inherit(group, 0)
    if restored.purpose == PURPOSE_UNDELETE:
        group.meta.options, group.meta.quota_keys = command.meta.options, command.meta.quota_keys
        group.meta.has_logical_quota |= has_quota(&group.meta) != 0
    code = (table_reveal(run.tables, txn, group)
            or restore_end(run.tables, txn, group, restored, command.restore.incarnation))
    if code == 0:
        code = revision_raise(txn, run.tables.meta, group, restored.revision_floor)
    if code == 0:
        code = positions_replace(txn, run.tables.meta, group.id, message)
    if code == 0:
        code = role_update(txn, run.tables.meta, group)
    end = group_revision(group)
    run.swap_revision = group.applied_index + group.meta.revision_offset
    last_write_restart(group, command.restore.last_write_ms if command.meta.upstream.revision else command.written_ms)
    if code == 0 and cause in (END_COPIED, END_UNRECORDED):
        return era_follow_copy(run.tables, txn, group, &old, cause, last, message)
    if code == 0:
        code = era_end(run.tables, txn, group, &old, cause, end - 1, end, jump_end(group, last))
    return code or era_begin(run.tables, txn, group, end, run.tables.recorder.time_ms)


cdef int end_cause(const Group *group, const Command *finish) noexcept nogil:
    """Return why the command *finish* ends a table's era."""
    if finish.is_replacement:
        return END_REPLACED
    if finish.meta.role != ROLE_FOLLOWED:
        if finish.restore.purpose == PURPOSE_UNDELETE or is_rollback(group, finish.restore.purpose):
            return END_ROLLED_BACK
        return END_RESTORED
    if group.meta.upstream.has_diverged or not has_upstream_revisions(group):
        return END_UNRECORDED
    return END_COPIED


cdef int change(Execution *run, MDB_txn *txn, Group *group, Slice message, const Command *command,
                uint64_t revision, CommandStatus *status) noexcept nogil:
    """Apply backup records (puts, deletes, renewals), a rollback's writes, or a chunk of a full copy."""
    cdef uint64_t deleted
    cdef Query query
    cdef Part part
    if command.type == COMMAND_REPLICATED:
        memset(&part, 0, sizeof(part))
        part.high = command.range_end
        return replicate(run, txn, group, &part, message, status)
    if command.type == COMMAND_PUT_BATCH or command.type == COMMAND_DELETE_BATCH:
        return run_batch(run, txn, group, NULL, message, command, revision, status)
    if command.type in (COMMAND_TOUCH, COMMAND_TOUCH_BATCH, COMMAND_ADD_TTL):
        return touch(run, txn, group, message, command)
    if command.type != COMMAND_DELETE or not key_is_valid(command.kv.key, status):
        return 0
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = command.kv.key, command.range_end
    return pairs_delete(txn, run.data, &group.table, NULL, &query, NULL, 0, NULL, NULL, &deleted)


cdef bint key_is_valid(Slice key, CommandStatus *status) noexcept nogil:
    """Validate the key size again, since the log entry may come from another node."""
    if 1 <= key.size <= USER_KEY_MAX:
        return True
    status.code, status.text = INTERNAL, b"malformed key in the log"
    return False


cdef bint is_whole_table(const Query *query) noexcept nogil:
    return (query.key.size == 1 and query.key.data[0] == 0
            and query.range_end.size == 1 and query.range_end.data[0] == 0)
