from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t
from libc.stdlib cimport free, realloc
from libc.string cimport memset
from posix.unistd cimport read, usleep, write

from regatta.base._time_h cimport timespec
from regatta.base.clock cimport clock_ns
from regatta.base.measure._histogram cimport Histogram, now_ns
from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.storage._env cimport error_text, sync_stats, txn_abort, txn_begin, txn_commit_when
from regatta.storage._lanes cimport (
    item_size, lanes_add, lanes_charge, lanes_free, lanes_pick, lanes_release, lanes_return,
    lanes_tidy,
)
from regatta.storage._lmdb_h cimport (
    MDB_BAD_TXN, MDB_BAD_VALSIZE, MDB_CURSOR_FULL, MDB_INCOMPATIBLE, MDB_KEYEXIST, MDB_NOTFOUND,
    MDB_PAGE_FULL, MDB_TXN_FULL,
)
from regatta.storage._pthread_h cimport (
    monotonic_cond_init, pthread_cond_destroy, pthread_cond_signal, pthread_cond_timedwait,
    pthread_cond_wait, pthread_mutex_destroy, pthread_mutex_init, pthread_mutex_lock,
    pthread_mutex_unlock,
)

from regatta.base import limits
from regatta.base.measure import disk_bounds_s

cdef enum:
    VERDICT_FINAL = 0           # the thread ends
    VERDICT_WAIT = 1            # retry when there may be more disk space or memory
    VERDICT_SHRINK = 2          # retry with half the items; a single item is rejected
    VERDICT_UNDO = 3            # retry; write_item rejects the item

cdef enum:
    WAITS_BEFORE_RELEASE = 5    # a checkpoint, or a retry without history, may end a stall first

cdef size_t commit_batch_bytes_max = limits.commit_batch_bytes_max
cdef int64_t batch_ns_light = int(limits.commit_batch_fill_s_light * 1e9)


def clear_wake(int descriptor):
    cdef uint64_t count
    read(descriptor, &count, sizeof(count))


cdef class BatchWriter:
    """Base of the two storage threads; subclasses define how an item is written.

    *wake_descriptor* is an eventfd that is written after each batch and on failure.
    """

    def __cinit__(self, Environment environment not None, int wake_descriptor):
        self.environment = environment
        self.wake_descriptor = wake_descriptor
        self.batch_time = Histogram(disk_bounds_s)
        self.batch_ns_max = int(limits.commit_batch_fill_s_max * 1e9)
        pthread_mutex_init(&self.lock, NULL)
        monotonic_cond_init(&self.filled)

    def __dealloc__(self):
        self._return_picked(0)
        lanes_free(&self.lanes)
        free(self.picked)
        buffer_free(&self.filling)
        pthread_mutex_destroy(&self.lock)
        pthread_cond_destroy(&self.filled)

    @property
    def committed(self):
        """The number of items committed, and synced if the environment syncs its commits."""
        return load_acquire(&self.done)

    @property
    def failure(self):
        """The error that stopped the thread permanently, or None."""
        cdef int code = load_acquire_int(&self.failure_code)
        if code == 0:
            return None
        if code == FILE_GONE or code == JOURNAL_GONE:
            name = "data.mdb" if code == FILE_GONE else "journal"
            return f"{self.environment.path}/{name} was deleted or replaced while it was in use"
        cdef int sync_errno = sync_stats().failure
        what = "a sync failed" if sync_errno else "a write failed"
        text = error_text(sync_errno if sync_errno else code).decode()
        return f"{what} in {self.environment.path}: {text}"

    @property
    def stalled(self):
        """Why the current batch is being retried, or None."""
        cdef int code = load_acquire_int(&self.stalled_code)
        return error_text(code).decode() if code else None

    @property
    def wants_checkpoint(self):
        """Whether enough was written since the last checkpoint that the next one is due."""
        return self.environment.checkpoint_is_due()

    def checkpoint(self):
        """Make all committed items durable, and return their number.

        Call from one thread at a time. Raises what `Environment.checkpoint` raises.
        """
        cdef uint64_t done = load_acquire(&self.done)
        self.environment.checkpoint()
        return done

    def flush(self):
        """Let the thread write the items enqueued so far. Without a flush they wait."""
        cdef bint has_items
        pthread_mutex_lock(&self.lock)
        # Without items the flag would stay set, and release the next ones before their own flush.
        has_items = self.filling.size > 0
        self.flushed |= has_items
        pthread_mutex_unlock(&self.lock)
        if has_items:
            pthread_cond_signal(&self.filled)

    def close(self):
        """Make the thread write all enqueued items and then exit."""
        pthread_mutex_lock(&self.lock)
        self.closed = True
        pthread_cond_signal(&self.filled)
        pthread_mutex_unlock(&self.lock)

    def run(self):
        """Run the storage thread until close() or a failure, without the GIL."""
        cdef int code = 0
        with nogil:
            while code == 0 and self._take(&code):
                if code == 0 and (self.closed or self.linger_ns() <= 0):
                    code = self._write_batch()
                if code != 0:
                    store_release_int(&self.failure_code, code)
                    self._wake()

    @property
    def has_input(self):
        """Whether `take_input` has items to take."""
        return (self.flushed or self.closed) and self.filling.size > 0

    @property
    def has_work(self):
        """Whether `write_batch` has anything to write."""
        return self.lanes.count > 0 or self.has_idle_work()

    def take_input(self):
        """Take the flushed items. With `write_batch`, it lets a simulation replace `run`."""
        if self.has_input:
            self._take(&self.failure_code)

    def write_batch(self, bint is_single):
        """Commit the items that were taken, or only the next one if *is_single*."""
        cdef int64_t usual_ns = self.batch_ns_max
        self.batch_ns_max = 0 if is_single else usual_ns
        self.failure_code = self.failure_code or self._write_batch()
        self.batch_ns_max = usual_ns

    cdef int enqueue(self, uint32_t kind, uint32_t entry_kind, uint64_t group, uint64_t index,
                     uint64_t term, const uint8_t *data, size_t size) except -1:
        cdef Item item
        cdef uint64_t zero = 0
        cdef size_t taken
        cdef int code
        memset(&item, 0, sizeof(item))
        item.kind, item.entry_kind = kind, entry_kind
        item.group, item.index, item.term, item.size = group, index, term, size
        taken = item_size(&item)
        pthread_mutex_lock(&self.lock)
        code = buffer_reserve(&self.filling, taken)
        if code == 0:
            buffer_append(&self.filling, &item, sizeof(Item))
            buffer_append(&self.filling, data, size)
            buffer_append(&self.filling, &zero, taken - sizeof(Item) - size)
            self.queued += 1
            self.queued_bytes += taken
        pthread_mutex_unlock(&self.lock)
        if code < 0:
            raise MemoryError
        return 0

    cdef void _wake(self) noexcept nogil:
        cdef uint64_t one = 1
        write(self.wake_descriptor, &one, sizeof(one))

    cdef bint _take(self, int *code) noexcept nogil:
        """Wait for items and take them. Returns False once the writer is closed and none are left.

        *code* is set to what `take_in` returns.
        """
        cdef Buffer taken
        cdef bint closed
        memset(&taken, 0, sizeof(taken))
        pthread_mutex_lock(&self.lock)
        while not (self.closed or (self.lanes.count and self.linger_ns() <= 0)
                   or self.has_idle_work() or (self.flushed and self.filling.size)):
            self._wait_for_items()
        if self.flushed or self.closed:
            taken, self.filling = self.filling, self.lanes.spare
            memset(&self.lanes.spare, 0, sizeof(Buffer))
            self.flushed = False
            self.taken_after = self.filling_after
        closed = self.closed
        pthread_mutex_unlock(&self.lock)
        code[0] = self.take_in(taken)
        return code[0] != 0 or self.lanes.count > 0 or not closed

    cdef void _wait_for_items(self) noexcept nogil:
        """Wait until items are flushed, or the queued ones have waited long enough."""
        cdef timespec until
        cdef int64_t until_ns
        if self.lanes.count == 0:
            pthread_cond_wait(&self.filled, &self.lock)
            return
        until_ns = now_ns() + self.linger_ns()
        until.tv_sec, until.tv_nsec = until_ns // 1_000_000_000, until_ns % 1_000_000_000
        pthread_cond_timedwait(&self.filled, &self.lock, &until)

    cdef int _write_batch(self) noexcept nogil:
        """Commit one batch. Returns 0, or the code of a fatal error.

        After an error caused by an item, the batch is halved and retried, down to a single item,
        which is then rejected. When disk space or memory is short, the batch is retried until it
        succeeds or close() is called.
        """
        cdef int code, verdict
        cdef size_t limit = 0       # how many items to write again; 0 picks a new batch
        cdef size_t tried
        cdef int64_t begun_ns = now_ns()    # includes failed attempts, but no waits
        cdef int64_t release_bytes = self.environment.reserve_ahead_bytes
        cdef size_t wait_count = 0
        while True:
            code = self._try_batch(limit, &tried)
            if code == 0:
                break
            self.after_abort()
            verdict = self._verdict(code)
            if verdict == VERDICT_WAIT and self.environment.make_space(
                    code, &release_bytes, wait_count >= WAITS_BEFORE_RELEASE):
                limit = limit or self.picked_count
                continue
            if verdict == VERDICT_FINAL or (verdict == VERDICT_WAIT and self.closed):
                return code
            if verdict == VERDICT_UNDO:
                limit = tried
            elif verdict == VERDICT_WAIT and code != ENOMEM:
                limit = limit or self.picked_count
            else:
                limit = max(tried // 2, <size_t>1)
            if verdict == VERDICT_SHRINK and tried <= 1 and not self._refuse_first(code):
                return code
            if verdict == VERDICT_WAIT and (code != ENOMEM or tried <= 1):
                store_release_int(&self.stalled_code, code)
                self._wake()
                usleep(RETRY_WAIT_US)
                wait_count += 1
                begun_ns, release_bytes = now_ns(), self.environment.reserve_ahead_bytes
        code = self.after_commit() if self.environment.is_in_place() else FILE_GONE
        if code != 0:
            return code
        if load_acquire_int(&self.stalled_code):
            store_release_int(&self.stalled_code, 0)
            self._wake()
        self._finish_picked(tried)
        store_release(&self.done, self.done + tried)
        self.after_batch(now_ns() - begun_ns)
        return 0

    cdef int _verdict(self, int code) noexcept nogil:
        if code == ITEM_UNDONE:
            return VERDICT_UNDO
        if sync_stats().failure != 0:
            return VERDICT_FINAL
        if code == ENOMEM or self.environment.may_retry(code):
            return VERDICT_WAIT
        # An item's changes do not fit into a transaction, or LMDB cannot make them. All other
        # errors, such as a damaged page or a closed environment, are fatal.
        if (code == MDB_TXN_FULL or code == MDB_CURSOR_FULL or code == MDB_PAGE_FULL
                or code == MDB_BAD_VALSIZE or code == MDB_BAD_TXN or code == MDB_KEYEXIST
                or code == MDB_NOTFOUND or code == MDB_INCOMPATIBLE):
            return VERDICT_SHRINK
        return VERDICT_FINAL

    cdef bint _refuse_first(self, int code) noexcept nogil:
        return self.picked_count > 0 and self.refuse_item(self.picked[0], code)

    cdef int _try_batch(self, size_t limit, size_t *tried) noexcept nogil:
        """Write items and commit: the first *limit* picked ones, or new ones while there is time.

        *tried* is set to the number of items attempted.
        """
        cdef MDB_txn *txn = NULL
        cdef int code = txn_begin(self.environment.env, NULL, 0, &txn)
        tried[0] = 0
        if code != 0:
            return code
        self.batch_size = 0
        code = self._write_picked(txn, limit, tried) if limit else self._pick(txn, tried)
        if code == 0:
            code = self.before_commit(txn, tried[0])
        if code != 0:
            txn_abort(txn)
            return code
        return txn_commit_when(txn, is_ready, <void *>self)

    cdef int _write_picked(self, MDB_txn *txn, size_t limit, size_t *tried) noexcept nogil:
        cdef size_t i
        cdef int code = 0
        for i in range(min(limit, self.picked_count)):
            tried[0] += 1
            self.batch_size += item_size(self.picked[i])
            code = self.write_item(txn, self.picked[i])
            if code != 0:
                break
        return code

    cdef int _pick(self, MDB_txn *txn, size_t *tried) noexcept nogil:
        """Write queued items, each lane in its turn, until the batch is full."""
        cdef Item *item
        cdef int64_t begun_ns = clock_ns()
        cdef int64_t before_ns = begun_ns, after_ns
        cdef int code = 0
        self.picked_count = 0
        while code == 0 and self.batch_size < commit_batch_bytes_max:
            if self._make_space_to_pick() < 0:
                return 0 if tried[0] else ENOMEM
            item = lanes_pick(&self.lanes)
            if item == NULL:
                break
            # A potentially slow item is only started early in a batch.
            if before_ns - begun_ns > batch_ns_light and self.is_heavy(item):
                lanes_return(&self.lanes, item)
                break
            self.picked[self.picked_count] = item
            self.picked_count += 1
            tried[0] += 1
            self.batch_size += item_size(item)
            code = self.write_item(txn, item)
            after_ns = clock_ns()
            lanes_charge(item, after_ns - before_ns)
            before_ns = after_ns
            if after_ns - begun_ns >= self.batch_ns_max:
                break
        return code

    cdef int _make_space_to_pick(self) noexcept nogil:
        cdef size_t capacity = max(2 * self.picked_capacity, <size_t>256)
        cdef Item **grown
        if self.picked_count < self.picked_capacity:
            return 0
        grown = <Item **>realloc(self.picked, capacity * sizeof(Item *))
        if grown == NULL:
            return -1
        self.picked, self.picked_capacity = grown, capacity
        return 0

    cdef void _finish_picked(self, size_t done) noexcept nogil:
        """Release the first *done* items, which are committed, and requeue the others."""
        cdef size_t i
        self._return_picked(done)
        for i in range(done):
            self.done_bytes += item_size(self.picked[i])
            lanes_release(&self.lanes, self.picked[i])
        self.picked_count = 0
        lanes_tidy(&self.lanes)

    cdef void _return_picked(self, size_t kept) noexcept nogil:
        while self.picked_count > kept:
            self.picked_count -= 1
            lanes_return(&self.lanes, self.picked[self.picked_count])

    cdef int write_item(self, MDB_txn *txn, const Item *item) noexcept nogil:
        return ENOMEM           # overridden by subclasses

    cdef int take_in(self, Buffer taken) noexcept nogil:
        lanes_add(&self.lanes, taken, self.in_one_lane)
        return 0

    cdef int64_t linger_ns(self) noexcept nogil:
        return 0

    cdef int before_commit(self, MDB_txn *txn, size_t tried) noexcept nogil:
        return 0

    cdef int before_visible(self) noexcept nogil:
        return 0

    cdef int after_commit(self) noexcept nogil:
        return 0

    cdef void after_batch(self, int64_t took_ns) noexcept nogil:
        self.count_batch(took_ns)
        self._wake()

    cdef void count_batch(self, int64_t took_ns) noexcept nogil:
        self.batches += 1
        self.batch_time.add_ns(took_ns, 1)

    cdef void after_abort(self) noexcept nogil:
        pass

    cdef bint has_idle_work(self) noexcept nogil:
        return False

    cdef bint is_heavy(self, const Item *item) noexcept nogil:
        return False

    cdef bint refuse_item(self, const Item *item, int code) noexcept nogil:
        return False


cdef int is_ready(void *writer) noexcept nogil:
    return (<BatchWriter>writer).before_visible()
