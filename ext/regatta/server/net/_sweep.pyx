cimport cython

import logging

from regatta.base import limits

from regatta.base.http2._budget cimport Budget, budget_is_spent, budget_used, process_budget
from regatta.base.http2._linked_list cimport link_alone, link_append, link_init, link_remove
from regatta.base.http2._stream cimport streams_trim

cdef extern from "malloc.h" nogil:
    int malloc_trim(size_t)

cdef enum:
    TRIMMED_BYTES_MIN = 32 << 20        # less free memory is not worth a call of malloc_trim

cdef double interval_s = limits.sweep_interval_s
cdef double SLICE_INTERVAL_S = 0.01     # between the slices of one round
cdef double LOG_INTERVAL_S = 10.0       # between log lines about closed connections
cdef double STUCK_S = 3.0               # connections stalled for this long are closed first
cdef Py_ssize_t streams_max = limits.sweep_streams_max
cdef size_t evicted_bytes_min = limits.evicted_bytes_min

cdef Budget *budget = process_budget()

logger = logging.getLogger("server")


def return_memory():
    with nogil:
        malloc_trim(0)


cdef class SweptConnection:
    def __cinit__(self, *_arguments):
        link_init(&self.link, <void *>self)

    def __dealloc__(self):
        link_remove(&self.link)

    cdef Py_ssize_t check(self, double now) except -1:
        return 0

    cdef size_t held(self) noexcept:
        return 0

    cdef double progress_s(self) noexcept:
        return 0.0

    cdef int evict(self) except -1:
        return 0


@cython.final
cdef class Sweeper:
    def __cinit__(self, object loop):
        self.loop = loop
        link_init(&self.members, NULL)

    cdef int watch(self, SweptConnection connection) except -1:
        if not link_alone(&connection.link):
            return 0
        link_append(&self.members, &connection.link)
        self.member_count += 1
        if not self.is_scheduled:
            self.is_scheduled = True
            self.left_count = 0
            self.loop.call_later(interval_s, self.sweep)
        return 0

    cdef void unwatch(self, SweptConnection connection) noexcept:
        if not link_alone(&connection.link):
            link_remove(&connection.link)
            self.member_count -= 1

    def sweep(self):
        cdef double now = self.loop.time()
        cdef Py_ssize_t checked = 0, count
        cdef SweptConnection connection
        self.peak_bytes = max(self.peak_bytes, budget_used(budget))
        if self.left_count == 0:
            self.left_count = self.member_count
        while self.left_count > 0 and checked < streams_max and not link_alone(&self.members):
            connection = <SweptConnection>self.members.after.owner
            self.left_count -= 1
            link_remove(&connection.link)
            link_append(&self.members, &connection.link)
            count = connection.check(now)
            checked += 1 + count
            if count == 0:
                self.unwatch(connection)
        if link_alone(&self.members):
            self.left_count = 0
        self.trim_memory()
        self.is_scheduled = not link_alone(&self.members)
        if self.is_scheduled:
            self.loop.call_later(SLICE_INTERVAL_S if self.left_count else interval_s, self.sweep)

    cdef int trim_memory(self) except -1:
        """Return memory to the system after a spike, once most of it is free again."""
        cdef size_t used = budget_used(budget)
        if self.peak_bytes < used + TRIMMED_BYTES_MIN or used > self.peak_bytes // 2:
            return 0
        self.peak_bytes = used
        streams_trim()
        # In a thread, since releasing gigabytes is slow.
        self.loop.run_in_executor(None, return_memory)
        return 0

    cdef int evict_soon(self) except -1:
        if not self.evicting:
            self.evicting = True
            self.loop.call_soon(self.evict)
        return 0

    def evict(self):
        cdef double now = self.loop.time()
        cdef size_t goal = budget.bytes_max - budget.bytes_max // 8
        cdef size_t used = budget_used(budget)
        cdef Link *link = &self.members
        cdef SweptConnection connection
        cdef double idle_s
        cdef list found = []
        self.evicting = False
        if not budget_is_spent(budget):
            return
        self.peak_bytes = max(self.peak_bytes, used)
        while link.after != &self.members:
            link = link.after
            connection = <SweptConnection>link.owner
            if connection.held() >= evicted_bytes_min:
                idle_s = now - (connection.progress_s() or now)
                # Stuck connections come first.
                found.append((idle_s >= STUCK_S, connection.held() * (1 + idle_s), len(found),
                              connection))
        found.sort(reverse=True)
        for _, _, _, connection in found:
            if used <= goal:
                break
            used -= min(connection.held(), used)
            connection.evict()
            budget.evictions += 1
            self.unlogged_count += 1
        if self.unlogged_count and (self.logged_s == 0.0 or now - self.logged_s >= LOG_INTERVAL_S):
            logger.warning("memory for requests and responses is used up: closed %d connections "
                           "with the most memory and the least progress", self.unlogged_count)
            self.logged_s, self.unlogged_count = now, 0
