"""A storage thread: the only writer of an environment, which commits in batches.

Items that queue up while one batch is written and synced form the next one (group commit): the
slower the disk, the larger the batches.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, int64_t, uint32_t, uint64_t

from regatta.base.measure._histogram cimport Histogram
from regatta.base.wire._buffer cimport Buffer
from regatta.storage._env cimport Environment
from regatta.storage._lanes cimport Item, Lanes
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pthread_h cimport pthread_cond_t, pthread_mutex_t


cdef extern from * nogil:
    """
    #define load_acquire(cell) __atomic_load_n(cell, __ATOMIC_ACQUIRE)
    #define store_release(cell, value) __atomic_store_n(cell, value, __ATOMIC_RELEASE)
    """
    uint64_t load_acquire(uint64_t *cell)
    int load_acquire_int "load_acquire"(int *cell)
    void store_release(uint64_t *cell, uint64_t value)
    void store_release_int "store_release"(int *cell, int value)

cdef enum:
    ITEM_UNDONE = -40           # returned by write_item, besides 0, errno and LMDB's codes
    RETRY_WAIT_US = 200_000     # between attempts while the disk is full

    # Codes of failures that are neither LMDB's nor an errno.
    FILE_GONE = -1
    JOURNAL_GONE = -2

cdef class BatchWriter:
    cdef readonly Environment environment
    # The number of all items ever enqueued, and of those committed.
    cdef readonly uint64_t queued
    cdef readonly uint64_t done
    cdef readonly uint64_t batches
    # The memory taken by all items ever enqueued, and by those committed.
    cdef readonly uint64_t queued_bytes
    cdef readonly uint64_t done_bytes
    cdef readonly Histogram batch_time       # time to write, commit and sync a batch
    cdef int wake_descriptor
    cdef int failure_code       # 0 while the thread runs, else the error that ended it
    cdef int stalled_code       # why the current batch is being retried, or 0
    cdef bint closed
    cdef bint flushed
    cdef pthread_mutex_t lock   # guards filling, filling_after, queued, closed, flushed
    cdef pthread_cond_t filled
    cdef Buffer filling         # items enqueued since the thread last took some
    # The number of items that must be durable in the log before the items in *filling*, and those
    # taken last, may be committed.
    cdef uint64_t filling_after, taken_after
    # Only the storage thread uses the rest.
    cdef Lanes lanes            # queued items, in a single lane or in one for each group
    cdef bint in_one_lane       # use a single lane, which keeps all items in order
    cdef Item **picked          # the items of the current batch, in the order of writing
    cdef size_t picked_count, picked_capacity
    cdef size_t batch_size       # bytes of the items in the transaction
    cdef int64_t batch_ns_max   # how long a batch may take to fill

    cdef int enqueue(self, uint32_t kind, uint32_t entry_kind, uint64_t group, uint64_t index,
                     uint64_t term, const uint8_t *data, size_t size) except -1

    # Hooks for subclasses, called on the storage thread. They return 0 or an LMDB code.

    # Take ownership of newly enqueued items.
    cdef int take_in(self, Buffer taken) noexcept nogil
    # How long queued items may wait for more, to be written together.
    cdef int64_t linger_ns(self) noexcept nogil
    # Write one item. ITEM_UNDONE means that the item is rejected after it has changed something.
    # The transaction is then retried with the items up to this one, and write_item must reject it
    # without changes.
    cdef int write_item(self, MDB_txn *txn, const Item *item) noexcept nogil
    # *tried* is the number of items in the transaction.
    cdef int before_commit(self, MDB_txn *txn, size_t tried) noexcept nogil
    # Called after the pages are written and before readers can see them. An error aborts the batch.
    cdef int before_visible(self) noexcept nogil
    cdef int after_commit(self) noexcept nogil
    cdef void after_batch(self, int64_t took_ns) noexcept nogil     # `done` includes the batch
    # Record the duration of a batch.
    cdef void count_batch(self, int64_t took_ns) noexcept nogil
    cdef void after_abort(self) noexcept nogil
    cdef bint has_idle_work(self) noexcept nogil
    # Whether an item may take much longer than most.
    cdef bint is_heavy(self, const Item *item) noexcept nogil
    # Make the next write_item reject this item because of *code*. Returns False if it cannot be
    # rejected.
    cdef bint refuse_item(self, const Item *item, int code) noexcept nogil

    cdef void _wake(self) noexcept nogil
    cdef bint _take(self, int *code) noexcept nogil
    cdef void _wait_for_items(self) noexcept nogil
    cdef int _write_batch(self) noexcept nogil
    cdef int _verdict(self, int code) noexcept nogil
    cdef bint _refuse_first(self, int code) noexcept nogil
    cdef int _try_batch(self, size_t limit, size_t *tried) noexcept nogil
    cdef int _write_picked(self, MDB_txn *txn, size_t limit, size_t *tried) noexcept nogil
    cdef int _pick(self, MDB_txn *txn, size_t *tried) noexcept nogil
    cdef int _make_space_to_pick(self) noexcept nogil
    cdef void _finish_picked(self, size_t done) noexcept nogil
    cdef void _return_picked(self, size_t kept) noexcept nogil
