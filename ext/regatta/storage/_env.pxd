"""The only module that calls LMDB: environments, transactions, cursors and syncs.

LMDB is linked into this module only. Other modules use the wrappers below, which have the same
arguments and results as the lmdb.h functions they are named after.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint64_t

from regatta.base.measure._histogram cimport Histogram
from regatta.base.wire._buffer cimport Buffer
from regatta.storage._damage cimport Damage
from regatta.storage._holes cimport Holes
from regatta.storage._lmdb_h cimport (
    MDB_cursor, MDB_cursor_op, MDB_dbi, MDB_env, MDB_envinfo, MDB_path, MDB_stat, MDB_txn, MDB_val,
)
from regatta.storage._named_file cimport NamedFile
from regatta.storage._page_cache cimport CacheCheck

cdef enum:
    MAIN_DATABASE = 1           # LMDB's unnamed database, which lists the named ones
    NO_DATABASE = 0xFFFF        # LMDB rejects this handle

cdef struct Context:            # what code that has only a transaction needs of its environment
    uint64_t serial             # unique in the process
    MDB_dbi meta
    bint forces_compression     # of all values; see limits.forces_compression
    Buffer plain_writes         # of the write transaction; see `storage._compression_state`

cdef class Environment:
    cdef Context context
    cdef MDB_env *env           # NULL once closed
    cdef MDB_dbi data           # user keys, or log entries
    cdef MDB_dbi meta           # all other records
    cdef MDB_dbi history        # undo records and tombstones; NO_DATABASE until it is created
    cdef readonly str path      # path of the directory
    cdef readonly Damage damage     # damage found in the environment
    cdef bytes file_name        # path of data.mdb, for the storage threads
    cdef NamedFile file
    # Number of long-lived read transactions. After close(), the last one to end closes the
    # environment, because LMDB forbids closing it earlier.
    cdef size_t readers
    cdef bint closing
    cdef readonly Histogram sync_time       # durations of the data file's syncs
    cdef int descriptor         # descriptor of the data file; -1 if it is not open
    # Disk space to reserve after the last page of the file, and the offset up to which it is
    # reserved.
    cdef int64_t reserve_ahead_bytes, reserved_end
    cdef Holes holes
    cdef int64_t counted_bytes  # `_backed_bytes` at the last call of `take_growth_bytes`
    cdef object checkpoints     # a CheckpointFile, or None if each commit is synced
    cdef MDB_txn *pin           # read transaction that protects the newest checkpoint's pages
    cdef MDB_txn *doubtful_pin  # like pin, for a checkpoint whose sync has failed
    cdef MDB_txn *spare_pin     # reset; reserves a reader slot for the next checkpoint

    cdef void close_file(self) noexcept
    cdef int begin_reading(self, MDB_txn **txn) noexcept
    cdef void end_reading(self, MDB_txn *txn) noexcept

    cdef int _open_history(self, MDB_txn *txn, unsigned int flags) noexcept
    cdef int _reserve_reader(self, MDB_txn **txn) noexcept nogil
    cdef void _keep_spare(self, MDB_txn *pin) noexcept nogil
    cdef int _pin(self, MDB_txn **pinned, uint8_t *meta) noexcept nogil

    cdef int _free_spares(self) noexcept nogil
    cdef void _write_out(self) noexcept nogil
    cdef void _reserve_space(self) noexcept nogil
    cdef int64_t _file_bytes(self) noexcept nogil
    cdef int64_t _hole_bytes(self) noexcept nogil
    cdef int64_t _backed_bytes(self) noexcept nogil
    cdef int64_t _release(self, int64_t byte_count, bint includes_end) noexcept nogil

    # Release free pages if a write has failed with *code* for lack of space, and return whether to
    # retry it at once. Each call releases twice as much, until no page is left. *step_bytes* holds
    # that state, and starts as `reserve_ahead_bytes`. The caller has no write transaction.
    # Another program may take what is released. So unless it *is_last_resort*, a file without
    # holes only gets some if it has filled the disk itself.
    cdef bint make_space(self, int code, int64_t *step_bytes, bint is_last_resort) noexcept nogil

    # The approximate number of bytes that the next checkpoint has to write. For any thread.
    cdef size_t fresh_bytes(self) noexcept nogil
    # Whether enough has been written that a checkpoint is due.
    cdef bint checkpoint_is_due(self) noexcept nogil

    # Whether a batch may be retried after its commit or sync has failed with *code*. A failed sync
    # or write of the meta page is final: the kernel may have dropped the pages.
    cdef bint may_retry(self, int code) noexcept nogil

    # Whether the open file is still the one at its path. A deleted file can be written and synced
    # without an error.
    cdef bint is_in_place(self) noexcept nogil

cdef struct SyncStats:          # totals since the process started
    uint64_t count              # syncs that succeeded
    uint64_t total_ns           # time spent in them
    int failure                 # errno of the first failed sync; 0 if none has failed

cdef SyncStats sync_stats() noexcept nogil
# Sync a file, and record failures and durations as for LMDB's files. Returns 0 or an errno.
cdef int sync_file(int descriptor) noexcept nogil
# Record the durations of a file's syncs in *times*; None stops recording.
cdef void syncs_count(int descriptor, Histogram times) noexcept

cdef int env_info(MDB_env *env, MDB_envinfo *info) noexcept nogil
cdef int txn_begin(MDB_env *env, MDB_txn *parent, unsigned int flags, MDB_txn **txn) noexcept nogil
cdef int txn_commit(MDB_txn *txn) noexcept nogil
ctypedef int (*Ready)(void *context) noexcept nogil
# Write the pages, call *ready*, and commit. If *ready* fails, return its error instead.
cdef int txn_commit_when(MDB_txn *txn, Ready ready, void *context) noexcept nogil
cdef void txn_abort(MDB_txn *txn) noexcept nogil
cdef void txn_reset(MDB_txn *txn) noexcept nogil
cdef int txn_renew(MDB_txn *txn) noexcept nogil
# Check the pages of a read-only transaction before they are read; NULL ends that.
cdef void txn_check(MDB_txn *txn, CacheCheck *check) noexcept nogil
cdef size_t txn_id(MDB_txn *txn) noexcept nogil
cdef Context *txn_context(MDB_txn *txn) noexcept nogil
cdef int stat(MDB_txn *txn, MDB_dbi dbi, MDB_stat *stat) noexcept nogil
cdef int get(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value) noexcept nogil
cdef int put(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned int flags) noexcept nogil
cdef int delete(MDB_txn *txn, MDB_dbi dbi, MDB_val *key) noexcept nogil
cdef int cursor_open(MDB_txn *txn, MDB_dbi dbi, MDB_cursor **cursor) noexcept nogil
cdef int cursor_open_beside(MDB_cursor *other, MDB_cursor **cursor) noexcept nogil
cdef MDB_txn *cursor_txn(MDB_cursor *cursor) noexcept nogil
cdef void cursor_path(MDB_cursor *cursor, MDB_path *path) noexcept nogil
cdef void cursor_close(MDB_cursor *cursor) noexcept nogil
cdef int cursor_renew(MDB_txn *txn, MDB_cursor *cursor) noexcept nogil
cdef int cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op) noexcept nogil
cdef int cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned int flags) noexcept nogil
cdef int cursor_delete(MDB_cursor *cursor) noexcept nogil
ctypedef void (*Visit)(void *context, const MDB_val *key, const MDB_val *value) noexcept nogil
cdef int leaves_drop(MDB_cursor *cursor, MDB_val *end, size_t *pairs, size_t *left, Visit visit,
                     void *context) noexcept nogil
cdef void tree_abandon(MDB_txn *txn, MDB_dbi dbi) noexcept nogil
cdef const char *error_text(int code) noexcept nogil
