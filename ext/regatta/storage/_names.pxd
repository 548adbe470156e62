"""A hash table of tables by name, safe against names chosen to collide.

Clients choose the names. The hash is SipHash-1-3 with a random key that never leaves the process,
so that clients cannot predict which names collide.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcmp

from regatta.base.wire._table_meta cimport KeySpace, Promotion
from regatta.storage._catalogue cimport Group

cdef extern from *:
    """
    #include <stddef.h>
    #include <stdint.h>
    #include <string.h>

    #if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    #define regatta_little_endian(number) (number)
    #else
    #define regatta_little_endian(number) __builtin_bswap64(number)
    #endif

    #define REGATTA_ROTATE(number, bits) ((number) << (bits) | (number) >> (64 - (bits)))
    #define REGATTA_SIP_ROUND(a, b, c, d) do { \\
        a += b; c += d; b = REGATTA_ROTATE(b, 13) ^ a; d = REGATTA_ROTATE(d, 16) ^ c; \\
        a = REGATTA_ROTATE(a, 32); c += b; a += d; \\
        b = REGATTA_ROTATE(b, 17) ^ c; d = REGATTA_ROTATE(d, 21) ^ a; c = REGATTA_ROTATE(c, 32); \\
    } while (0)

    static inline uint64_t regatta_sip_word(const uint8_t *at) {
        uint64_t word;
        memcpy(&word, at, 8);
        return regatta_little_endian(word);
    }

    /* The last bytes of a text, fewer than eight, as a little-endian number. */
    static inline uint64_t regatta_sip_rest(const uint8_t *at, size_t size) {
        uint64_t rest = 0;
        size_t i = 0;
        if (size & 4) {
            rest = at[0] | at[1] << 8 | at[2] << 16 | (uint64_t)at[3] << 24;
            i = 4;
        }
        if (size & 2) {
            rest |= (uint64_t)(at[i] | at[i + 1] << 8) << 8 * i;
            i += 2;
        }
        if (size & 1)
            rest |= (uint64_t)at[i] << 8 * i;
        return rest;
    }

    static inline uint64_t regatta_siphash_1_3(const uint64_t *key, const uint8_t *text, size_t size) {
        uint64_t a = key[0] ^ 0x736f6d6570736575, b = key[1] ^ 0x646f72616e646f6d;
        uint64_t c = key[0] ^ 0x6c7967656e657261, d = key[1] ^ 0x7465646279746573;
        const uint8_t *end = text + (size & ~(size_t)7);
        uint64_t word;
        for (; text != end; text += 8) {
            word = regatta_sip_word(text);
            d ^= word;
            REGATTA_SIP_ROUND(a, b, c, d);
            a ^= word;
        }
        word = (uint64_t)size << 56 | regatta_sip_rest(text, size & 7);
        d ^= word;
        REGATTA_SIP_ROUND(a, b, c, d);
        a ^= word;
        c ^= 0xff;
        REGATTA_SIP_ROUND(a, b, c, d);
        REGATTA_SIP_ROUND(a, b, c, d);
        REGATTA_SIP_ROUND(a, b, c, d);
        return a ^ b ^ c ^ d;
    }
    """
    uint64_t siphash_1_3 "regatta_siphash_1_3"(const uint64_t *key, const uint8_t *text, size_t size) nogil

cdef struct Named:              # one table
    uint64_t id                 # group id
    uint64_t table_id           # 0 while the table lacks its initial copy from another cluster
    # Loaded on demand, for the LMDB transaction with this id; 0 for none.
    size_t transaction
    uint64_t revision
    uint64_t floor              # as in the table's Era
    uint64_t changed
    Promotion promotion
    KeySpace key_space
    bint is_followed
    size_t name_size
    # The name follows.

cdef inline bint is_in_era(const Named *table, uint64_t revision) noexcept nogil:
    """Return whether a revision belongs to the present era, and no promotion has skipped it."""
    return table.floor <= revision <= table.revision and not table.promotion.revision < revision < table.promotion.floor

cdef struct Names:              # when empty, all zeroes except for the key
    uint64_t[2] key             # random
    Named **slots               # open addressing; NULL is free
    size_t count
    size_t capacity             # a power of two, or 0


cdef inline const uint8_t *name_of(const Named *table) noexcept nogil:
    return <const uint8_t *>(table + 1)


cdef inline size_t names_slot(const Names *names, const uint8_t *name, size_t size) noexcept nogil:
    """Return the slot of that name, or the free slot where it belongs."""
    cdef size_t i = siphash_1_3(names.key, name, size) & (names.capacity - 1)
    cdef const Named *table = names.slots[i]
    while table != NULL and not (table.name_size == size
                                 and memcmp(name_of(table), name, size) == 0):
        i = (i + 1) & (names.capacity - 1)
        table = names.slots[i]
    return i


cdef inline const Named *names_find(const Names *names, const uint8_t *name, size_t size) noexcept nogil:
    """Return the table of that name or NULL. Borrowed from *names*."""
    if names.capacity == 0:
        return NULL
    return names.slots[names_slot(names, name, size)]

cdef void names_key(Names *names)
# Add or update a table. Returns it, or NULL if out of memory.
cdef const Named *names_set(Names *names, const Group *group) noexcept nogil
cdef void names_free(Names *names) noexcept nogil
