from libc.stdint cimport uint64_t
from libc.string cimport memcpy, memset

from regatta.base.wire._command cimport (
    COMMAND_DUMMY, COMMAND_END_FOLLOWING, COMMAND_HAND_OVER, COMMAND_HOLD, COMMAND_NOTE_PROMOTION, COMMAND_PROMOTE,
    COMMAND_RAISE_REVISION, COMMAND_RELEASE, COMMAND_REQUIRE_COPY, COMMAND_SET_OPTIONS,
    COMMAND_SET_QUOTA, COMMAND_SET_UPSTREAM, COMMAND_TAKE_OVER,
)
from regatta.base.wire._table_meta cimport (
    CLUSTER_ID_SIZE, ROLE_FOLLOWED, ROLE_KAFKA, ROLE_ORDINARY, Promotion, Upstream, is_awaited,
)
from regatta.storage._catalogue cimport REVISION_FLOOR_MAX
from regatta.storage._last_write cimport last_write_inherit, last_write_restart
from regatta.storage._outcomes cimport known_effects_restart
from regatta.storage._positions cimport has_positions, positions_drop

from regatta.base.errors import Code

cdef int ABORTED = Code.ABORTED


cdef int meta_change(MDB_txn *txn, MDB_dbi meta, Group *group, const Command *command,
                     CommandStatus *status) noexcept nogil:
    if (command.type in (COMMAND_SET_UPSTREAM, COMMAND_HAND_OVER)
            and 0 < command.revision_floor <= group.meta.promotion.floor):
        status.code, status.text = ABORTED, b"the table's role has changed"
    elif command.type == COMMAND_SET_UPSTREAM:
        upstream_advance(group, command, status)
    elif command.type == COMMAND_HOLD or command.type == COMMAND_RELEASE:
        _hold(&group.meta.upstream, command.type == COMMAND_HOLD, status)
    elif command.type in (COMMAND_PROMOTE, COMMAND_TAKE_OVER, COMMAND_END_FOLLOWING):
        return _promote(txn, meta, group, command, status)
    elif command.type == COMMAND_HAND_OVER:
        _hand_over(group, command, status)
    elif command.type == COMMAND_REQUIRE_COPY:
        _require_copy(&group.meta.upstream, command, status)
    elif command.type == COMMAND_NOTE_PROMOTION:
        if _is_at(group.meta.promotion.revision, command, status):
            group.meta.promotion = command.meta.promotion
    elif command.type == COMMAND_RAISE_REVISION:
        return _raise_as_write(txn, meta, group, command)
    elif command.type == COMMAND_SET_OPTIONS:
        if _may_set(group, command, group.meta.options.history_retention_ms != 0):
            group.meta.options.history_retention_ms = command.meta.options.history_retention_ms
    elif command.type == COMMAND_SET_QUOTA:
        if _may_set(group, command, group.meta.options.quota_bytes != 0 or group.meta.quota_keys != 0):
            group.meta.options.quota_bytes = command.meta.options.quota_bytes
            group.meta.quota_keys = command.meta.quota_keys
    if command.type in (COMMAND_SET_QUOTA, COMMAND_DUMMY) and command.meta.has_logical_quota:
        group.meta.has_logical_quota = True
    return 0


cdef bint _may_set(const Group *group, const Command *command, bint is_set) noexcept nogil:
    return not command.is_default or group.table.key_count == 0 and (group.meta.is_hidden or not is_set)


cdef bint _is_at(uint64_t revision, const Command *command, CommandStatus *status) noexcept nogil:
    if revision != command.previous_revision:
        status.code, status.text = ABORTED, b"the table is at a different upstream revision"
    return status.code == 0


cdef void upstream_advance(Group *group, const Command *command, CommandStatus *status) noexcept nogil:
    cdef bint is_held = group.meta.upstream.is_held
    if is_awaited(&group.meta) or command.meta.upstream.revision == 0:
        status.code, status.text = ABORTED, b"the table's initial copy is not complete"
    elif _is_at(group.meta.upstream.revision, command, status):
        group.meta.role, group.meta.upstream = ROLE_FOLLOWED, command.meta.upstream
        group.meta.upstream.is_held = is_held


cdef void _hold(Upstream *upstream, bint holds, CommandStatus *status) noexcept nogil:
    if upstream.revision == 0:
        status.code, status.text = ABORTED, b"the table has no complete copy of an upstream table"
    elif upstream.is_held == holds:
        status.code = ABORTED
        status.text = b"the table is already held" if holds else b"the table is not held"
    else:
        upstream.is_held = holds


cdef void _require_copy(Upstream *upstream, const Command *command, CommandStatus *status) noexcept nogil:
    if upstream.revision == 0 or upstream.has_diverged != command.meta.upstream.has_diverged:
        status.code, status.text = ABORTED, b"the table's replication state has changed"
    elif _is_at(upstream.revision, command, status):
        upstream.is_held, upstream.needs_copy = False, True
        if command.sets_origin:
            memcpy(upstream.cluster, command.meta.upstream.cluster, CLUSTER_ID_SIZE)


cdef void _hand_over(Group *group, const Command *command, CommandStatus *status) noexcept nogil:
    cdef uint64_t last = group.applied_index - 1, revision = last + group.meta.revision_offset
    if command.meta.upstream.was_own:
        if not group.meta.upstream.was_own:
            status.code, status.text = ABORTED, b"the table's role has changed"
            return
        group.meta.upstream.was_own = False
    elif group.meta.role == ROLE_FOLLOWED:
        status.code, status.text = ABORTED, b"the table already follows a leader cluster"
        return
    group.meta.role, group.meta.upstream.revision = ROLE_FOLLOWED, revision
    memcpy(group.meta.upstream.cluster, command.meta.upstream.cluster, CLUSTER_ID_SIZE)
    group.meta.promotion = Promotion(revision, last, revision)


cdef int _promote(MDB_txn *txn, MDB_dbi meta, Group *group, const Command *command,
                  CommandStatus *status) noexcept nogil:
    cdef uint64_t last = group.applied_index - 1
    if group.meta.upstream.revision == 0:
        status.code, status.text = ABORTED, b"the table has no complete copy of an upstream table"
    if status.code != 0 or not _is_at(group.meta.upstream.revision, command, status):
        return 0
    # The log of a table that has stepped down already uses its own revisions.
    if command.type != COMMAND_END_FOLLOWING and not group.meta.upstream.was_own:
        _raise_offset(group, last, command.revision_floor if command.type == COMMAND_PROMOTE
                      else group.meta.upstream.revision)
        group.meta.promotion = Promotion(group.meta.upstream.revision, last,
                                         last + group.meta.revision_offset)
        last_write_inherit(group, group.last_write.written_ms)
    group.meta.role = ROLE_ORDINARY
    cdef int code = positions_drop(txn, meta, group.id) if command.drops_positions else 0
    return code or role_update(txn, meta, group)


cdef int revision_raise(MDB_txn *txn, MDB_dbi meta, Group *group, uint64_t floor) noexcept nogil:
    if not _raise_offset(group, group.applied_index, floor):
        return 0
    # Earlier entries have a different offset: readers must not derive revisions from them.
    return known_effects_restart(txn, meta, group.id, group.applied_index, False)


cdef int _raise_as_write(MDB_txn *txn, MDB_dbi meta, Group *group, const Command *command) noexcept nogil:
    cdef uint64_t offset = group.meta.revision_offset
    cdef int code = revision_raise(txn, meta, group, command.revision_floor)
    if group.meta.revision_offset != offset:
        last_write_restart(group, command.written_ms)
    return code


cdef bint _raise_offset(Group *group, uint64_t index, uint64_t floor) noexcept nogil:
    """Map *index* to a revision of at least *floor*. Returns whether the mapping has changed."""
    floor = min(floor, REVISION_FLOOR_MAX)
    if index + group.meta.revision_offset >= floor:
        return False
    group.meta.revision_offset = floor - index
    return True


cdef int role_update(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    cdef bint has_topic = False
    cdef int code = 0
    if group.meta.role != ROLE_FOLLOWED:
        code = has_positions(txn, meta, group.id, &has_topic)
        group.meta.role = ROLE_KAFKA if has_topic else ROLE_ORDINARY
        memset(&group.meta.upstream, 0, sizeof(Upstream))
    return code
