cimport cython
from libc.string cimport memset

SHARED_WORDS = DAMAGE_WORDS     # size of the memory that share() needs


cdef uint64_t *words_in(uint64_t[::1] memory) except NULL:
    if memory.shape[0] < DAMAGE_WORDS:
        raise ValueError(f"damage memory has {memory.shape[0]} words, needs {DAMAGE_WORDS}")
    return &memory[0]


@cython.final
cdef class Damage:
    """Id ranges of the tables that may have damaged records.

    Ranges are never removed, since an emptied table gets a new id. If *memory* is given, another
    process fills it with share(), and only that process can add ranges.
    """

    def __cinit__(self, uint64_t[::1] memory=None):
        memset(self.own, 0, sizeof(self.own))
        self.words = self.own
        if memory is not None:
            self.memory, self.words = memory.base, words_in(memory)

    def add(self, uint64_t first, uint64_t last):
        """Add the ids from *first* to *last*. With too many ranges, the last one is extended."""
        cdef uint64_t i
        if self.words != self.own:
            raise TypeError("cannot add ranges: another process owns this Damage")
        if self.own[0] < DAMAGE_RANGES_MAX:
            i = self.own[0]
        else:
            i = DAMAGE_RANGES_MAX - 1
            first, last = min(first, self.own[1 + 2 * i]), max(last, self.own[2 + 2 * i])
        self._write(self.own, i, first, last)
        if self.page != NULL:
            self._write(self.page, i, first, last)

    cdef int _write(self, uint64_t *words, uint64_t i, uint64_t first, uint64_t last) noexcept:
        words[1 + 2 * i], words[2 + 2 * i] = first, last
        __atomic_store_n(words, i + 1, __ATOMIC_RELEASE)
        return 0

    def share(self, uint64_t[::1] memory not None):
        """Mirror the ranges to the zeroed *memory*, now and after each change."""
        cdef uint64_t *page = words_in(memory)
        cdef uint64_t i
        for i in range(self.own[0]):
            self._write(page, i, self.own[1 + 2 * i], self.own[2 + 2 * i])
        self.memory, self.page = memory.base, page

    def covers(self, uint64_t table):
        """Return whether damage was found in the table of that id."""
        return bool(damage_covers(self.words, table))

    def __len__(self):
        """Return the number of ranges."""
        return __atomic_load_n(self.words, __ATOMIC_ACQUIRE)
