from libc.stdlib cimport calloc, free

cdef extern from *:
    enum: __ATOMIC_ACQUIRE
    enum: __ATOMIC_RELEASE
    enum: __ATOMIC_RELAXED
    uint64_t __atomic_load_n(const uint64_t *cell, int order) nogil
    void __atomic_store_n(uint64_t *cell, uint64_t value, int order) nogil
    void __atomic_thread_fence(int order) nogil


cdef inline size_t home_of(uint64_t group, size_t capacity) noexcept nogil:
    """Return a group's home slot. The hash spreads consecutive ids."""
    return (group * <uint64_t>0x9E3779B97F4A7C15 >> 32) & (capacity - 1)


cdef Leader *slot_of(Leader *slots, size_t capacity, uint64_t group) noexcept nogil:
    """Return the group's slot, or the free slot where it would be inserted."""
    cdef size_t i = home_of(group, capacity)
    while slots[i].group != group and slots[i].group != 0:
        i = (i + 1) & (capacity - 1)
    return &slots[i]


cdef inline Leader *slots_of(Page *page) noexcept nogil:
    return <Leader *>(page + 1)


cdef class Leaders:
    """Term and leader of every group. Updates and native reads must use the same thread."""

    def __dealloc__(self):
        free(self.slots)

    cpdef bint set(self, uint64_t group, uint64_t term, uint64_t node, bint may_lag=False) except -1:
        """Set the term and leader of *group* (nonzero). Return whether anything changed."""
        cdef Leader *slot
        cdef uint64_t current_ns = 0
        if 2 * (self.count + 1) > self.capacity:
            self._grow()
        slot = slot_of(self.slots, self.capacity, group)
        if slot.group == 0:
            self.count += 1
        elif slot.term == term and slot.node == node and (slot.current_ns != 0) == may_lag:
            return False
        if may_lag:
            current_ns = max(slot.current_ns, <uint64_t>1)     # an earlier time stays valid
        slot.group, slot.term, slot.node, slot.current_ns = group, term, node, current_ns
        if self.page != NULL:
            self._share(slot)
        return True

    def note_current(self, uint64_t group, uint64_t time_ns):
        """Record that this node has applied all writes acknowledged at *time_ns*."""
        cdef Leader *slot
        if self.capacity:
            slot = slot_of(self.slots, self.capacity, group)
            if slot.current_ns != 0 and slot.current_ns < time_ns:
                slot.current_ns = time_ns
                if self.page != NULL:
                    self._share(slot)

    def is_current(self, uint64_t group, int64_t since_ns):
        """Return whether this node has applied all writes acknowledged at *since_ns*."""
        return self.was_current(group, since_ns)

    def confirmed_ns(self, uint64_t group):
        """Return the latest time that was passed to note_current, 0 if there is none."""
        cdef uint64_t time_ns = self.find(group).current_ns
        return time_ns if time_ns > 1 else 0

    def bound_age(self, double seconds):
        """Set the maximum data age for handlers created from now on."""
        self.age_ns_max = <uint64_t>(seconds * 1e9)

    def get(self, uint64_t group):
        """Return a group's (term, leader), or zeroes for an unknown group."""
        cdef Leader found = self.find(group)
        return found.term, found.node

    def share(self, uint64_t[::1] memory not None):
        """Copy everything to *memory*, now and after each change, for SharedLeaders.

        Groups that do not fit are omitted. Between a quarter and half of *memory* is usable.
        """
        cdef size_t capacity = 1
        cdef size_t i
        cdef size_t free_bytes = memory.shape[0] * sizeof(uint64_t) - sizeof(Page)
        while 2 * capacity * sizeof(Leader) <= free_bytes:
            capacity *= 2
        self.memory, self.page = memory.base, <Page *>&memory[0]
        self.page.capacity = capacity
        for i in range(self.capacity):
            if self.slots[i].group != 0:
                self._share(&self.slots[i])

    cdef Leader find(self, uint64_t group) noexcept nogil:
        cdef Leader unknown
        if self.capacity:
            return slot_of(self.slots, self.capacity, group)[0]
        unknown.group = unknown.term = unknown.node = unknown.current_ns = 0
        return unknown

    cdef bint was_current(self, uint64_t group, int64_t since_ns) noexcept nogil:
        cdef Leader known = self.find(group)
        if known.group == 0:
            return False
        return known.current_ns == 0 or known.current_ns > 1 and <int64_t>known.current_ns >= since_ns

    cdef uint64_t changes(self) noexcept nogil:
        return __atomic_load_n(&self.page.writes, __ATOMIC_ACQUIRE) if self.page != NULL else 0

    cdef int _share(self, const Leader *known) noexcept nogil:
        cdef Page *page = self.page
        cdef Leader *slot = slot_of(slots_of(page), page.capacity, known.group)
        if slot.group == 0:
            if 2 * (self.page_count + 1) > page.capacity:
                return 0
            self.page_count += 1
        __atomic_store_n(&page.writes, page.writes + 1, __ATOMIC_RELAXED)
        __atomic_thread_fence(__ATOMIC_RELEASE)
        __atomic_store_n(&slot.group, known.group, __ATOMIC_RELAXED)
        __atomic_store_n(&slot.term, known.term, __ATOMIC_RELAXED)
        __atomic_store_n(&slot.node, known.node, __ATOMIC_RELAXED)
        __atomic_store_n(&slot.current_ns, known.current_ns, __ATOMIC_RELAXED)
        __atomic_store_n(&page.writes, page.writes + 1, __ATOMIC_RELEASE)
        return 0

    cdef int _grow(self) except -1:
        cdef size_t old_capacity = self.capacity
        cdef Leader *old = self.slots
        cdef size_t capacity = max(2 * old_capacity, <size_t>16)
        cdef Leader *grown = <Leader *>calloc(capacity, sizeof(Leader))
        cdef size_t i
        if grown == NULL:
            raise MemoryError
        self.slots, self.capacity = grown, capacity
        for i in range(old_capacity):
            if old[i].group != 0:
                slot_of(grown, capacity, old[i].group)[0] = old[i]
        free(old)
        return 0


# Not final: Cython would then call `set` with pointers of the wrong types.
cdef class SharedLeaders(Leaders):
    """Read-only, single-threaded view of what another process publishes with Leaders.share()."""

    def __cinit__(self, uint64_t[::1] memory not None):
        self.memory, self.page = memory.base, <Page *>&memory[0]

    cpdef bint set(self, uint64_t group, uint64_t term, uint64_t node, bint may_lag=False) except -1:
        """Raise TypeError: only the owning process may change the leaders."""
        raise TypeError("cannot modify leaders that belong to another process")

    cdef Leader find(self, uint64_t group) noexcept nogil:
        cdef uint64_t writes
        cdef Leader found
        while True:
            writes = __atomic_load_n(&self.page.writes, __ATOMIC_ACQUIRE)
            found = self._read(group)
            __atomic_thread_fence(__ATOMIC_ACQUIRE)
            if not writes & 1 and __atomic_load_n(&self.page.writes, __ATOMIC_RELAXED) == writes:
                return found

    cdef Leader _read(self, uint64_t group) noexcept nogil:
        cdef Leader *slots = slots_of(self.page)
        cdef size_t capacity = self.page.capacity
        cdef size_t i = home_of(group, capacity)
        cdef size_t _looked_at
        cdef Leader found
        found.group = found.term = found.node = found.current_ns = 0
        for _looked_at in range(capacity):
            found.group = __atomic_load_n(&slots[i].group, __ATOMIC_RELAXED)
            if found.group == group or found.group == 0:
                break
            i = (i + 1) & (capacity - 1)
        if found.group == group:
            found.term = __atomic_load_n(&slots[i].term, __ATOMIC_RELAXED)
            found.node = __atomic_load_n(&slots[i].node, __ATOMIC_RELAXED)
            found.current_ns = __atomic_load_n(&slots[i].current_ns, __ATOMIC_RELAXED)
        return found
