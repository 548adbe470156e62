# cython: language_level=3
"""Exposes key lookups to the tests. All lookups are interleaved, as in a batch of requests."""
from libc.stdint cimport uint8_t, uint64_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy

from regatta.storage._batch_reader cimport BatchReader
from regatta.storage._lookup cimport (
    LOOKUP_STEPS, Lookup, Pages, lookup_advance, lookup_begin, lookup_finish,
)


def find_in(BatchReader view not None, list keys not None):
    """Return the value of each stored key, or None where the lookup falls back to LMDB."""
    if view.renew() != 0:
        raise RuntimeError("cannot read")
    try:
        return find_all(&view.pages, keys)
    finally:
        view.release()


def find(bytes data not None, size_t page_size, uint64_t root, int depth, list keys not None):
    """Like find_in, for the pages in *data*, which are copied to a buffer of exactly that size."""
    cdef Pages pages
    cdef uint8_t *copy = <uint8_t *>malloc(len(data))
    if copy == NULL:
        raise MemoryError
    memcpy(copy, <char *>data, len(data))
    pages.map, pages.page_size, pages.page_count = copy, page_size, len(data) // page_size
    pages.root, pages.depth = root, depth
    try:
        return find_all(&pages, keys)
    finally:
        free(copy)


cdef list find_all(const Pages *pages, list keys):
    cdef Py_ssize_t i, j
    cdef Lookup *lookups = <Lookup *>calloc(len(keys) + 1, sizeof(Lookup))
    if lookups == NULL:
        raise MemoryError
    try:
        for i in range(len(keys)):
            lookup_begin(&lookups[i], <uint8_t *><char *>keys[i], len(keys[i]))
            for j in range(max(0, i + 1 - LOOKUP_STEPS), i + 1):
                lookup_advance(&lookups[j], pages)
        return [
            (<uint8_t *>lookups[i].value.mv_data)[:lookups[i].value.mv_size]
            if lookup_finish(&lookups[i], pages) else None
            for i in range(len(keys))
        ]
    finally:
        free(lookups)
