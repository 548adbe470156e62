"""The tables in which damage was found, readable without the GIL and by other processes."""
from libc.stdint cimport uint64_t

cdef enum:
    DAMAGE_RANGES_MAX = 63
    DAMAGE_WORDS = 1 + 2 * DAMAGE_RANGES_MAX    # range count, then first and last id of each

cdef extern from *:
    enum: __ATOMIC_ACQUIRE
    enum: __ATOMIC_RELEASE
    uint64_t __atomic_load_n(const uint64_t *cell, int order) nogil
    void __atomic_store_n(uint64_t *cell, uint64_t value, int order) nogil

cdef class Damage:
    cdef uint64_t[DAMAGE_WORDS] own
    cdef uint64_t *words        # points to *own*, or to another process's shared memory
    cdef uint64_t *page         # memory shared with other processes, or NULL
    cdef object memory          # keeps the memory of *words* or *page* alive

    cdef int _write(self, uint64_t *words, uint64_t i, uint64_t first, uint64_t last) noexcept

cdef inline bint damage_covers(const uint64_t *words, uint64_t table) noexcept nogil:
    cdef uint64_t i
    for i in range(__atomic_load_n(words, __ATOMIC_ACQUIRE)):
        if words[1 + 2 * i] <= table <= words[2 + 2 * i]:
            return True
    return False
