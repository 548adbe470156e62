"""A cache of the catalogue's groups. It collects changes until their transaction commits."""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.storage._catalogue cimport Group
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn

cdef struct CachedGroup:
    Group group
    bint is_changed             # changed in the current transaction
    CachedGroup *next_changed

cdef struct GroupCache:         # all zeroes when empty
    CachedGroup **slots         # open addressing by group id; NULL is free
    size_t count
    size_t capacity             # a power of two, or 0
    CachedGroup *first_changed

# Find a group, and load it if necessary. The catalogue's own group exists without a record. Returns
# 0, MDB_NOTFOUND or another error code.
cdef int group_find(GroupCache *cache, MDB_txn *txn, MDB_dbi meta, uint64_t id,
                    CachedGroup **found) noexcept nogil

# Add a group that is not in the cache. Returns NULL if out of memory.
cdef CachedGroup *group_add(GroupCache *cache, const Group *group) noexcept nogil

# Mark a group as changed, so that groups_store stores it.
cdef void group_changed(GroupCache *cache, CachedGroup *group) noexcept nogil

# Delete a group from the catalogue. This invalidates all pointers into the cache. Returns an error
# code.
cdef int group_delete(GroupCache *cache, MDB_txn *txn, MDB_dbi meta, CachedGroup *group) noexcept nogil

# Store all changed groups. Returns an error code.
cdef int groups_store(const GroupCache *cache, MDB_txn *txn, MDB_dbi meta) noexcept nogil

# After a commit, mark all groups as unchanged, and empty the cache if it is large.
cdef void groups_committed(GroupCache *cache) noexcept nogil

# Empty the cache, since it may be ahead of what is stored.
cdef void groups_clear(GroupCache *cache) noexcept nogil

# Free the cache itself.
cdef void groups_free(GroupCache *cache) noexcept nogil
