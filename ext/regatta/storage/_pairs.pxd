"""Reads and changes the keys of one table inside a write transaction.

Changes are passed to a *recorder*, which is NULL for a staged table.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn
from regatta.storage._record cimport USER_KEY_MAX, Record
from regatta.storage._recorder cimport Recorder
from regatta.storage._scan cimport Query, Work
from regatta.storage._table_sizes cimport Table

cdef enum:
    STEP_PAGE_BYTES = 4096      # as in lmdb-leaves.patch

# Return how many keys of a step a record counts as: one more for each page that it fills uncompressed.
cdef inline size_t step_weight(size_t record_bytes) noexcept nogil:
    return 1 + record_bytes // STEP_PAGE_BYTES

cdef struct Step:               # one step of a range delete that takes several steps
    size_t left                 # keys that this step may still delete
    size_t rest_size            # 0 if the whole range is deleted
    uint8_t[USER_KEY_MAX] rest  # otherwise the first remaining key

cdef struct Touched:            # key counts
    uint64_t count              # keys that now expire no earlier than requested
    uint64_t added              # those among them that had no TTL before

cdef enum:                      # distinct from 0 and LMDB's codes (errno values, or below -30000)
    PAIRS_TOO_LARGE = -1        # the previous values exceed the response limit; nothing was changed
    PAIRS_TOO_MANY = -5         # the range has more keys than one step deletes; nothing was changed

# Store a key. If *previous* is not NULL, the replaced KeyValue is appended to it as field *number*.
# The key has 1 to USER_KEY_MAX bytes. *work* limits the bytes that are replaced; NULL for no limit.
cdef int pair_put(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Pair *pair,
                  uint64_t revision, Buffer *previous, uint32_t number, Work *work) noexcept nogil
# Like pair_put, but with a cursor, which is faster if the key is near the cursor.
cdef int pair_put_at(MDB_cursor *cursor, Table *table, Recorder *recorder, const Pair *pair,
                     uint64_t revision, Buffer *previous, uint32_t number, Work *work) noexcept nogil
# Extend the expiry times of the keys in the range of *query*; with *adds_ttl*, also set one on keys
# that have none. An expiry time is never moved earlier. *renewal* holds the new expiry time and,
# for a single key, the required create_revision. *step* limits the keys visited; NULL for no limit.
cdef int pairs_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Query *query,
                     const Pair *renewal, bint adds_ttl, Step *step, Touched *touched) noexcept nogil
# Extend the expiry time of each key in a command's batch to the time given in the batch.
cdef int batch_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, Slice command, Touched *touched) noexcept nogil
# Delete a key if it has that expiry time; *expired* is set to whether it did.
cdef int pair_expire(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t deadline_ms,
                     Slice key, bint *expired) noexcept nogil
# Likewise, delete a key if it has that lease.
cdef int pair_release(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t lease, Slice key,
                      bint *released) noexcept nogil
# Add a new record to the expiry index and the lease index. This moves the cursor.
cdef int pair_index(MDB_cursor *cursor, uint64_t table, Slice key, const Record *record) noexcept nogil
# Delete the keys in the range of *query*; *previous* is as for pair_put. *work* limits the keys
# visited, NULL for no limit; when it is exhausted, some keys may already be deleted. *step*, if not
# NULL, limits the number of keys deleted, in key order; a large record counts once more for each
# page that it fills. With *previous*, the range must fit into one step, or the result is
# PAIRS_TOO_MANY.
cdef int pairs_delete(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Query *query,
                      Buffer *previous, uint32_t number, Work *work, Step *step,
                      uint64_t *deleted) noexcept nogil
# Append the records that *query* selects to *out* as field *number*, one page at most.
cdef int pairs_read(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Query *query,
                    Buffer *out, uint32_t number, Work *work, uint64_t *count,
                    bint *more) noexcept nogil
# Delete records of a table that is no longer in the catalogue, until none is left or one of the two
# limits has counted down to 0.
cdef int pairs_discard(MDB_txn *txn, MDB_dbi dbi, uint64_t table, size_t *pairs_left,
                       size_t *bytes_left) noexcept nogil

cdef struct CommandStatus:      # the status of a command, in addition to its result message
    int code                    # gRPC code, reason and outcome, as a packed status (_status.pxd)
    bint failure_branch         # a comparison was false, or a table to create already existed
    const char *text            # outlives the batch; NULL if code is 0

# Set *status* for one of the codes above, a damaged value or WORK_*, and return 0. Any other *code* is returned,
# and ends the batch. *work* may be NULL if there was no limit.
cdef int status_from_code(int code, const Work *work, CommandStatus *status) noexcept nogil
