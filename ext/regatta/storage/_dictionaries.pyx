from libc.errno cimport ENOMEM
from libc.stdint cimport uint32_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from regatta.storage._env cimport delete, get, put, txn_context
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_RESERVE, MDB_val
from regatta.storage._pthread_h cimport pthread_mutex_init, pthread_mutex_lock, pthread_mutex_t, pthread_mutex_unlock
from regatta.storage._record cimport CHECKSUM_SIZE, checksum_matches, number_write, stored_checksum
from regatta.storage._zstd cimport ZSTD_MALFORMED, dictionary_close, dictionary_open

cdef enum:
    SLOTS = 512

cdef struct Slot:
    uint64_t table              # 0 if it is free
    uint64_t used               # *use_count* at the last use
    SharedDictionary *shared

cdef Slot[SLOTS] slots
cdef uint64_t use_count = 0
cdef pthread_mutex_t lock       # guards these, and the users of each dictionary
pthread_mutex_init(&lock, NULL)


cdef inline MDB_val _key(uint8_t *scratch, uint64_t table) noexcept nogil:
    scratch[0] = c'z'
    number_write(scratch + 1, table)
    return MDB_val(DICTIONARY_KEY_SIZE, scratch)


cdef int dictionary_hold(MDB_txn *txn, uint64_t table, SharedDictionary **held) noexcept nogil:
    cdef uint64_t environment = txn_context(txn).serial
    cdef SharedDictionary *shared = held[0]
    if shared != NULL and shared.table == table and shared.environment == environment:
        return 0
    dictionary_release(held)
    held[0] = _find(environment, table, NULL)
    if held[0] != NULL:
        return 0
    cdef int code = _load(txn, table, &shared)      # without the lock, since it may wait for the disk
    if code == 0:
        shared.environment, shared.table, shared.users = environment, table, 1
        held[0] = _find(environment, table, shared)
        dictionary_release(&shared)
    return code


cdef void dictionary_release(SharedDictionary **held) noexcept nogil:
    pthread_mutex_lock(&lock)
    _drop(held)
    pthread_mutex_unlock(&lock)


cdef int _load(MDB_txn *txn, uint64_t table, SharedDictionary **loaded) noexcept nogil:
    cdef uint8_t[DICTIONARY_KEY_SIZE] scratch
    cdef MDB_val value, key = _key(scratch, table)
    cdef int code = get(txn, txn_context(txn).meta, &key, &value)
    if code == MDB_NOTFOUND or code == 0 and not checksum_matches(&key, &value):
        return DICTIONARY_DAMAGED
    if code != 0:
        return code
    loaded[0] = <SharedDictionary *>malloc(sizeof(SharedDictionary))
    if loaded[0] == NULL:
        return ENOMEM
    code = dictionary_open(&loaded[0].dictionary,
                           Slice(<uint8_t *>value.mv_data + CHECKSUM_SIZE, value.mv_size - CHECKSUM_SIZE))
    if code != 0:
        _free(loaded[0])
    return DICTIONARY_DAMAGED if code == ZSTD_MALFORMED else code


cdef int dictionary_exists(MDB_txn *txn, uint64_t table) noexcept nogil:
    cdef uint8_t[DICTIONARY_KEY_SIZE] scratch
    cdef MDB_val value, key = _key(scratch, table)
    return get(txn, txn_context(txn).meta, &key, &value)


cdef int dictionary_store(MDB_txn *txn, uint64_t table, Slice content) noexcept nogil:
    cdef uint8_t[DICTIONARY_KEY_SIZE] scratch
    cdef MDB_val key = _key(scratch, table), value = MDB_val(CHECKSUM_SIZE + content.size, NULL)
    cdef uint32_t checksum
    _evict(txn, table)          # an aborted transaction may have stored another
    cdef int code = put(txn, txn_context(txn).meta, &key, &value, MDB_RESERVE)
    if code == 0:
        memcpy(<uint8_t *>value.mv_data + CHECKSUM_SIZE, content.data, content.size)
        checksum = stored_checksum(&key, &value)
        memcpy(value.mv_data, &checksum, CHECKSUM_SIZE)
    return code


cdef int dictionary_remove(MDB_txn *txn, uint64_t table) noexcept nogil:
    cdef uint8_t[DICTIONARY_KEY_SIZE] scratch
    cdef MDB_val key = _key(scratch, table)
    cdef int code = delete(txn, txn_context(txn).meta, &key)
    if code == 0:
        _evict(txn, table)
    return 0 if code == MDB_NOTFOUND else code


# The cache.

cdef SharedDictionary *_find(uint64_t environment, uint64_t table, SharedDictionary *loaded) noexcept nogil:
    """Return a cached dictionary with one more user. If there is none, cache *loaded*, which may be NULL."""
    global use_count
    cdef SharedDictionary *found = NULL
    pthread_mutex_lock(&lock)
    cdef Slot *slot = _slot_of(environment, table)
    if slot == NULL and loaded != NULL:
        slot = _least_used(table)
        _drop(&slot.shared)
        slot.table, slot.shared = table, loaded
        loaded.users += 1
    if slot != NULL:
        use_count += 1
        slot.used, found = use_count, slot.shared
        found.users += 1
    pthread_mutex_unlock(&lock)
    return found


cdef void _evict(MDB_txn *txn, uint64_t table) noexcept nogil:
    pthread_mutex_lock(&lock)
    cdef Slot *slot = _slot_of(txn_context(txn).serial, table)
    if slot != NULL:
        slot.table = slot.used = slot.shared.table = 0
        _drop(&slot.shared)
    pthread_mutex_unlock(&lock)


cdef Slot *_slot_of(uint64_t environment, uint64_t table) noexcept nogil:
    cdef Slot *slot
    cdef size_t i
    for i in range(SLOTS):
        slot = &slots[(table + i) % SLOTS]
        if slot.table == table and slot.shared != NULL and slot.shared.environment == environment:
            return slot
    return NULL


cdef Slot *_least_used(uint64_t table) noexcept nogil:
    """Return the free slot that a search for *table* reaches first, or else the least recently used one."""
    cdef Slot *oldest = &slots[table % SLOTS]
    cdef size_t i
    for i in range(SLOTS):
        if slots[(table + i) % SLOTS].used < oldest.used:
            oldest = &slots[(table + i) % SLOTS]
    return oldest


cdef void _drop(SharedDictionary **held) noexcept nogil:
    if held[0] != NULL:
        held[0].users -= 1
        if held[0].users == 0:
            _free(held[0])
    held[0] = NULL


cdef void _free(SharedDictionary *shared) noexcept nogil:
    dictionary_close(&shared.dictionary)
    free(shared)
