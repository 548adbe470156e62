"""A histogram of latencies with a relative error of 1/32."""
from libc.stdint cimport uint32_t, uint64_t

cdef extern from * nogil:
    int __builtin_clzll(unsigned long long)

cdef enum:
    SUBBUCKETS = 32                 # of each power of two
    SUBBUCKET_BITS = 5
    BUCKET_COUNT = 64 * SUBBUCKETS


cdef inline uint32_t bucket_of(uint64_t ns) noexcept nogil:
    """Return the bucket of a latency. Values below SUBBUCKETS have a bucket each."""
    cdef int shift = 0
    if ns >= SUBBUCKETS:
        shift = 63 - __builtin_clzll(ns) - SUBBUCKET_BITS
    return <uint32_t>(shift * SUBBUCKETS + <int>(ns >> shift))


cdef inline uint64_t bucket_begin_ns(uint32_t bucket) noexcept nogil:
    """Return the lowest latency in a bucket, which is also where the previous bucket ends."""
    if bucket < SUBBUCKETS:
        return bucket
    return <uint64_t>(SUBBUCKETS + bucket % SUBBUCKETS) << (bucket // SUBBUCKETS - 1)
