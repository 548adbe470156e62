"""The data thread's view of the catalogue."""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.storage._catalogue cimport Counters
from regatta.storage._groups cimport GroupCache
from regatta.storage._lmdb_h cimport MDB_dbi
from regatta.storage._recorder cimport Recorder

cdef struct Tables:             # initialize with zeroes, then set *meta*, *damage* and *recorder*
    MDB_dbi meta
    const uint64_t *damage      # for damage_covers
    GroupCache groups
    Counters counters
    bint counters_loaded
    bint counters_dirty
    bint has_garbage            # replaced tables still have records to delete
    Recorder recorder
    bint keeps_history          # for tables without a retention of their own
    bint avoids_history         # the current batch has failed with history, and is being retried
    # The tables whose history may have changed in this transaction: each name after its size.
    Buffer touched
    uint64_t touched_group      # the last of them
    uint64_t gapless_group      # in this transaction, it is known to have no ended eras
