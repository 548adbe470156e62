"""Migrates the catalogue of an earlier format when a node starts.

A migration is one transaction that also raises the catalogue's level. If a crash undoes it, the next
start repeats it.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.string cimport memset

from regatta.base.wire._command cimport Source
from regatta.base.wire._format6 cimport (
    incarnation_upgrade, is_state_source, meta_upgrade, meta_upgrade_damaged,
)
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, INCARNATION_SIZE, LEVEL_ERAS, LEVEL_HISTORY, LEVEL_TABLE_META, Counters,
    Group, counters_load, counters_store, group_parse, group_revision, group_store,
    incarnation_derive, table_add, table_seek,
)
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_delete, cursor_get, cursor_open, error_text, txn_abort,
    txn_begin, txn_commit,
)
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_dbi, MDB_txn, MDB_val,
)
from regatta.storage._meta_commands cimport role_update
from regatta.storage._outcomes cimport known_effects_restart
from regatta.storage._positions cimport (
    SourcePosition, position_parse, position_topic, positions_first,
)
from regatta.storage._recorder cimport wall_ms
from regatta.storage._undo cimport Era

from regatta.base.errors import StartError


def update_catalogue(Environment environment not None):
    """Upgrade the catalogue of an earlier version. Call at startup, before there are readers.

    Raises StartError if the environment cannot be written or a group's record is damaged.
    """
    cdef MDB_txn *txn = NULL
    environment.create_history()
    cdef int code = txn_begin(environment.env, NULL, 0, &txn)
    if code == 0:
        with nogil:
            code = _update(txn, environment.meta)
        if code == 0:
            code = txn_commit(txn)
        else:
            txn_abort(txn)
    if code == CATALOGUE_DAMAGED:
        raise StartError(f"the catalogue in {environment.path} is damaged",
                         "restore both directories from the same backup")
    if code != 0:
        raise StartError(f"cannot write to {environment.path}: {error_text(code).decode()}")


cdef int _update(MDB_txn *txn, MDB_dbi meta) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef Counters counters
    cdef int code = counters_load(txn, meta, &counters)
    if code != 0 or counters.level == LEVEL_ERAS:
        return code
    code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    if counters.level < LEVEL_HISTORY:
        code = _delete_table_ids(cursor)
    if code == 0:
        code = _update_tables(txn, meta, cursor, counters.level)
    cursor_close(cursor)
    if code != 0:
        return code
    counters.level = LEVEL_ERAS
    return counters_store(txn, meta, &counters)


cdef int _delete_table_ids(MDB_cursor *cursor) noexcept nogil:
    """Remove every ``v`` record."""
    cdef uint64_t table, group
    cdef int code = table_seek(cursor, 0, &table, &group)
    while code == 0:
        code = cursor_delete(cursor)
        if code == 0:
            code = table_seek(cursor, table, &table, &group)
    return 0 if code == MDB_NOTFOUND else code


cdef int _update_tables(MDB_txn *txn, MDB_dbi meta, MDB_cursor *cursor, int level) noexcept nogil:
    cdef MDB_val key, value
    cdef Group group
    cdef int code
    key.mv_data, key.mv_size = <char *>b"g", 1
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while code == 0:
        code = group_parse(&key, &value, &group)
        if code == 0 and group.name_size:
            if level < LEVEL_HISTORY:
                code = _add_history(txn, meta, &group)
            if code == 0 and level < LEVEL_TABLE_META:
                code = _add_meta(txn, meta, &group)
            if code == 0:
                group.local.era = Era(group_revision(&group), wall_ms(), group_revision(&group), 0, 0)
                code = group_store(txn, meta, &group)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    return 0 if code == MDB_NOTFOUND else code


cdef int _add_history(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    """Give a table its ``v`` record, and an incarnation if it has none.

    Its history begins now: the earlier version did not record which keys its entries deleted.
    """
    cdef int code = table_add(txn, meta, group.table.id, group.id)
    if code == 0:
        code = known_effects_restart(txn, meta, group.id, group.applied_index, True)
    if code == 0 and not _has_incarnation(group):
        code = incarnation_derive(txn, meta, group)
    return code


cdef bint _has_incarnation(const Group *group) noexcept nogil:
    cdef size_t i
    for i in range(INCARNATION_SIZE):
        if group.incarnation[i]:
            return True
    return False


cdef int _add_meta(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    """Move the state that format 6 keeps among a table's positions into its metadata."""
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef SourcePosition position
    cdef Source source
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    memset(&source, 0, sizeof(source))
    code = positions_first(cursor, group.id, &key, &value)
    while code == 0 and position_topic(&key, group.id, &source.topic):
        if is_state_source(&source):
            if position_parse(&key, &value, group.id, &position) == 0:
                source.next = position.next
                source.topic_id = Slice(&position.topic_id[0], position.topic_id_size)
                meta_upgrade(&source, &group.meta)
            else:
                meta_upgrade_damaged(&source, &group.meta)
                # The revisions of the log so far are no longer known.
                code = known_effects_restart(txn, meta, group.id, group.applied_index, True)
            if code == 0:
                code = cursor_delete(cursor)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    if code != 0 and code != MDB_NOTFOUND:
        return code
    incarnation_upgrade(group.incarnation, &group.meta)
    return role_update(txn, meta, group)
