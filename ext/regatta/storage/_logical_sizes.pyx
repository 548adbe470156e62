"""Measures the tables whose logical size is not stored, when a node starts.

These are the tables of formats before 16, and those that have lost a malformed record. Each size is
stored in the record of its table, so the next start repeats whatever a crash has undone.
"""
from libc.stdint cimport uint8_t, uint64_t

from regatta.storage._catalogue cimport Group, group_load, group_store
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_get, cursor_open, error_text, txn_abort, txn_begin, txn_commit,
)
from regatta.storage._lmdb_h cimport (
    MDB_NEXT, MDB_NOTFOUND, MDB_RDONLY, MDB_SET_RANGE, MDB_cursor, MDB_dbi, MDB_txn, MDB_val,
)
from regatta.storage._pairs cimport Table, count_added, empty_table
from regatta.storage._record cimport TABLE_ID_SIZE, number_read, number_write
from regatta.storage._restoring cimport Restoring, restoring_load, restoring_store
from regatta.storage._snapshot_transfer cimport Copy, copy_load, copy_store

from regatta.base.errors import StartError

cdef enum:
    OWNER_KEY_SIZE = 9          # a letter and a group id

cdef union Owner:               # a record of ``meta`` that has a table
    Group group
    Restoring restoring
    Copy copy


def measure_tables(Environment environment not None):
    """Store the missing logical sizes. See the stub."""
    cdef MDB_txn *txn = NULL
    cdef uint8_t letter
    cdef uint64_t id
    cdef int code = 0
    sizes = []
    for letter in b"grc":
        for id, table in _estimated(environment, letter):
            size = _measure(environment, table)
            if size is not None:
                sizes.append((letter, id, size))
    if not sizes:
        return
    code = txn_begin(environment.env, NULL, 0, &txn)
    if code == 0:
        for letter, id, size in sizes:
            code = code or _store(txn, environment.meta, letter, id, size)
        if code == 0:
            code = txn_commit(txn)
        else:
            txn_abort(txn)
    if code != 0:
        raise StartError(f"cannot write to {environment.path}: {error_text(code).decode()}")


cdef Table *_load(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t id, Owner *owner) noexcept:
    """Load a record, and return its table; NULL if it is damaged."""
    if letter == c'g':
        return &owner.group.table if group_load(txn, meta, id, &owner.group) == 0 else NULL
    if letter == c'r':
        return &owner.restoring.table if restoring_load(txn, meta, id, &owner.restoring) == 0 else NULL
    return &owner.copy.table if copy_load(txn, meta, id, &owner.copy) == 0 else NULL


cdef int _store(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t id, uint64_t size) noexcept:
    cdef Owner owner
    cdef Table *table = _load(txn, meta, letter, id, &owner)
    if table == NULL:
        return 0
    table.logical_bytes, table.is_estimate = size, False
    if letter == c'g':
        return group_store(txn, meta, &owner.group)
    if letter == c'r':
        return restoring_store(txn, meta, id, &owner.restoring)
    return copy_store(txn, meta, id, &owner.copy)


cdef list _estimated(Environment environment, uint8_t letter):
    """Return the group id and the table of each record of one kind that lacks a logical size."""
    cdef MDB_txn *txn = NULL
    cdef MDB_cursor *cursor = _begin_read(environment, environment.meta, &txn)
    cdef MDB_val value, key = MDB_val(1, &letter)
    cdef Owner owner
    cdef Table *table
    cdef uint64_t id
    found = []
    if cursor == NULL:
        return found
    cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while code == 0 and (<uint8_t *>key.mv_data)[0] == letter:
        if key.mv_size == OWNER_KEY_SIZE:
            id = number_read(<uint8_t *>key.mv_data + 1)
            table = _load(txn, environment.meta, letter, id, &owner)
            if table != NULL and table.is_estimate:
                found.append((id, table[0]))
        code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    txn_abort(txn)
    return found


cdef object _measure(Environment environment, Table table):
    """Return a table's logical size; None if it is damaged, which the scrub reports."""
    cdef uint8_t[TABLE_ID_SIZE] prefix
    cdef MDB_txn *txn = NULL
    cdef MDB_cursor *cursor = _begin_read(environment, environment.data, &txn)
    cdef MDB_val value, key = MDB_val(TABLE_ID_SIZE, &prefix[0])
    cdef Table found = empty_table(table.id)
    cdef int code
    if cursor == NULL:
        return None
    number_write(prefix, table.id)
    with nogil:
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while (code == 0 and found.key_count <= table.key_count and key.mv_size > TABLE_ID_SIZE
               and number_read(<uint8_t *>key.mv_data) == table.id):
            count_added(&found, &key, &value)
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    txn_abort(txn)
    if code not in (0, MDB_NOTFOUND) or found.is_estimate or found.byte_count != table.byte_count:
        return None
    return found.logical_bytes


cdef MDB_cursor *_begin_read(Environment environment, MDB_dbi database, MDB_txn **txn) except? NULL:
    """Return a cursor in a new read transaction; NULL if the database is damaged."""
    cdef MDB_cursor *cursor = NULL
    cdef int code = txn_begin(environment.env, NULL, MDB_RDONLY, txn)
    if code != 0:
        raise StartError(f"cannot read {environment.path}: {error_text(code).decode()}")
    if cursor_open(txn[0], database, &cursor) != 0:
        txn_abort(txn[0])
        return NULL
    return cursor
