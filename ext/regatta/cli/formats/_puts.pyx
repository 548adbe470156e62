"""Lists of puts, encoded as the field `success` of a TxnRequest."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free, malloc, qsort
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._varint cimport varint_size, varint_write

cdef extern from "Python.h":
    ctypedef struct PyHash_FuncDef:
        Py_hash_t (*hash)(const void *, Py_ssize_t) noexcept
    PyHash_FuncDef *PyHash_GetFuncDef()

cdef extern from *:
    void __builtin_prefetch(const void *address)

cdef enum:
    # Protobuf tags: the field number and the wire type.
    SUCCESS = 3 << 3 | 2
    REQUEST_PUT = 2 << 3 | 2
    KEY = 1 << 3 | 2
    VALUE = 2 << 3 | 2
    TTL = 100 << 3

cdef enum:
    PUT_OVERHEAD_BYTES = 24     # enough for the tags, sizes and TTL of a usual put
    RADIX_COUNT_MIN = 24        # fewer keys are sorted by comparison
    PREFETCHED = 8              # puts of lookahead, since a window is larger than the CPU's cache

# Python's hash function is seeded, so no file can make its keys collide.
cdef PyHash_FuncDef *HASH = PyHash_GetFuncDef()


cdef inline size_t field_size(size_t size) noexcept:
    return 1 + varint_size(size) + size


cdef inline uint8_t *field_begin(uint8_t *at, uint8_t tag, size_t size) noexcept:
    at[0] = tag
    return varint_write(at + 1, size)


cdef struct Place:              # a key that is being sorted
    uint64_t head               # eight of its bytes, which decide most comparisons
    const uint8_t *key
    uint32_t key_size
    uint32_t index


cdef inline int key_order(Slice first, Slice second) noexcept nogil:
    return (memcmp(first.data, second.data, min(first.size, second.size))
            or (first.size > second.size) - (first.size < second.size))


cdef int place_order(const void *one, const void *other) noexcept nogil:
    cdef const Place *first = <const Place *>one
    cdef const Place *second = <const Place *>other
    if first.head != second.head:
        return 1 if first.head > second.head else -1
    return key_order(Slice(first.key, first.key_size), Slice(second.key, second.key_size))


cdef void sort_places(Place *places, size_t count, int shift) noexcept nogil:
    """Sort keys whose heads are equal above the byte at *shift*: a radix sort, in place."""
    cdef size_t[256] ends, unsorted
    cdef size_t at, digit, begin = 0
    cdef uint8_t found
    if count < RADIX_COUNT_MIN or shift < 0:
        qsort(places, count, sizeof(Place), place_order)
        return
    memset(ends, 0, sizeof(ends))
    for at in range(count):
        ends[<uint8_t>(places[at].head >> shift)] += 1
    for digit in range(256):
        unsorted[digit] = begin
        ends[digit] = begin = begin + ends[digit]
    begin = 0
    for digit in range(256):
        while unsorted[digit] < ends[digit]:
            at = unsorted[digit]
            found = <uint8_t>(places[at].head >> shift)
            places[at], places[unsorted[found]] = places[unsorted[found]], places[at]
            unsorted[found] += 1
        if ends[digit] - begin > 1:
            sort_places(places + begin, ends[digit] - begin, shift - 8)
        begin = ends[digit]


cdef Place *sorted_places(Puts puts) except NULL:
    """Return the keys in ascending order. The caller frees the array."""
    cdef Place *places = <Place *>malloc((puts.count + 1) * sizeof(Place))
    cdef size_t at, shared = <size_t>-1     # the size of the prefix that all keys have
    cdef Py_ssize_t index
    cdef Slice key
    if places == NULL:
        raise MemoryError
    for index in range(puts.count):
        key = puts.key_of(puts.entry(index))
        places[index] = Place(0, key.data, <uint32_t>key.size, <uint32_t>index)
        at = 0
        while at < min(shared, key.size) and key.data[at] == places[0].key[at]:
            at += 1
        shared = at
    for index in range(puts.count):
        for at in range(shared, shared + 8):
            places[index].head <<= 8
            places[index].head |= places[index].key[at] if at < places[index].key_size else 0
    with nogil:
        sort_places(places, puts.count, 56)
    return places


cdef inline void prefetch(Puts puts, const Place *place) noexcept:
    """Load a put's entry and its first three cache lines."""
    cdef size_t offset
    __builtin_prefetch(puts.entry(place.index))
    for offset in range(0, 3 * 64, 64):
        __builtin_prefetch(<const void *>(<size_t>place.key + offset))


cdef class Puts:
    def __dealloc__(self):
        buffer_free(&self._data)
        buffer_free(&self._entries)

    cdef int append(self, Slice key, Slice value, uint64_t ttl_ms, size_t lines_before) except -1:
        cdef size_t put_size = field_size(key.size)
        cdef Entry *entry
        cdef uint8_t *at
        if value.size:
            put_size += field_size(value.size)
        if ttl_ms:
            put_size += varint_size(TTL) + varint_size(ttl_ms)
        cdef size_t size = field_size(field_size(put_size))
        if buffer_reserve(&self._data, size) or buffer_reserve(&self._entries, sizeof(Entry)):
            raise MemoryError
        entry = self.entry(self.count)
        at = field_begin(self._data.data + self._data.size, SUCCESS, field_size(put_size))
        at = field_begin(field_begin(at, REQUEST_PUT, put_size), KEY, key.size)
        entry.start, entry.size = self._data.size, <uint32_t>size
        entry.key_start, entry.key_size = at - self._data.data, <uint32_t>key.size
        entry.value_size, entry.ttl_ms = <uint32_t>value.size, ttl_ms
        entry.hash = <uint64_t>HASH.hash(key.data, key.size) or 1
        entry.lines_before = <uint32_t>lines_before
        memcpy(at, key.data, key.size)
        at += key.size
        if value.size:
            at = field_begin(at, VALUE, value.size)
            memcpy(at, value.data, value.size)
            at += value.size
        if ttl_ms:
            varint_write(varint_write(at, TTL), ttl_ms)
        self._data.size += size
        self._entries.size += sizeof(Entry)
        self.count += 1
        return 0

    cdef Entry *entry(self, Py_ssize_t index) noexcept:
        return <Entry *>self._entries.data + index

    cdef Slice key_of(self, const Entry *entry) noexcept:
        return Slice(self._data.data + entry.key_start, entry.key_size)

    def add(self, bytes key not None, bytes value not None, uint64_t ttl_ms=0):
        self.append(Slice(key, len(key)), Slice(value, len(value)), ttl_ms, self.count)

    def lines_before(self, Py_ssize_t index):
        if not 0 <= index < self.count:
            raise IndexError(index)
        return self.entry(index).lines_before

    def __len__(self):
        return self.count

    def __iter__(self):
        cdef Py_ssize_t index
        cdef Entry *entry
        cdef const uint8_t *key
        cdef const uint8_t *value
        for index in range(self.count):
            entry = self.entry(index)
            key = value = self._data.data + entry.key_start
            if entry.value_size:
                value += entry.key_size + 1 + varint_size(entry.value_size)
            yield key[:entry.key_size], value[:entry.value_size], entry.ttl_ms


cdef class Batch:
    cdef Puts _puts             # its data also has the puts that were overwritten
    cdef uint32_t *_slots       # a hash table of entry indexes, from 1; at most half full
    cdef size_t _mask
    cdef size_t _bytes_left
    cdef Py_ssize_t _keys_max
    cdef readonly bint has_ttl

    def __cinit__(self, uint32_t keys_max, size_t bytes_max):
        self._puts, self._keys_max, self._bytes_left = Puts(), keys_max, bytes_max
        self._mask = 1
        while self._mask < 2 * <size_t>keys_max:
            self._mask = 2 * self._mask + 1
        self._slots = <uint32_t *>calloc(self._mask + 1, sizeof(uint32_t))
        if self._slots == NULL:
            raise MemoryError
        # Growing in steps would fragment the heap. Pages that stay unused cost no memory.
        if (buffer_reserve(&self._puts._data, bytes_max + PUT_OVERHEAD_BYTES * <size_t>keys_max)
                or buffer_reserve(&self._puts._entries, (keys_max + 1) * sizeof(Entry))):
            raise MemoryError

    def __dealloc__(self):
        free(self._slots)

    cdef uint32_t *_slot_of(self, Puts owner, const Entry *wanted) noexcept:
        """Return the slot that has the key of an entry of *owner*, or else a free one for it."""
        cdef size_t at = wanted.hash & self._mask
        cdef Entry *entry
        while self._slots[at]:
            entry = self._puts.entry(self._slots[at] - 1)
            if entry.hash == wanted.hash and entry.key_size == wanted.key_size and not memcmp(
                    self._puts.key_of(entry).data, owner.key_of(wanted).data, entry.key_size):
                break
            at = (at + 1) & self._mask
        return &self._slots[at]

    def take(self, Puts source not None, size_t start):
        cdef Py_ssize_t index = start
        while index < source.count and self._puts.count < self._keys_max and self._bytes_left:
            if index + PREFETCHED < source.count:
                __builtin_prefetch(&self._slots[source.entry(index + PREFETCHED).hash & self._mask])
            self._add(source, source.entry(index)[0])
            index += 1
        return index

    cdef int _add(self, Puts source, Entry entry) except -1:
        cdef Puts puts = self._puts
        cdef uint32_t *slot = self._slot_of(source, &entry)
        if (buffer_append(&puts._data, source._data.data + entry.start, entry.size)
                or buffer_reserve(&puts._entries, sizeof(Entry))):
            raise MemoryError
        entry.key_start -= entry.start
        entry.start = puts._data.size - entry.size
        entry.key_start += entry.start
        if not slot[0]:
            puts._entries.size += sizeof(Entry)
            puts.count += 1
            slot[0] = <uint32_t>puts.count
        puts.entry(slot[0] - 1)[0] = entry
        self._bytes_left -= min(self._bytes_left, <size_t>entry.key_size + entry.value_size)
        self.has_ttl |= entry.ttl_ms != 0
        return 0

    def sorted_parts(self, uint32_t keys_max, size_t bytes_max):
        cdef Place *places = sorted_places(self._puts)
        cdef Py_ssize_t index
        cdef Batch part = None
        parts = []
        try:
            for index in range(self._puts.count):
                if part is None or part._puts.count >= keys_max or not part._bytes_left:
                    part = Batch(keys_max, bytes_max)
                    parts.append(part)
                if index + PREFETCHED < self._puts.count:
                    prefetch(self._puts, &places[index + PREFETCHED])
                part._add(self._puts, self._puts.entry(places[index].index)[0])
        finally:
            free(places)
        return parts

    def descent_count(self):
        cdef Puts puts = self._puts
        cdef Py_ssize_t at, count = 0
        for at in range(1, puts.count):
            count += key_order(puts.key_of(puts.entry(at - 1)), puts.key_of(puts.entry(at))) > 0
        return count

    @property
    def is_full(self):
        return self._puts.count >= self._keys_max or not self._bytes_left

    def shares_key(self, Batch other not None):
        cdef Py_ssize_t index
        for index in range(other._puts.count):
            if self._slot_of(other._puts, other._puts.entry(index))[0]:
                return True
        return False

    def encoded(self):
        cdef Puts puts = self._puts
        cdef Py_ssize_t index, size = 0
        cdef Entry *entry
        for index in range(puts.count):
            size += puts.entry(index).size
        cdef bytes found = PyBytes_FromStringAndSize(NULL, size)
        cdef char *at = PyBytes_AS_STRING(found)
        for index in range(puts.count):
            entry = puts.entry(index)
            memcpy(at, puts._data.data + entry.start, entry.size)
            at += entry.size
        return found

    def __len__(self):
        return self._puts.count
