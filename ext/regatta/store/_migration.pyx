"""Migrates the catalogue of an earlier format when a node starts.

A migration is one transaction that also raises the catalogue's level. If a crash undoes it, the next
start repeats it.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.string cimport memset

from regatta.store._catalogue cimport CATALOGUE_DAMAGED
from regatta.store._catalogue cimport INCARNATION_SIZE
from regatta.store._catalogue cimport LEVEL_HISTORY
from regatta.store._catalogue cimport LEVEL_TABLE_META
from regatta.store._catalogue cimport Counters
from regatta.store._catalogue cimport Group
from regatta.store._catalogue cimport counters_load
from regatta.store._catalogue cimport counters_store
from regatta.store._catalogue cimport group_parse
from regatta.store._catalogue cimport group_store
from regatta.store._catalogue cimport incarnation_derive
from regatta.store._catalogue cimport table_add
from regatta.store._catalogue cimport table_seek
from regatta.store._env cimport Environment
from regatta.store._env cimport cursor_close
from regatta.store._env cimport cursor_delete
from regatta.store._env cimport cursor_get
from regatta.store._env cimport cursor_open
from regatta.store._env cimport error_text
from regatta.store._env cimport txn_abort
from regatta.store._env cimport txn_begin
from regatta.store._env cimport txn_commit
from regatta.store._lmdb_h cimport MDB_NEXT
from regatta.store._lmdb_h cimport MDB_NOTFOUND
from regatta.store._lmdb_h cimport MDB_SET_RANGE
from regatta.store._lmdb_h cimport MDB_cursor
from regatta.store._lmdb_h cimport MDB_dbi
from regatta.store._lmdb_h cimport MDB_txn
from regatta.store._lmdb_h cimport MDB_val
from regatta.store._meta_commands cimport role_update
from regatta.store._outcomes cimport history_begin
from regatta.store._positions cimport SourcePosition
from regatta.store._positions cimport position_parse
from regatta.store._positions cimport position_topic
from regatta.store._positions cimport positions_first
from regatta.wire._command cimport Source
from regatta.wire._format6 cimport incarnation_upgrade
from regatta.wire._format6 cimport is_state_source
from regatta.wire._format6 cimport meta_upgrade
from regatta.wire._format6 cimport meta_upgrade_damaged
from regatta.wire._reader cimport Slice

from regatta.errors import StartError


def update_catalogue(Environment environment not None):
    """Upgrade the catalogue of an earlier version, at the start, before there are readers.

    Raises StartError if the environment can't be written or a group's record is damaged.
    """
    cdef MDB_txn *txn = NULL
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
                         "restore both directories from a copy of the same moment")
    if code != 0:
        raise StartError(f"can't write to {environment.path}: {error_text(code).decode()}")


cdef int _update(MDB_txn *txn, MDB_dbi meta) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef Counters counters
    cdef int code = counters_load(txn, meta, &counters)
    if code != 0 or counters.level == LEVEL_TABLE_META:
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
    counters.level = LEVEL_TABLE_META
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
            if code == 0:
                code = _add_meta(txn, meta, &group)
            if code == 0:
                code = group_store(txn, meta, &group)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    return 0 if code == MDB_NOTFOUND else code


cdef int _add_history(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil:
    """Give a table its ``v`` record, and an incarnation if it has none.

    Its history begins now: the earlier version did not note which keys its entries deleted.
    """
    cdef int code = table_add(txn, meta, group.table.id, group.id)
    if code == 0:
        code = history_begin(txn, meta, group.id, group.applied_index, True)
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
                code = history_begin(txn, meta, group.id, group.applied_index, True)
            if code == 0:
                code = cursor_delete(cursor)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    if code != 0 and code != MDB_NOTFOUND:
        return code
    incarnation_upgrade(group.incarnation, &group.meta)
    return role_update(txn, meta, group)
