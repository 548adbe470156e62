"""Looks keys up directly in LMDB's pages, in steps, so that the cache misses of a batch overlap.

A search is a chain of cache misses: the leaf, each key compared in it, the record. Each step
prefetches the memory for the next step, which arrives while other searches take their steps. Only a
hit is conclusive. In all other cases (no such key, a large value, an invalid page) the caller must
fall back to LMDB. Offsets in pages are checked before use.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_txn, MDB_val

cdef enum:
    # Calls of lookup_advance that suffice for a leaf of up to 63 records; lookup_finish does the
    # rest.
    LOOKUP_STEPS = 4

cdef struct Pages:              # the ``data`` tree in one snapshot
    const uint8_t *map          # page 0
    size_t page_size
    uint64_t page_count         # pages in the file
    uint64_t root
    int depth                   # levels; 0 if there is nothing to search

cdef enum LookupState:
    LOOKUP_BEGUN = 0
    LOOKUP_AT_LEAF = 1
    LOOKUP_IN_LEAF = 2
    LOOKUP_DONE = 3

cdef struct Lookup:
    const uint8_t *key          # the stored key; borrowed
    size_t key_size
    LookupState state
    const uint8_t *leaf
    # The range of leaf nodes that may hold the key: the first node, and the node count.
    size_t first
    size_t left
    MDB_val value               # when done: the value, or NULL to fall back to LMDB

# Locate the ``data`` tree of *txn*. On failure the depth is 0.
cdef void pages_load(Pages *pages, Environment environment, MDB_txn *txn) noexcept nogil

cdef inline void lookup_begin(Lookup *lookup, const uint8_t *key, size_t key_size) noexcept nogil:
    lookup.key, lookup.key_size = key, key_size
    lookup.state = LOOKUP_BEGUN
    lookup.value.mv_data = NULL

# Do one more step, unless the lookup is done.
cdef void lookup_advance(Lookup *lookup, const Pages *pages) noexcept nogil
# Do all remaining steps. Returns whether the value was found; if not, fall back to LMDB.
cdef bint lookup_finish(Lookup *lookup, const Pages *pages) noexcept nogil
