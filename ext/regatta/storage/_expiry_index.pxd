"""The deadlines of a table's pairs, in their order.

For each pair with a deadline there is a record beside the pairs, with an empty value. Its key: the
table's id with the highest bit set, the deadline (both 8 bytes, big-endian), and the user's key. So
a table's records come and go with its pairs, and hold their deadlines in order. Functions return 0
or an LMDB code.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor

cdef uint64_t DEADLINES_OF      # | a table's id: the id that its records have

# Add or remove the record of a pair; the cursor moves there.
cdef int deadline_add(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms, Slice key) noexcept nogil
cdef int deadline_remove(MDB_cursor *cursor, uint64_t table, uint64_t deadline_ms, Slice key) noexcept nogil
# Move the cursor to a table's first record, from whose page *key* is borrowed. MDB_NOTFOUND if no pair
# has a deadline.
cdef int deadline_first(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms, Slice *key) noexcept nogil
# Move to the first record from a deadline and key on, or to the next one; likewise.
cdef int deadline_seek(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms, Slice *key) noexcept nogil
cdef int deadline_next(MDB_cursor *cursor, uint64_t table, uint64_t *deadline_ms, Slice *key) noexcept nogil
