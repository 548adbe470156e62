"""Finds pairs in LMDB's pages without LMDB, in steps, so that the cache misses of a batch overlap.

A search is a chain of cache misses: the leaf, each key compared in it, the record. Each step
prefetches the memory that the next one needs, which arrives while other searches take their steps.
Only a found pair is a result: in all other cases (no such key, a large value, an invalid page) the
caller must ask LMDB. Offsets in pages are checked before use.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_txn, MDB_val

cdef enum:
    # Calls of lookup_advance that suffice for a leaf of up to 63 pairs; lookup_finish does the
    # rest.
    LOOKUP_STEPS = 4

cdef struct Pages:              # of the tree of pairs in one snapshot
    const uint8_t *map          # page 0
    size_t page_size
    uint64_t page_count         # in the file
    uint64_t root
    int depth                   # levels; 0 if there is nothing to search

cdef enum LookupState:
    LOOKUP_BEGUN = 0
    LOOKUP_AT_LEAF = 1
    LOOKUP_IN_LEAF = 2
    LOOKUP_DONE = 3

cdef struct Lookup:
    const uint8_t *key          # as stored; borrowed
    size_t key_size
    LookupState state
    const uint8_t *leaf
    # The nodes of the leaf that may have the key: the first one, and their number.
    size_t first
    size_t left
    MDB_val value               # when done: the value found, or NULL if LMDB has to be asked

# Find the tree of pairs of *txn*. On failure the depth is 0.
cdef void pages_load(Pages *pages, Environment environment, MDB_txn *txn) noexcept nogil

cdef inline void lookup_begin(Lookup *lookup, const uint8_t *key, size_t key_size) noexcept nogil:
    lookup.key, lookup.key_size = key, key_size
    lookup.state = LOOKUP_BEGUN
    lookup.value.mv_data = NULL

# Do one more step, unless the lookup is done.
cdef void lookup_advance(Lookup *lookup, const Pages *pages) noexcept nogil
# Do all remaining steps. Returns whether the value was found; if not, ask LMDB.
cdef bint lookup_finish(Lookup *lookup, const Pages *pages) noexcept nogil
