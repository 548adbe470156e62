from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memset

from regatta.storage._catalogue cimport META_GROUP, Group, group_load, group_remove, group_store
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_dbi, MDB_txn

cdef enum:
    KEPT_MAX = 1024             # groups kept between transactions, 0.9 MB


cdef inline uint64_t group_hash(uint64_t id) noexcept nogil:
    """Hash an id. Consecutive ids, and multiples of the capacity, must not collide."""
    return id * <uint64_t>0x9E3779B97F4A7C15 >> 32


cdef int group_find(GroupCache *cache, MDB_txn *txn, MDB_dbi meta, uint64_t id,
                    CachedGroup **found) noexcept nogil:
    cdef Group group
    cdef size_t i
    cdef int code
    if cache.capacity:
        i = group_hash(id) & (cache.capacity - 1)
        while cache.slots[i] != NULL:
            if cache.slots[i].group.id == id:
                found[0] = cache.slots[i]
                return 0
            i = (i + 1) & (cache.capacity - 1)
    code = group_load(txn, meta, id, &group)
    if code == MDB_NOTFOUND and id == META_GROUP:
        memset(&group, 0, sizeof(group))
        group.id, group.first_index = META_GROUP, 1
        code = 0
    if code != 0:
        return code
    found[0] = group_add(cache, &group)
    return 0 if found[0] != NULL else ENOMEM


cdef CachedGroup *group_add(GroupCache *cache, const Group *group) noexcept nogil:
    cdef CachedGroup *added
    if 2 * (cache.count + 1) > cache.capacity and grow(cache) < 0:
        return NULL
    added = <CachedGroup *>calloc(1, sizeof(CachedGroup))
    if added != NULL:
        added.group = group[0]
        insert(cache, added)
    return added


cdef void insert(GroupCache *cache, CachedGroup *added) noexcept nogil:
    cdef size_t i = group_hash(added.group.id) & (cache.capacity - 1)
    while cache.slots[i] != NULL:
        i = (i + 1) & (cache.capacity - 1)
    cache.slots[i] = added
    cache.count += 1


cdef int grow(GroupCache *cache) noexcept nogil:
    cdef CachedGroup **old = cache.slots
    cdef size_t old_capacity = cache.capacity
    cdef size_t i
    cdef size_t capacity = max(2 * old_capacity, <size_t>16)
    cdef CachedGroup **grown = <CachedGroup **>calloc(capacity, sizeof(CachedGroup *))
    if grown == NULL:
        return -1
    cache.slots, cache.capacity, cache.count = grown, capacity, 0
    for i in range(old_capacity):
        if old[i] != NULL:
            insert(cache, old[i])
    free(old)
    return 0


cdef void group_changed(GroupCache *cache, CachedGroup *group) noexcept nogil:
    if not group.is_changed:
        group.is_changed, group.next_changed = True, cache.first_changed
        cache.first_changed = group


cdef int groups_store(const GroupCache *cache, MDB_txn *txn, MDB_dbi meta) noexcept nogil:
    cdef const CachedGroup *changed = cache.first_changed
    cdef int code = 0
    while code == 0 and changed != NULL:
        code = group_store(txn, meta, &changed.group)
        changed = changed.next_changed
    return code


cdef void groups_committed(GroupCache *cache) noexcept nogil:
    cdef CachedGroup *changed = cache.first_changed
    while changed != NULL:
        changed.is_changed, changed = False, changed.next_changed
    cache.first_changed = NULL
    if cache.count > KEPT_MAX:
        groups_clear(cache)


cdef void groups_clear(GroupCache *cache) noexcept nogil:
    cdef size_t i
    for i in range(cache.capacity):
        free(cache.slots[i])
        cache.slots[i] = NULL
    cache.count = 0
    cache.first_changed = NULL


cdef int group_delete(GroupCache *cache, MDB_txn *txn, MDB_dbi meta, CachedGroup *group) noexcept nogil:
    cdef uint64_t id = group.group.id
    cdef int code = groups_store(cache, txn, meta)
    groups_clear(cache)
    return group_remove(txn, meta, id) if code == 0 else code


cdef void groups_free(GroupCache *cache) noexcept nogil:
    groups_clear(cache)
    free(cache.slots)
    cache.slots, cache.capacity = NULL, 0
