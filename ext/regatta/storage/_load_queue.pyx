from libc.string cimport memcpy, memset
from posix.unistd cimport close, usleep, write

import os

from regatta.base.clock cimport clock_ns
from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.storage._lanes cimport (
    Item, item_data, lanes_add, lanes_charge, lanes_free, lanes_pick, lanes_release, lanes_tidy,
)
from regatta.storage._page_cache cimport (
    MISSING_MAX, Extent, check_begin, check_trust, extents_load, extents_merge,
)
from regatta.storage._pthread_h cimport (
    pthread_cond_broadcast, pthread_cond_destroy, pthread_cond_init, pthread_cond_signal, pthread_cond_wait,
    pthread_mutex_destroy, pthread_mutex_init, pthread_mutex_lock, pthread_mutex_unlock,
)

from regatta.base import limits

cdef enum:
    WAITER_BYTES = 384          # of memory, besides the extents
    TURN_BYTES = 256 << 10      # of pages, after which a thread takes no further item
    TURN_ITEMS_MAX = 64
    BYTE_NS = 4                 # the cost of a byte in its lane, whose time slice thus has 256 KiB
    MEMORY_WAIT_US = 10_000

cdef struct Loaded:
    uint64_t number             # of the waiter
    size_t used_bytes

cdef size_t used_bytes_max = limits.disk_waiters_bytes_max

COUNT_NUMBERS = LOAD_COUNTS


cdef class PageWaiter:
    cpdef int resume(self) except -1:
        return 0

    cpdef int expire(self) except -1:
        return 0


cdef class LoadQueue:
    def __cinit__(self, *_arguments):
        pthread_mutex_init(&self.lock, NULL)
        pthread_cond_init(&self.filled, NULL)
        self.check.branches, self.waiters, self.wake = self.branches, {}, -1
        self.wake = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)

    def __init__(self, uint64_t[::1] counts not None):
        if counts.shape[0] < LOAD_COUNTS:
            raise ValueError(f"the counts need {LOAD_COUNTS} numbers")
        self.counts = counts

    def __dealloc__(self):
        lanes_free(&self.lanes)
        buffer_free(&self.added)
        buffer_free(&self.loaded)
        pthread_mutex_destroy(&self.lock)
        pthread_cond_destroy(&self.filled)
        if self.wake >= 0:
            close(self.wake)

    # On the event loop.

    def begin_read(self):
        check_begin(&self.check, False)

    @property
    def has_missed(self):
        return self.check.missing_count > 0

    cpdef bint add(self, PageWaiter waiter, size_t client, bint is_first) except -1:
        cdef size_t size = self.check.missing_count * sizeof(Extent)
        cdef Item item
        if self.is_closed or self.used_bytes + WAITER_BYTES + 2 * size > used_bytes_max:
            return False
        if buffer_reserve(&self.added, sizeof(item) + size) < 0:
            raise MemoryError
        if self.added.size == 0:
            self.flush_soon()
        if waiter.deadline_ns:
            self._watch(waiter.deadline_ns)
        waiter.extents, waiter.since_ns = (<const char *>self.check.missing)[:size], clock_ns()
        self.last_number += 1
        self.waiters[self.last_number] = waiter
        memset(&item, 0, sizeof(item))
        item.group, item.index, item.size = client // 64, self.last_number, size
        buffer_append(&self.added, &item, sizeof(item))
        buffer_append(&self.added, self.check.missing, size)
        self.used_bytes += WAITER_BYTES + 2 * size
        self.counts[WAITED_READS] += is_first
        return True

    cdef void _watch(self, int64_t deadline_ns):
        if self.next_deadline_ns == 0 or deadline_ns < self.next_deadline_ns:
            self.next_deadline_ns = deadline_ns
            self.expire_at(deadline_ns / 1e9)

    def flush(self):
        pthread_mutex_lock(&self.lock)
        lanes_add(&self.lanes, self.added, False)
        pthread_mutex_unlock(&self.lock)
        memset(&self.added, 0, sizeof(Buffer))
        pthread_cond_signal(&self.filled)

    def resume_loaded(self):
        cdef const Loaded *loaded
        cdef int64_t time_ns = clock_ns()
        cdef PageWaiter waiter
        cdef Buffer taken
        cdef list ready = []
        cdef size_t i
        pthread_mutex_lock(&self.lock)
        taken = self.loaded
        memset(&self.loaded, 0, sizeof(Buffer))
        pthread_mutex_unlock(&self.lock)
        loaded = <const Loaded *>taken.data
        try:
            for i in range(taken.size // sizeof(Loaded)):
                self.used_bytes -= loaded[i].used_bytes
                ready.append(self.waiters.pop(loaded[i].number, None))
        finally:
            buffer_free(&taken)
        check_begin(&self.check, False)     # for the current epoch
        for waiter in ready:
            if waiter is not None:
                trust(&self.check, waiter.extents)
                end_wait(self, waiter, time_ns)

    def expire_due(self):
        cdef int64_t time_ns = clock_ns(), next_ns = 0
        cdef PageWaiter waiter
        cdef list due = []
        for number, waiter in self.waiters.items():
            if 0 < waiter.deadline_ns <= time_ns:
                due.append(number)
            elif waiter.deadline_ns and (next_ns == 0 or waiter.deadline_ns < next_ns):
                next_ns = waiter.deadline_ns
        self.next_deadline_ns = 0
        if next_ns:
            self._watch(next_ns)
        for number in due:
            end_wait(self, self.waiters.pop(number), time_ns)

    def close(self):
        cdef dict waiters = self.waiters
        pthread_mutex_lock(&self.lock)
        self.is_closed = True
        pthread_cond_broadcast(&self.filled)
        pthread_mutex_unlock(&self.lock)
        self.waiters = {}
        for waiter in waiters.values():
            end_wait(self, waiter, clock_ns())

    # In the threads.

    def run(self):
        with nogil:
            while self._load_some(True):
                pass

    def load_some(self):
        return self._load_some(False)

    cdef bint _load_some(self, bint waits) noexcept nogil:
        """Load the pages of some items together. Returns False if there are none, or after `close`."""
        cdef Extent[MISSING_MAX + TURN_ITEMS_MAX] extents   # each has a page or more
        cdef Loaded[TURN_ITEMS_MAX] loaded
        cdef size_t count = 0, extent_count = 0, size = 0
        cdef uint64_t one = 1
        cdef bint is_first
        pthread_mutex_lock(&self.lock)
        while waits and not (self.lanes.count or self.is_closed):
            pthread_cond_wait(&self.filled, &self.lock)
        while self.lanes.count and size < TURN_BYTES and count < TURN_ITEMS_MAX and not self.is_closed:
            size += take(&self.lanes, &loaded[count], extents, &extent_count)
            count += 1
        lanes_tidy(&self.lanes)
        if self.lanes.count:
            pthread_cond_signal(&self.filled)
        pthread_mutex_unlock(&self.lock)
        if count == 0:
            return False
        extents_load(extents, extents_merge(extents, extent_count))
        pthread_mutex_lock(&self.lock)
        is_first = self.loaded.size == 0
        while buffer_append(&self.loaded, loaded, count * sizeof(Loaded)) < 0:
            usleep(MEMORY_WAIT_US)
        pthread_mutex_unlock(&self.lock)
        if is_first:
            write(self.wake, &one, sizeof(one))
        return True


cdef size_t take(Lanes *lanes, Loaded *loaded, Extent *extents, size_t *count) noexcept nogil:
    """Append the extents of the next item. Returns their size."""
    cdef Item *item = lanes_pick(lanes)
    cdef size_t size = 0
    memcpy(&extents[count[0]], item_data(item), item.size)
    for _ in range(item.size // sizeof(Extent)):
        size += extents[count[0]].size
        count[0] += 1
    loaded[0] = Loaded(item.index, WAITER_BYTES + 2 * item.size)
    lanes_charge(item, size * BYTE_NS)
    lanes_release(lanes, item)
    return size


cdef void trust(CacheCheck *check, bytes extents) noexcept:
    """Let the next attempt access the extents, so that it makes progress whatever the kernel reports."""
    cdef Extent extent
    cdef size_t i
    for i in range(len(extents) // sizeof(Extent)):
        memcpy(&extent, <const char *>extents + i * sizeof(Extent), sizeof(Extent))
        check_trust(check, extent)


cdef void end_wait(LoadQueue queue, PageWaiter waiter, int64_t time_ns) noexcept:
    # An exception is logged by Python's unraisable hook, and affects no other read.
    queue.counts[WAITED_NS] += time_ns - waiter.since_ns
    if 0 < waiter.deadline_ns <= time_ns:
        waiter.expire()
    else:
        waiter.resume()
