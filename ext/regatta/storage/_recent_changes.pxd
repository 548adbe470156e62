"""Remembers at which revisions recently overwritten keys have changed.

With it, a read of an earlier version goes straight to its undo record, instead of following the
key's chain. The cache has a fixed size and serves all tables of the process. The data thread writes
it, and other threads read it without a lock. So its results are only hints, which callers verify.
"""
from libc.stdint cimport uint32_t, uint64_t

from regatta.storage._lmdb_h cimport MDB_val

# Return the hash of a stored key, and begin to load its part of the cache.
cdef uint32_t recent_hash(const MDB_val *key) noexcept nogil
# Note that *revision* has replaced or deleted a key's record.
cdef void recent_add(uint32_t hash, uint64_t revision) noexcept nogil
# Return the key's first known change after *revision*. *last* is a later change, and the default.
cdef uint64_t recent_after(uint32_t hash, uint64_t revision, uint64_t last) noexcept nogil
