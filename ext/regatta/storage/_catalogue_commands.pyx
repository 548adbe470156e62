from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint32_t, uint8_t
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._command cimport (
    COMMAND_COMPACT_HISTORY, COMMAND_CREATE_TABLE, COMMAND_DELETE, COMMAND_PUT,
    COMMAND_RAISE_REVISION, COMMAND_SET_ROLE, Pair,
)
from regatta.base.wire._format6 cimport creation_upgrade, incarnation_upgrade
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport ROLE_FOLLOWED
from regatta.storage._catalogue cimport (
    INCARNATION_SIZE, META_GROUP, NAME_SIZE_MAX, REVISION_FLOOR_MAX, counters_load, garbage_add,
    group_revision, has_upstream_revisions, incarnation_derive, members_key, name_first, role_key,
    name_lookup, name_next, name_remove, name_store, table_add, table_remove,
)
from regatta.storage._env cimport cursor_close, cursor_open, get, put
from regatta.storage._era_commands cimport era_begin, era_end, history_compact, jump_end
from regatta.storage._eras cimport END_DELETED, END_EMPTIED, END_UNRECORDED, ended_next_name
from regatta.storage._groups cimport CachedGroup, group_add, group_changed, group_delete, group_find
from regatta.storage._lanes cimport item_data
from regatta.storage._last_backup cimport LAST_BACKUP_KEY, LAST_BACKUP_RECORD, last_backup_key
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_val
from regatta.storage._positions cimport positions_drop
from regatta.storage._record cimport number_read, number_write
from regatta.storage._recorder cimport wall_ms
from regatta.storage._replay cimport COMMAND_UNKNOWN
from regatta.storage._restoring cimport (
    RESTORE_ID_SIZE, in_slot, restoring_drop, restoring_drop_all, restoring_load, restoring_remove,
)
from regatta.storage._snapshot_transfer cimport (
    TRANSFER_INSTALLED, MEMBERS_RECORD, ROLE_RECORD, TABLE_IS_AWAITED, TABLE_IS_HIDDEN,
    CatalogueHead, Transfer, TableHead, catalogue_has, transfer_store, table_next_in,
)
from regatta.storage._staging cimport staging_begin, staging_end
from regatta.storage._table_sizes cimport empty_table
from regatta.storage._undo_points cimport UNDO_POINTS_KEY, UNDO_POINTS_RECORD, undo_points_key

from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef enum:
    MEMBERS_KEY = 1             # first byte of the key, if the command changes the members
    CLUSTER_ID_KEY = 2          # first byte of the key, if the command sets the cluster id

cdef int ABORTED = Code.ABORTED
cdef int INTERNAL = Code.INTERNAL
cdef int CONFLICT = rejection(Code.ABORTED, Reason.CONFLICT)
cdef int IN_PROGRESS = rejection(Code.FAILED_PRECONDITION, Reason.OPERATION_IN_PROGRESS)
cdef int ROLE_CHANGED = rejection(Code.ABORTED, Reason.ROLE_CHANGED)
cdef uint8_t[2] NOBODY = [0x28, 0x01]   # an encoded ConfState with nothing but auto_leave
OUTCOMES_OF = <uint64_t>1 << 63


cdef int catalogue_run(Tables *tables, MDB_txn *txn, Group *catalogue, Command *command,
                       uint64_t revision, CommandStatus *status) noexcept nogil:
    cdef int first = command.kv.key.data[0] if command.kv.key.size else 0
    cdef MDB_val key
    if command.type == COMMAND_SET_ROLE:
        return set_role(tables, txn, command, revision, status)
    if first == MEMBERS_KEY:
        members_key(&key)
        return record_replace(tables, txn, &key, command.kv.value, revision, status)
    if first == LAST_BACKUP_KEY:
        last_backup_key(&key)
        return record_replace(tables, txn, &key, command.kv.value, revision, status)
    if first == UNDO_POINTS_KEY:
        undo_points_key(&key)
        return record_replace(tables, txn, &key, command.kv.value, revision, status)
    if first == CLUSTER_ID_KEY:     # the value is the old id and the new one
        if (command.kv.value.size == 2 * INCARNATION_SIZE
                and memcmp(catalogue.incarnation, command.kv.value.data, INCARNATION_SIZE) == 0):
            memcpy(catalogue.incarnation, command.kv.value.data + INCARNATION_SIZE, INCARNATION_SIZE)
        else:
            status.code, status.text = CONFLICT, b"the cluster id was changed concurrently"
        return 0
    if command.type == COMMAND_DELETE:
        return table_delete(tables, txn, command, status)
    if command.type == COMMAND_RAISE_REVISION:
        return raise_new_tables(tables, txn, command.revision_floor)
    if command.type == COMMAND_COMPACT_HISTORY:
        if not 1 <= command.kv.key.size <= NAME_SIZE_MAX:
            return 0
        return history_compact(tables, txn, command.kv.key, NULL, command.compact_revision)
    if command.type == COMMAND_PUT:
        creation_upgrade(command)
    if command.type != COMMAND_CREATE_TABLE:
        return COMMAND_UNKNOWN
    return table_create(tables, txn, catalogue, command, status)


cdef int set_role(Tables *tables, MDB_txn *txn, const Command *command, uint64_t index,
                  CommandStatus *status) noexcept nogil:
    cdef MDB_val key
    cdef int code = counters_need(tables, txn)
    if code != 0:
        return code
    if 0 < command.previous_revision < tables.counters.next_group:
        status.code, status.text = ABORTED, b"a table has been created: nothing was changed"
        return 0
    role_key(&key)
    return record_replace(tables, txn, &key, command.kv.value, index, status)


cdef int raise_new_tables(Tables *tables, MDB_txn *txn, uint64_t floor) noexcept nogil:
    """Make the revisions of all future tables start above *floor*."""
    cdef int code = counters_need(tables, txn)
    if code == 0:
        tables.counters.deleted_index = max(tables.counters.deleted_index,
                                            min(floor, REVISION_FLOOR_MAX))
        tables.counters_dirty = True
    return code


cdef int record_index(Tables *tables, MDB_txn *txn, MDB_val *key, uint64_t *index) noexcept nogil:
    """Set *index* to that of the entry that wrote a record, or to 0 if there is no record."""
    cdef MDB_val value
    cdef int code = get(txn, tables.meta, key, &value)
    index[0] = number_read(<const uint8_t *>value.mv_data) if code == 0 and value.mv_size >= 8 else 0
    return 0 if code == MDB_NOTFOUND else code


cdef int record_replace(Tables *tables, MDB_txn *txn, MDB_val *key, Slice wanted, uint64_t index,
                        CommandStatus *status) noexcept nogil:
    """Replace a record, unless it has changed since the proposer read it.

    *wanted* is the old record's index, then the new record.
    """
    cdef uint8_t[8] number
    cdef Buffer record
    cdef uint64_t before = 0
    cdef int code = record_index(tables, txn, key, &before)
    if code != 0:
        return code
    if wanted.size < sizeof(number):
        status.code, status.text = INTERNAL, b"malformed members in the log"
        return 0
    if number_read(wanted.data) != before:
        status.code, status.text = CONFLICT, b"concurrent change of the members: nothing was changed"
        return 0
    number_write(number, index)
    memset(&record, 0, sizeof(record))
    if (buffer_append(&record, number, sizeof(number)) < 0
            or buffer_append(&record, wanted.data + sizeof(number), wanted.size - sizeof(number)) < 0):
        code = ENOMEM
    else:
        code = record_store(tables, txn, key, record.data, record.size)
    buffer_free(&record)
    return code


cdef int record_store(Tables *tables, MDB_txn *txn, MDB_val *key, const uint8_t *data,
                      size_t size) noexcept nogil:
    cdef MDB_val value = MDB_val(size, <void *>data)
    return put(txn, tables.meta, key, &value, 0)


cdef int table_create(Tables *tables, MDB_txn *txn, const Group *catalogue, const Command *command,
                      CommandStatus *status) noexcept nogil:
    """Create a table unless it exists.

    Its members are the catalogue's. Its log begins after the logs of all deleted tables, so that no
    index is used twice for one name, and after the command's revision floor.
    """
    cdef Slice name = command.kv.key, incarnation = command.kv.value
    cdef Group group
    cdef CachedGroup *slot
    cdef uint64_t existing, role_index = 0, base = min(command.revision_floor, REVISION_FLOOR_MAX)
    cdef MDB_val key
    cdef int code
    if not 1 <= name.size <= NAME_SIZE_MAX:
        status.code, status.text = INTERNAL, b"malformed table name in the log"
        return 0
    code = name_lookup(txn, tables.meta, name, &existing)
    if code != MDB_NOTFOUND:
        status.failure_branch = True
        return code
    role_key(&key)
    code = record_index(tables, txn, &key, &role_index) or counters_need(tables, txn)
    if code != 0:
        return code
    if role_index != command.previous_revision:     # a switchover would miss the table
        status.code, status.text = ROLE_CHANGED, b"the cluster's role has changed: nothing was written"
        return 0
    memset(&group, 0, sizeof(group))
    group.id, tables.counters.next_group = tables.counters.next_group, tables.counters.next_group + 1
    code = table_id_assign(tables, txn, &group)
    if code != 0:
        return code
    group.name_size = <uint32_t>name.size
    memcpy(group.name, name.data, name.size)
    group.membership_size = catalogue.membership_size
    memcpy(group.membership, catalogue.membership, catalogue.membership_size)
    group.applied_index = max(tables.counters.deleted_index, base)
    group.first_index = group.applied_index + 1
    group.applied_term = group.applied_index > 0    # the term in which such a log begins
    if command.meta.role == ROLE_FOLLOWED:
        group.meta.role = ROLE_FOLLOWED
    group.meta.is_hidden = command.meta.is_hidden
    if incarnation.size == INCARNATION_SIZE:
        memcpy(group.incarnation, incarnation.data, INCARNATION_SIZE)
        incarnation_upgrade(group.incarnation, &group.meta)
    else:
        code = incarnation_derive(txn, tables.meta, &group)
        if code != 0:
            return code
    code = first_era_begin(tables, txn, &group, tables.recorder.time_ms)
    if code != 0:
        return code
    slot = group_add(&tables.groups, &group)
    if slot == NULL:
        return ENOMEM
    group_changed(&tables.groups, slot)
    return name_store(txn, tables.meta, name, group.id)


cdef int first_era_begin(Tables *tables, MDB_txn *txn, Group *group, uint64_t time_ms) noexcept nogil:
    if has_upstream_revisions(group) or group.meta.is_hidden:
        return 0                # its history begins with its initial copy, or when it is revealed
    return era_begin(tables, txn, group, group_revision(group), time_ms)


cdef int table_delete(Tables *tables, MDB_txn *txn, const Command *command, CommandStatus *status) noexcept nogil:
    """Delete a table. The command holds its name (key), and its group id and last index (value).

    If it was deleted already, a new table of the same name is kept.
    """
    cdef Pair deleted = command.kv
    cdef CachedGroup *slot = NULL
    cdef uint64_t existing, group, last
    cdef int code
    if not 1 <= deleted.key.size <= NAME_SIZE_MAX or deleted.value.size != 16:
        status.code, status.text = INTERNAL, b"malformed deletion of a table in the log"
        return 0
    group, last = number_read(deleted.value.data), number_read(deleted.value.data + 8)
    code = name_lookup(txn, tables.meta, deleted.key, &existing)
    if code != 0 or existing != group:
        return 0 if code == MDB_NOTFOUND else code
    code = group_find(&tables.groups, txn, tables.meta, group, &slot)
    if code == 0:
        # This replica may lack the entry that has revealed the table.
        slot.group.meta.is_hidden = command.meta.is_hidden
        code = table_drop(tables, txn, slot, last)
    # This counter tells readers to reload their cached tables.
    tables.counters.deleted_index = max(tables.counters.deleted_index + 1, last)
    return code


cdef int table_drop(Tables *tables, MDB_txn *txn, CachedGroup *slot, uint64_t closed) noexcept nogil:
    """Delete a group and its catalogue records. Its keys are deleted later.

    *closed* is the revision of the entry that closed its log, or 0 if that is unknown.
    """
    cdef uint64_t group = slot.group.id
    cdef Slice name
    cdef int code = (pairs_detach(tables, txn, &slot.group) or deleted_era_end(tables, txn, &slot.group, closed)
                     or staging_end(txn, tables.meta, &slot.group))
    name.data, name.size = slot.group.name, slot.group.name_size
    if code == 0:
        code = garbage_add(txn, tables.meta, OUTCOMES_OF | group)
    if code == 0:
        code = positions_drop(txn, tables.meta, group)
    if code == 0:
        code = restoring_drop_all(txn, tables.meta, group)
    if code == 0:
        code = name_remove(txn, tables.meta, name)
    if code == 0:
        code = group_delete(&tables.groups, txn, tables.meta, slot)
    return code


cdef int deleted_era_end(Tables *tables, MDB_txn *txn, const Group *group, uint64_t closed) noexcept nogil:
    """Keep a deleted table as history, unless this replica may lack some of its writes."""
    if group.meta.is_hidden:    # it has neither keys nor an era
        tables.has_garbage = True
        return 0
    cdef uint64_t end = group_revision(group) + 1 if has_upstream_revisions(group) else closed
    cdef bint is_complete = closed and not group.meta.upstream.has_diverged and end > 1 and (
        group.closed_index or group.applied_index + group.meta.revision_offset + 1 >= closed)
    return era_end(tables, txn, group, &group.table, END_DELETED if is_complete else END_UNRECORDED,
                   end - 1, end, jump_end(group, end - 1))


cdef int table_empty(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil:
    """Empty a table: give it a new id now, and delete the records under the old id later."""
    cdef uint64_t revision = tables.recorder.revision
    cdef int code = (pairs_detach(tables, txn, group)
                     or era_end(tables, txn, group, &group.table, END_EMPTIED, revision - 1, revision,
                                jump_end(group, revision - 1))
                     or table_id_assign(tables, txn, group))
    if code != 0:
        return code
    if group.table.key_count and group.meta.key_space.changed:
        group.meta.key_space.changed = revision
    group.table = empty_table(group.table.id)
    code = era_begin(tables, txn, group, revision, tables.recorder.time_ms)
    group.local.era.changed_ms = tables.recorder.time_ms
    return code


cdef int pairs_detach(Tables *tables, MDB_txn *txn, const Group *group) noexcept nogil:
    cdef int code = counters_need(tables, txn)
    if code == 0:
        code = table_remove(txn, tables.meta, group.table.id)
    tables.counters.version += 1
    tables.counters_dirty = True
    return code


cdef int restore_claim(Tables *tables, MDB_txn *txn, Group *group, const Restore *part,
                       Restoring *found, CommandStatus *status) noexcept nogil:
    cdef uint64_t place = in_slot(group.id, part.slot)
    cdef int code = restoring_load(txn, tables.meta, place, found)
    cdef bint has_begun = code == 0 and memcmp(found.id, part.id.data, RESTORE_ID_SIZE) == 0
    if code != 0 and code != MDB_NOTFOUND:
        return code
    if part.previous != (found.position if has_begun else 0):
        status.code, status.text = CONFLICT, b"another part of a restore was applied first"
        return 0
    if has_begun:
        return 0
    if code == 0 and part.purpose and not part.displaces >> found.purpose & 1:
        status.code = IN_PROGRESS
        status.text = b"a restore or a large rollback of the table is unfinished, and nothing was written: wait for it"
        return 0
    code = restoring_drop(txn, tables.meta, place) or counters_need(tables, txn)
    memset(found, 0, sizeof(found[0]))
    memcpy(found.id, part.id.data, RESTORE_ID_SIZE)
    found.purpose, found.ignores_conflicts = <uint8_t>part.purpose, part.ignores_conflicts
    found.table.id = tables.counters.next_table
    tables.counters.next_table += 1
    tables.counters_dirty = tables.has_garbage = True
    if code == 0 and part.purpose and not part.slot:
        return staging_begin(txn, tables.meta, group, found)
    return code


cdef int restore_end(Tables *tables, MDB_txn *txn, Group *group, const Restoring *restored,
                     Slice incarnation) noexcept nogil:
    cdef int code = pairs_detach(tables, txn, group)
    if code == 0:
        code = table_add(txn, tables.meta, restored.table.id, group.id)
    if code == 0:
        code = restoring_remove(txn, tables.meta, group.id)
    if code == MDB_NOTFOUND:
        code = 0                # an empty backup has no stored part
    # The restored table's id is not a new one. This counter tells readers to reload their cached
    # tables.
    tables.counters.installed += 1
    group.table = restored.table
    memcpy(group.incarnation, incarnation.data, INCARNATION_SIZE)
    return code


cdef int counters_need(Tables *tables, MDB_txn *txn) noexcept nogil:
    cdef int code = 0
    if not tables.counters_loaded:
        code = counters_load(txn, tables.meta, &tables.counters)
        tables.counters_loaded = code == 0
    return code


cdef int table_id_assign(Tables *tables, MDB_txn *txn, Group *group) noexcept nogil:
    group.table.id = tables.counters.next_table
    tables.counters.next_table += 1
    tables.counters.version += 1
    tables.counters_dirty = True
    return table_add(txn, tables.meta, group.table.id, group.id)


cdef int catalogue_replace(Tables *tables, MDB_txn *txn, const Item *item,
                           CommandStatus *status) noexcept nogil:
    """Replace the tables with those of another node's catalogue. New tables are empty."""
    cdef const uint8_t *at = item_data(item) + item.entry_kind
    cdef size_t size = <size_t>item.size - item.entry_kind
    cdef CatalogueHead head
    cdef CachedGroup *slot = NULL
    cdef Transfer transfer
    cdef int code = counters_need(tables, txn)
    if code != 0:
        return code
    if size < sizeof(head):
        status.code, status.text = INTERNAL, b"malformed catalogue snapshot"
        return 0
    memcpy(&head, at, sizeof(head))
    code = drop_others(tables, txn, at + sizeof(head), size - sizeof(head)) or drop_deleted(tables, txn)
    if code == 0:
        code = add_tables(tables, txn, at + sizeof(head), size - sizeof(head), item)
    if code == 0:
        code = group_find(&tables.groups, txn, tables.meta, META_GROUP, &slot)
    if code != 0:
        return code
    tables.counters.next_group, tables.counters.deleted_index = head.next_group, head.deleted_index
    tables.counters.installed += 1
    tables.counters_dirty = True
    slot.group.applied_index, slot.group.applied_term = item.index, item.term
    slot.group.membership_size = item.entry_kind
    memcpy(slot.group.membership, item_data(item), item.entry_kind)
    group_changed(&tables.groups, slot)
    memset(&transfer, 0, sizeof(transfer))
    transfer.index, transfer.term, transfer.state = item.index, item.term, TRANSFER_INSTALLED
    return transfer_store(txn, tables.meta, META_GROUP, &transfer)


cdef int drop_others(Tables *tables, MDB_txn *txn, const uint8_t *at, size_t size) noexcept nogil:
    """Delete the tables that are missing from a received catalogue, which is sorted by group."""
    cdef MDB_cursor *cursor = NULL
    cdef CachedGroup *slot = NULL
    cdef Buffer gone
    cdef Slice name
    cdef uint64_t group
    cdef size_t i
    cdef int code = cursor_open(txn, tables.meta, &cursor)
    if code != 0:
        return code
    memset(&gone, 0, sizeof(gone))
    code = name_first(cursor, &name, &group)
    while code == 0:
        if not catalogue_has(at, size, group) and buffer_append(&gone, &group, sizeof(group)) < 0:
            code = ENOMEM
        else:
            code = name_next(cursor, &name, &group)
    cursor_close(cursor)
    code = 0 if code == MDB_NOTFOUND else code
    for i in range(gone.size // sizeof(group)):
        if code == 0:
            memcpy(&group, gone.data + i * sizeof(group), sizeof(group))
            code = group_find(&tables.groups, txn, tables.meta, group, &slot)
        if code == 0:
            code = table_drop(tables, txn, slot, 0)
    buffer_free(&gone)
    return code


cdef int drop_deleted(Tables *tables, MDB_txn *txn) noexcept nogil:
    """Drop the history of deleted tables, since this node may have missed their compaction."""
    cdef uint8_t[NAME_SIZE_MAX] scratch
    cdef Slice name = Slice(&scratch[0], 0)
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t group
    cdef int code = cursor_open(txn, tables.meta, &cursor)
    if code != 0:
        return code
    code = ended_next_name(cursor, &name)
    while code == 0:
        name.data = <uint8_t *>memcpy(scratch, name.data, name.size)
        code = name_lookup(txn, tables.meta, name, &group)
        if code == MDB_NOTFOUND:
            code = history_compact(tables, txn, name, NULL, <uint64_t>-1)
        code = code or ended_next_name(cursor, &name)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int add_tables(Tables *tables, MDB_txn *txn, const uint8_t *at, size_t size,
                    const Item *item) noexcept nogil:
    """Add the tables that are new to this node, without members until a snapshot is installed.

    The membership at the start of their logs is unknown, so the logs cannot be applied from there.
    """
    cdef TableHead head
    cdef CachedGroup *slot = NULL
    cdef Group group
    cdef Slice name
    cdef int code = 0
    while code == 0 and table_next_in(&at, &size, &head, &name):
        code = group_find(&tables.groups, txn, tables.meta, head.group, &slot)
        if code != MDB_NOTFOUND:
            continue
        memset(&group, 0, sizeof(group))
        group.id = head.group
        group.name_size = <uint32_t>name.size
        memcpy(group.name, name.data, name.size)
        group.membership_size = sizeof(NOBODY)
        memcpy(group.membership, NOBODY, sizeof(NOBODY))
        memcpy(group.incarnation, head.incarnation, INCARNATION_SIZE)
        incarnation_upgrade(group.incarnation, &group.meta)
        if head.flags & TABLE_IS_AWAITED:
            group.meta.role = ROLE_FOLLOWED
        group.meta.is_hidden = head.flags & TABLE_IS_HIDDEN != 0
        group.applied_index, group.first_index = head.first_index - 1, head.first_index
        group.applied_term = group.applied_index > 0
        code = table_id_assign(tables, txn, &group) or first_era_begin(tables, txn, &group, wall_ms())
        if code == 0:
            slot = group_add(&tables.groups, &group)
            if slot == NULL:
                return ENOMEM
            group_changed(&tables.groups, slot)
            code = name_store(txn, tables.meta, name, group.id)
    return code or add_records(tables, txn, at, size)


cdef int add_records(Tables *tables, MDB_txn *txn, const uint8_t *at, size_t size) noexcept nogil:
    """Store the records that follow the tables of a catalogue, such as its members."""
    cdef TableHead head
    cdef CachedGroup *slot = NULL
    cdef MDB_val key
    cdef int code = 0
    while code == 0 and size > sizeof(head):
        memcpy(&head, at, sizeof(head))
        at, size = at + sizeof(head), size - sizeof(head)
        if head.name_size > size or head.group not in (
                MEMBERS_RECORD, ROLE_RECORD, LAST_BACKUP_RECORD, UNDO_POINTS_RECORD):
            break
        if head.group == MEMBERS_RECORD:
            members_key(&key)
        elif head.group == ROLE_RECORD:
            role_key(&key)
        elif head.group == UNDO_POINTS_RECORD:
            undo_points_key(&key)
        else:
            last_backup_key(&key)
        code = (record_store(tables, txn, &key, at, head.name_size)
                or group_find(&tables.groups, txn, tables.meta, META_GROUP, &slot))
        if code == 0:
            memcpy(slot.group.incarnation, head.incarnation, INCARNATION_SIZE)
        at, size = at + head.name_size, size - head.name_size
    return code
