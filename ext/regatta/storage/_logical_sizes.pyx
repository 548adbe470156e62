"""Measures the tables whose sizes are estimates, when a node starts.

These are the tables of formats before 16, and those that have lost a malformed record. Each size is
stored in the record of its table, so the next start repeats whatever a crash has undone.
"""
from libc.stdint cimport uint8_t

from regatta.storage._env cimport (
    Environment, cursor_close, cursor_get, cursor_open, error_text, txn_abort, txn_begin, txn_commit,
)
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_RDONLY, MDB_SET_RANGE, MDB_cursor, MDB_txn, MDB_val
from regatta.storage._record cimport TABLE_ID_SIZE, number_read, number_write
from regatta.storage._table_owners cimport Owner, owner_load, owner_next, owner_store, table_of
from regatta.storage._table_sizes cimport Table, count_added, empty_table

from regatta.base.errors import StartError


def measure_tables(Environment environment not None):
    """Store the missing sizes. See the stub."""
    cdef MDB_txn *txn = NULL
    cdef Owner owner
    cdef Table table
    cdef int code
    measured = [(letter, id, found) for letter in b"grc" for id, estimated in _estimated(environment, letter)
                if (found := _measure(environment, estimated)) is not None]
    if not measured:
        return
    code = txn_begin(environment.env, NULL, 0, &txn)
    if code == 0:
        for owner.letter, owner.id, table in measured:
            if code == 0 and owner_load(txn, environment.meta, &owner) == 0:
                table_of(&owner)[0] = table
                code = owner_store(txn, environment.meta, &owner)
        if code == 0:
            code = txn_commit(txn)
        else:
            txn_abort(txn)
    if code != 0:
        raise StartError(f"cannot write to {environment.path}: {error_text(code).decode()}")


cdef list _estimated(Environment environment, uint8_t letter):
    """Return the group id and the table of each record of one kind whose sizes are estimates."""
    cdef MDB_txn *txn = _begin_read(environment)
    cdef Owner owner
    owner.letter, owner.id = letter, 0
    found = []
    while owner_next(txn, environment.meta, &owner) == 0:
        if table_of(&owner).is_estimate:
            found.append((owner.id, table_of(&owner)[0]))
    txn_abort(txn)
    return found


cdef object _measure(Environment environment, Table table):
    """Return a table with its exact sizes; None if it is damaged, which the scrub reports."""
    cdef uint8_t[TABLE_ID_SIZE] prefix
    cdef MDB_txn *txn = _begin_read(environment)
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val value, key = MDB_val(TABLE_ID_SIZE, &prefix[0])
    cdef Table found = empty_table(table.id)
    cdef int code
    number_write(prefix, table.id)
    with nogil:
        code = cursor_open(txn, environment.data, &cursor) or cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while (code == 0 and found.key_count <= table.key_count and key.mv_size > TABLE_ID_SIZE
               and number_read(<uint8_t *>key.mv_data) == table.id):
            count_added(&found, &key, &value)
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    if cursor != NULL:
        cursor_close(cursor)
    txn_abort(txn)
    if (code not in (0, MDB_NOTFOUND) or found.is_estimate or found.key_count != table.key_count
            or found.stored_bytes != table.stored_bytes):
        return None
    found.compression = table.compression
    return found


cdef MDB_txn *_begin_read(Environment environment) except NULL:
    cdef MDB_txn *txn = NULL
    cdef int code = txn_begin(environment.env, NULL, MDB_RDONLY, &txn)
    if code != 0:
        raise StartError(f"cannot read {environment.path}: {error_text(code).decode()}")
    return txn
