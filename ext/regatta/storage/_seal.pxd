"""The page checksum, stored in two bytes of the page header that LMDB 0.9 does not use.

The unused space between a page's offset list and its nodes is excluded. After the first 64 bytes,
eight lanes each process one word at a time, as in XXH3: they add the word itself, and the product
of its halves after an XOR with a key that differs for each word. A change within one word therefore
changes the resulting 64 bits, except in one of 2**32 cases. 16 of these bits are stored, so one in
65,535 damaged pages goes undetected.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint16_t, uint64_t
from libc.string cimport memcpy, memset

from regatta.storage._page cimport PageHead

cdef enum:
    SEAL_OFFSET = 8             # offset of the checksum in the page
    SEAL_WORD = 8
    SEAL_LANES = 8
    SEAL_STRIPE = 64            # processed by all lanes at a time
    NO_SEAL = 0                 # the page was written by an earlier version

# Written in C, since Cython has no SIMD support. With SIMD, 4 KiB take 0.15 us; without, four times
# as long.
cdef extern from *:
    """
    #define SEAL_FACTOR 0x9E3779B97F4A7C15ull    /* 2**64 over the golden ratio, odd */

    static void seal_stripes_plain(uint64_t *lanes, const uint8_t *at, const uint8_t *end) {
        uint64_t key = SEAL_FACTOR, word, mixed;
        for (; at < end; at += 64) {
            for (int i = 0; i < 8; i++) {
                __builtin_memcpy(&word, at + 8 * i, 8);
                mixed = word ^ key;
                lanes[i] += word + (mixed & 0xFFFFFFFF) * (mixed >> 32);
                key += SEAL_FACTOR;
            }
        }
    }

    #if defined(__x86_64__)
    #include <immintrin.h>
    __attribute__((target("avx2"))) static void
    seal_stripes_avx2(uint64_t *lanes, const uint8_t *at, const uint8_t *end) {
        __m256i sums[2], keys[2], word, mixed;
        const __m256i step = _mm256_set1_epi64x((long long)(8 * SEAL_FACTOR));
        for (int i = 0; i < 2; i++) {
            const uint64_t first = 4 * i + 1;
            sums[i] = _mm256_loadu_si256((const __m256i *)(lanes + 4 * i));
            keys[i] = _mm256_set_epi64x(
                (long long)((first + 3) * SEAL_FACTOR), (long long)((first + 2) * SEAL_FACTOR),
                (long long)((first + 1) * SEAL_FACTOR), (long long)(first * SEAL_FACTOR));
        }
        for (; at < end; at += 64) {
            for (int i = 0; i < 2; i++) {
                word = _mm256_loadu_si256((const __m256i *)(at + 32 * i));
                mixed = _mm256_xor_si256(word, keys[i]);
                mixed = _mm256_mul_epu32(mixed, _mm256_srli_epi64(mixed, 32));
                sums[i] = _mm256_add_epi64(sums[i], _mm256_add_epi64(word, mixed));
                keys[i] = _mm256_add_epi64(keys[i], step);
            }
        }
        for (int i = 0; i < 2; i++)
            _mm256_storeu_si256((__m256i *)(lanes + 4 * i), sums[i]);
    }
    static void seal_stripes(uint64_t *lanes, const uint8_t *at, const uint8_t *end) {
        if (__builtin_cpu_supports("avx2"))
            seal_stripes_avx2(lanes, at, end);
        else
            seal_stripes_plain(lanes, at, end);
    }
    #else
    #define seal_stripes seal_stripes_plain
    #endif
    """
    void seal_stripes(uint64_t *lanes, const uint8_t *at, const uint8_t *end) nogil

cdef inline uint64_t seal_word(const uint8_t *at) noexcept nogil:
    cdef uint64_t word
    memcpy(&word, at, SEAL_WORD)
    return word


cdef inline uint64_t seal_step(uint64_t state, uint64_t word) noexcept nogil:
    """Mix a word into the state by invertible operations."""
    state = (state ^ word) * <uint64_t>0x9E3779B97F4A7C15
    return state ^ (state >> 32)


cdef inline size_t round_up(size_t size) noexcept nogil:
    return (size + SEAL_STRIPE - 1) & ~<size_t>(SEAL_STRIPE - 1)


cdef inline uint16_t page_seal(const uint8_t *page, size_t size) noexcept nogil:
    """Return the checksum of a page, or only of its header if *size* is that small; never 0."""
    # The first two words are the header, without the checksum itself.
    cdef uint64_t state = seal_step(seal_word(page), seal_word(page + SEAL_OFFSET) >> 16)
    cdef uint64_t[SEAL_LANES] lanes
    cdef size_t offset = 2 * SEAL_WORD
    cdef size_t list_end, nodes_begin
    cdef int i
    while offset < min(size, <size_t>SEAL_STRIPE):
        state = seal_step(state, seal_word(page + offset))
        offset += SEAL_WORD
    if size > SEAL_STRIPE:
        memset(lanes, 0, sizeof(lanes))
        list_end = round_up((<const PageHead *>page).lower)
        nodes_begin = (<const PageHead *>page).upper & ~<size_t>(SEAL_STRIPE - 1)
        if SEAL_STRIPE <= list_end < nodes_begin <= size:
            seal_stripes(lanes, page + SEAL_STRIPE, page + list_end)
            seal_stripes(lanes, page + nodes_begin, page + size)
        else:
            seal_stripes(lanes, page + SEAL_STRIPE, page + size)
        for i in range(SEAL_LANES):
            state = seal_step(state, lanes[i])
    state ^= state >> 16
    return <uint16_t>state if <uint16_t>state != NO_SEAL else 1
