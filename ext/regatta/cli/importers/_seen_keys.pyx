"""Finds duplicate keys in bounded memory."""
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from regatta.base.wire._reader cimport Slice
from regatta.cli.formats._puts cimport Entry, Puts

cdef extern from *:
    void __builtin_prefetch(const void *address)

cdef enum:
    PREFETCHED = 8              # keys of lookahead, since the table is larger than the CPU's cache


cdef inline uint64_t *slot_of(uint64_t *slots, size_t mask, uint64_t hash) noexcept:
    cdef size_t at = hash & mask
    while slots[at] and slots[at] != hash:
        at = (at + 1) & mask
    return &slots[at]


cdef class SeenKeys:
    cdef uint64_t *_slots       # a hash table of the keys' hashes; NULL once the limit is passed
    cdef size_t _mask, _count, _count_max
    cdef bytes _last
    cdef bint _is_sorted

    def __cinit__(self, size_t count_max):
        self._count_max, self._last, self._is_sorted = count_max, b"", True
        self._resize(1024)

    def __dealloc__(self):
        free(self._slots)

    cdef int _resize(self, size_t size) except -1:
        cdef uint64_t *slots = <uint64_t *>calloc(size, sizeof(uint64_t))
        cdef size_t at
        if slots == NULL:
            raise MemoryError
        for at in range(self._mask + 1 if self._slots else 0):
            if self._slots[at]:
                slot_of(slots, size - 1, self._slots[at])[0] = self._slots[at]
        free(self._slots)
        self._slots, self._mask = slots, size - 1
        return 0

    cdef bint _is_new(self, uint64_t hash) except -1:
        cdef uint64_t *slot = slot_of(self._slots, self._mask, hash)
        cdef bint is_new = not slot[0]
        slot[0] = hash
        if self._count == self._count_max:
            free(self._slots)
            self._slots = NULL
            return is_new
        self._count += is_new
        if self._count > (self._mask + 1) // 2:
            self._resize(2 * (self._mask + 1))
        return is_new

    def add(self, Puts puts not None):
        cdef Py_ssize_t index, count = 0, first = 0
        cdef Slice key, last = Slice(self._last, len(self._last))
        cdef Entry *entry
        cdef int order
        for index in range(puts.count):
            entry = puts.entry(index)
            if self._slots and index + PREFETCHED < puts.count:
                __builtin_prefetch(&self._slots[entry[PREFETCHED].hash & self._mask])
            if self._slots and not self._is_new(entry.hash):
                first = first if count else index
                count += 1
            if self._is_sorted:
                key = puts.key_of(entry)
                order = memcmp(key.data, last.data, min(key.size, last.size))
                self._is_sorted = order > 0 or (order == 0 and key.size > last.size)
                last = key
        self._last = last.data[:last.size]
        return count, first

    @property
    def may_miss(self):
        return self._slots == NULL and not self._is_sorted
