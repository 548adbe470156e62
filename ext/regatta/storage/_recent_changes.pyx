from libc.stdint cimport uint8_t, uint16_t
from libc.string cimport memcpy, memmove, memset

from regatta.base.wire._checksum cimport crc32c
from regatta.storage._page cimport prefetch

cdef enum:
    SET_BITS = 17               # 524,288 keys in 16 MiB, which is resident only once it is used
    WAYS = 4
    SET_SIZE = 128
    CHANGES = 10                # for each key
    LOW_SIZE = 3                # only the low bytes of a revision are kept
    LOW_MASK = (1 << 8 * LOW_SIZE) - 1

cdef struct Entry:
    uint16_t tag                # the rest of the hash; 0 if the entry is unused
    uint8_t[CHANGES * LOW_SIZE] changes     # newest first

cdef uint8_t[(SET_SIZE << SET_BITS) + SET_SIZE] memory


cdef inline Entry *set_of(uint32_t hash) noexcept nogil:
    cdef size_t aligned = (<size_t>&memory[0] + SET_SIZE - 1) // SET_SIZE * SET_SIZE
    return <Entry *>aligned + WAYS * (hash & ((1 << SET_BITS) - 1))


cdef inline uint16_t tag_of(uint32_t hash) noexcept nogil:
    return <uint16_t>(1 + (hash >> SET_BITS))


cdef inline Entry *find(Entry *entries, uint16_t tag) noexcept nogil:
    cdef int way
    for way in range(WAYS):
        if entries[way].tag == tag:
            return &entries[way]
    return NULL


cdef uint32_t recent_hash(const MDB_val *key) noexcept nogil:
    cdef uint64_t checksum = crc32c(0, <const uint8_t *>key.mv_data, key.mv_size)
    # A CRC is linear: without the mixing, similar keys can crowd into few sets.
    cdef uint32_t hash = <uint32_t>(checksum * 0x9E3779B97F4A7C15ULL >> 32)
    prefetch(set_of(hash))
    prefetch(set_of(hash) + WAYS // 2)
    return hash


cdef void recent_add(uint32_t hash, uint64_t revision) noexcept nogil:
    cdef Entry *entries = set_of(hash)
    cdef Entry *entry = find(entries, tag_of(hash))
    if entry == NULL:
        entry = find(entries, 0)
        if entry == NULL:
            entry = &entries[revision % WAYS]
        memset(entry, 0, sizeof(Entry))
        entry.tag = tag_of(hash)
    memmove(&entry.changes[LOW_SIZE], &entry.changes[0], (CHANGES - 1) * LOW_SIZE)
    memcpy(&entry.changes[0], &revision, LOW_SIZE)


cdef uint64_t recent_after(uint32_t hash, uint64_t revision, uint64_t last) noexcept nogil:
    cdef const Entry *entry = find(set_of(hash), tag_of(hash))
    cdef uint64_t low = 0, distance, longest = 0
    cdef int i
    if entry == NULL:
        return last
    for i in range(CHANGES):
        memcpy(&low, &entry.changes[i * LOW_SIZE], LOW_SIZE)
        distance = (last - low) & LOW_MASK
        if low and longest < distance < last - revision:
            longest = distance
    return last - longest
