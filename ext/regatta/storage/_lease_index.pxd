"""The lease index: the keys of each table that have a lease, ordered by the lease's id.

Its records are in ``data``. Their keys are the table id with the two highest bits set, the lease id
(both 8 bytes, big-endian), and the user key. A record without a user key precedes those of each
lease; its create revision is their total size. Like the expiry index, this one is derived from the
keys and never sent to another node. Functions return 0 or an LMDB code, and move the cursor.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor

cdef enum:
    ATTACHED_KEY_COST = 8       # added to the size of each key

cdef uint64_t LEASES_OF         # OR with a table id: the prefix of its index records

cdef int attached_add(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key) noexcept nogil
cdef int attached_remove(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice key) noexcept nogil
# Set *size* to the total size of a lease's keys.
cdef int attached_size(MDB_cursor *cursor, uint64_t table, uint64_t lease, uint64_t *size) noexcept nogil
# Move to a lease's first key, or to the next one. *key* is borrowed from the page. MDB_NOTFOUND if
# there is none.
cdef int attached_first(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice *key) noexcept nogil
cdef int attached_next(MDB_cursor *cursor, uint64_t table, uint64_t lease, Slice *key) noexcept nogil
# Returns MDB_NOTFOUND unless a key of the table has a lease.
cdef int attached_any(MDB_cursor *cursor, uint64_t table) noexcept nogil
# After attached_any, move to the table's next key of any lease.
cdef int attached_step(MDB_cursor *cursor, uint64_t table, uint64_t *lease, Slice *key) noexcept nogil
