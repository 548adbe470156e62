"""The compression dictionaries: the records ``z`` + table id in ``meta``, and the process's cache of them.

A table id gets at most one dictionary, which never changes, and is deleted after its last record.
Functions return 0, ENOMEM, an LMDB code or DICTIONARY_DAMAGED.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._record cimport number_read
from regatta.storage._zstd cimport Dictionary

cdef enum:
    DICTIONARY_DAMAGED = -29    # distinct from LMDB's codes: it is damaged or missing
    DICTIONARY_KEY_SIZE = 9

cdef struct SharedDictionary:
    Dictionary dictionary
    uint64_t environment        # the serial number
    uint64_t table              # 0 once the stored record has changed
    size_t users                # the cache and the threads that hold it

# Return the table id in a key of ``meta``, or 0 unless it is the key of a dictionary.
cdef inline uint64_t dictionary_owner(const uint8_t *key, size_t size) noexcept nogil:
    return number_read(key + 1) if size == DICTIONARY_KEY_SIZE and key[0] == c'z' else 0

# Make *held*, which is initially NULL, point to the dictionary of a table id. Threads may share it.
cdef int dictionary_hold(MDB_txn *txn, uint64_t table, SharedDictionary **held) noexcept nogil
cdef void dictionary_release(SharedDictionary **held) noexcept nogil
# Return 0 if a table id has a dictionary, even a damaged one, or else MDB_NOTFOUND.
cdef int dictionary_exists(MDB_txn *txn, uint64_t table) noexcept nogil
cdef int dictionary_store(MDB_txn *txn, uint64_t table, Slice content) noexcept nogil
# Delete the dictionary of a table id, if it has one.
cdef int dictionary_remove(MDB_txn *txn, uint64_t table) noexcept nogil
