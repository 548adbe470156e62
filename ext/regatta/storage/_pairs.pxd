"""Changes to the pairs of one table inside a write transaction."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn
from regatta.storage._record cimport USER_KEY_MAX
from regatta.storage._scan cimport Query, Work

cdef struct Table:              # stored in the same transaction as the pairs
    uint64_t id                 # prefix of the table's keys; never reused
    uint64_t key_count
    uint64_t byte_count         # of keys and stored values

cdef struct Step:               # of a range that is deleted in several steps
    size_t left                 # pairs that this step may still delete
    size_t rest_size            # 0 if the whole range is deleted
    uint8_t[USER_KEY_MAX] rest  # else the first key that is left

cdef struct Touched:            # numbers of keys
    uint64_t count              # that have at least the requested deadline now
    uint64_t added              # of these, that had no deadline before

cdef enum:                      # distinct from 0 and LMDB's codes, which are errno values or below -30000
    PAIRS_TOO_LARGE = -1        # the previous pairs don't fit into one answer; nothing was changed
    PAIRS_TOO_MANY = -5         # there are more than a step deletes; nothing was changed
    PAIRS_DAMAGED = -2          # a previous pair to return is damaged; nothing was changed

# Store a pair. If *previous* is not NULL, the replaced pair is appended to it as field *number*.
# The key has 1 to USER_KEY_MAX bytes. *work* limits the bytes that are replaced; NULL for no limit.
cdef int pair_put(MDB_txn *txn, MDB_dbi dbi, Table *table, const Pair *pair,
                  uint64_t revision, Buffer *previous, uint32_t number, Work *work) noexcept nogil
# The same with a cursor of the transaction, which is quicker if the key is near the cursor.
cdef int pair_put_at(MDB_cursor *cursor, Table *table, const Pair *pair, uint64_t revision,
                     Buffer *previous, uint32_t number, Work *work) noexcept nogil
# Extend the deadlines of the keys in the range of *query*; with *adds_ttl* also set those of keys that have
# none. No deadline becomes earlier. *renewal* has the deadline, and for a single key the create_revision that
# it must have. *step* limits the keys that are visited; NULL for no limit.
cdef int pairs_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, const Query *query, const Pair *renewal,
                     bint adds_ttl, Step *step, Touched *touched) noexcept nogil
# Extend the deadlines of the keys in a command's batch to those in the batch.
cdef int batch_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, Slice command, Touched *touched) noexcept nogil
# Delete a pair with that deadline; *expired* says whether there was one.
cdef int pair_expire(MDB_cursor *cursor, Table *table, uint64_t deadline_ms, Slice key,
                     bint *expired) noexcept nogil
# Delete the pairs in the range of *query*; *previous* as above. *work* limits the pairs that are
# visited, NULL for no limit; when it is exhausted, some pairs may be deleted already. *step*, if
# not NULL, limits the number of pairs that are deleted, in key order; a large pair counts once more
# for each page that it fills. With *previous*, the range must fit into one step, else the result is
# PAIRS_TOO_MANY.
cdef int pairs_delete(MDB_txn *txn, MDB_dbi dbi, Table *table, const Query *query,
                      Buffer *previous, uint32_t number, Work *work, Step *step,
                      uint64_t *deleted) noexcept nogil
# Append the pairs that *query* selects to *out* as field *number*, one page at most.
cdef int pairs_read(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Query *query,
                    Buffer *out, uint32_t number, Work *work, uint64_t *count,
                    bint *more) noexcept nogil
# Delete pairs of a table that is no longer in the catalogue, until one of the two limits, which
# count down, is 0 or no pair is left.
cdef int pairs_discard(MDB_txn *txn, MDB_dbi dbi, uint64_t table, size_t *pairs_left,
                       size_t *bytes_left) noexcept nogil

cdef struct CommandStatus:      # the status of a command, besides its result message
    int code                    # gRPC code
    bint failure_branch         # of a transaction: the comparisons did not hold
    const char *text            # static; NULL if code is 0

# Set *status* for one of the codes above or WORK_*, and return 0. Any other *code* is returned, and
# ends the batch. *work* may be NULL if there was no limit.
cdef int status_from_code(int code, const Work *work, CommandStatus *status) noexcept nogil
