# cython: language_level=3
"""Names of tables for the tests: how they are hashed, found, and taken in by a BatchReader."""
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
    """Return names whose FNV-1a, which has no key, agrees in the bits of *mask*."""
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
    """Return (group, table id) or None for each name in a new snapshot; nothing looked up twice."""
    cdef const Named *table
    cdef bytes name
    cdef int code
    found = []
    if view.renew() != 0:
        raise RuntimeError("can't read")
    try:
        for name in names:
            code = view.find(<const uint8_t *><char *>name, len(name), &table)
            if code != 0 and code != MDB_NOTFOUND:
                raise RuntimeError(f"can't find: {code}")
            found.append((table.id, table.table_id) if code == 0 else None)
    finally:
        view.release()
    return found


def is_behind(BatchReader view not None):
    """Return whether there are changes that it has yet to take in."""
    return view.is_incomplete


def taken(BatchReader view not None):
    """Return how many tables it has in memory."""
    return view.names.count


def places_looked_at(BatchReader view not None, bytes name not None):
    """Return how many places of its hash table a search for *name* goes through."""
    cdef size_t mask = view.names.capacity - 1
    cdef size_t i = siphash_1_3(view.names.key, <const uint8_t *><char *>name, len(name)) & mask
    cdef size_t count = 1
    cdef const Named *table = view.names.slots[i]
    while table != NULL and <bytes>(<const uint8_t *>(table + 1))[:table.name_size] != name:
        i, count = (i + 1) & mask, count + 1
        table = view.names.slots[i]
    return count
