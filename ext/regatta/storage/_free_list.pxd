"""Reads LMDB's free list.

The list is database 0. Each key is the id of a transaction, and its value is the number of pages
that the transaction freed, followed by their page numbers.
"""
from libc.stdint cimport uint64_t
from libc.string cimport memcpy

from regatta.storage._lmdb_h cimport *

cdef enum:
    META_PAGE_COUNT = 2


cdef inline int next_free_record(MDB_cursor *cursor, size_t before, const char **pages,
                                 size_t *count) noexcept nogil:
    """Find the pages of the next transaction older than *before*, or return MDB_NOTFOUND."""
    cdef MDB_val key, value
    cdef size_t transaction
    cdef int code
    while True:
        code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)
        if code != 0:
            return code
        if key.mv_size == sizeof(size_t) and value.mv_size >= sizeof(size_t):
            break
    memcpy(&transaction, key.mv_data, sizeof(size_t))
    if transaction >= before:
        return MDB_NOTFOUND
    memcpy(count, value.mv_data, sizeof(size_t))
    count[0] = min(count[0], value.mv_size // sizeof(size_t) - 1)   # the record may be damaged
    pages[0] = <const char *>value.mv_data + sizeof(size_t)
    return 0


cdef inline int count_free_pages(MDB_txn *txn, size_t before, size_t *total) noexcept nogil:
    """Add to *total* the pages freed by transactions older than *before*."""
    cdef MDB_cursor *cursor = NULL
    cdef const char *pages = NULL
    cdef size_t count = 0
    cdef int code = mdb_cursor_open(txn, 0, &cursor)
    if code != 0:
        return code
    while code == 0:
        total[0] += count
        code = next_free_record(cursor, before, &pages, &count)
    mdb_cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef inline int mark_free_pages(MDB_cursor *cursor, size_t before, uint64_t *bitmap,
                                size_t page_count) noexcept nogil:
    """Set the bits of the pages freed by transactions older than *before*."""
    cdef const char *pages = NULL
    cdef size_t i, page, count = 0
    cdef int code = 0
    while code == 0:
        for i in range(count):
            memcpy(&page, pages + i * sizeof(size_t), sizeof(size_t))
            if not META_PAGE_COUNT <= page < page_count:
                return MDB_CORRUPTED
            bitmap[page // 64] |= (<uint64_t>1) << (page % 64)
        code = next_free_record(cursor, before, &pages, &count)
    return 0 if code == MDB_NOTFOUND else code
