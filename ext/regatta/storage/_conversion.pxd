"""Compresses or decompresses the existing records of a table id, in steps.

A conversion changes neither revisions nor the history, and no log entry depends on it.
"""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._tables cimport Tables

cdef enum:                      # what conversion_run does
    CONVERSION_STEP = 0
    SWITCH_ON = 1
    SWITCH_OFF = 2

# Do nothing if the table id is damaged, or no longer in use. *dictionary* is that for SWITCH_ON. Returns 0, ENOMEM,
# an LMDB code or CATALOGUE_DAMAGED.
cdef int conversion_run(Tables *tables, MDB_txn *txn, MDB_dbi data, uint64_t table, uint32_t action,
                        Slice dictionary) noexcept nogil
