# cython: language_level=3
"""Exposes the hashing, lookup and caching of table names in a BatchReader to the tests."""
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.storage._batch_reader cimport BatchReader
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._names cimport Named, siphash_1_3

cdef uint64_t FNV_OFFSET = 14695981039346656037U
cdef uint64_t FNV_PRIME = 1099511628211U


def siphash(bytes key not None, bytes text not None):
    """Return SipHash-1-3 of *text* with a key of 16 bytes."""
    cdef uint64_t[2] words
    memcpy(words, <const char *>key, 16)
    return siphash_1_3(words, <const uint8_t *><char *>text, len(text))


def colliding(size_t count, uint64_t mask):
    """Return names whose unkeyed FNV-1a hashes collide in the bits of *mask*."""
    cdef uint64_t number = 0
    cdef uint64_t value, rest
    cdef uint8_t[8] name
    cdef size_t i
    found = []
    while len(found) < count:
        number += 1
        rest, value = number, FNV_OFFSET
        for i in range(8):
            name[i] = <uint8_t>(c'a' + (rest & 15))
            value = (value ^ name[i]) * FNV_PRIME
            rest >>= 4
        if (value ^ value >> 32) & mask == 0:
            found.append(<bytes>name[:8])
    return found


def find_all(BatchReader view not None, list names not None):
    """Return (group, table id) or None for each name, with one lookup each in a new snapshot."""
    cdef const Named *table
    cdef bytes name
    cdef int code
    found = []
    if view.renew() != 0:
        raise RuntimeError("cannot read")
    try:
        for name in names:
            code = view.find(<const uint8_t *><char *>name, len(name), &table)
            if code != 0 and code != MDB_NOTFOUND:
                raise RuntimeError(f"cannot find: {code}")
            found.append((table.id, table.table_id) if code == 0 else None)
    finally:
        view.release()
    return found


def is_behind(BatchReader view not None):
    """Return whether the reader has catalogue changes left to load."""
    return view.is_incomplete


def taken(BatchReader view not None):
    """Return the number of tables in the reader's cache."""
    return view.names.count


def places_looked_at(BatchReader view not None, bytes name not None):
    """Return how many hash table slots a search for *name* probes."""
    cdef size_t mask = view.names.capacity - 1
    cdef size_t i = siphash_1_3(view.names.key, <const uint8_t *><char *>name, len(name)) & mask
    cdef size_t count = 1
    cdef const Named *table = view.names.slots[i]
    while table != NULL and <bytes>(<const uint8_t *>(table + 1))[:table.name_size] != name:
        i, count = (i + 1) & mask, count + 1
        table = view.names.slots[i]
    return count
