"""The expiry index: the keys of each table, ordered by expiry time.

Each key with a TTL has an index record with an empty value in ``data``. Its key is the table id
with the highest bit set, the expiry time (both 8 bytes, big-endian), and the user key. Index
records are added and removed together with the keys they refer to. Functions return 0 or an LMDB
code.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor

cdef uint64_t EXPIRIES_OF       # OR with a table id: the prefix of its index records

# Add or remove a key's index record. This moves the cursor to that record.
cdef int expiry_add(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms,
                    Slice key) noexcept nogil
cdef int expiry_remove(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms,
                       Slice key) noexcept nogil
# Move the cursor to a table's first index record; *key* is borrowed from its page. Returns
# MDB_NOTFOUND if no key has a TTL.
cdef int expiry_first(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                      Slice *key) noexcept nogil
# Like expiry_first: move to the first record at or after (deadline_ms, key), or to the next one.
cdef int expiry_seek(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                     Slice *key) noexcept nogil
cdef int expiry_next(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms,
                     Slice *key) noexcept nogil
