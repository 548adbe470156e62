"""Raises the revisions of a stopped node's tables. The stub documents the function."""
from libc.stdint cimport uint64_t

from regatta.base.wire._table_meta cimport Promotion
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, Counters, Group, counters_load, counters_store, group_load, group_store,
)
from regatta.storage._env cimport Environment, error_text, txn_abort, txn_begin, txn_commit
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._meta_commands cimport revision_raise

from regatta.base.errors import StartError


def raise_revisions(Environment environment not None, list tables not None, uint64_t new_floor):
    cdef MDB_txn *txn = NULL
    cdef int code = txn_begin(environment.env, NULL, 0, &txn)
    try:
        if code == 0:
            code = _raise_new_tables(txn, environment.meta, new_floor)
        for group, revision, floor in tables:
            if code == 0:
                code = _raise_table(txn, environment.meta, group, revision, floor)
        if code == 0:
            code, txn = txn_commit(txn), NULL
    finally:
        if txn != NULL:
            txn_abort(txn)
    if code != 0:
        what = "a stored record is damaged" if code == CATALOGUE_DAMAGED else error_text(code).decode()
        raise StartError(f"cannot raise the revisions in {environment.path}: {what}")


cdef int _raise_new_tables(MDB_txn *txn, MDB_dbi meta, uint64_t floor) noexcept:
    cdef Counters counters
    cdef int code = counters_load(txn, meta, &counters)
    if code != 0:
        return code
    counters.deleted_index = max(counters.deleted_index, floor)
    return counters_store(txn, meta, &counters)


cdef int _raise_table(MDB_txn *txn, MDB_dbi meta, uint64_t id, uint64_t revision,
                      uint64_t floor) noexcept:
    cdef Group group
    cdef int code = group_load(txn, meta, id, &group)
    if code == 0:
        code = revision_raise(txn, meta, &group, floor)
    group.meta.promotion = Promotion(revision, 0, floor)
    return group_store(txn, meta, &group) if code == 0 else code
