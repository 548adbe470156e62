"""Counts the pages in LMDB's free list.

The list is database 0. Each key is the id of a transaction, and its value is the number of pages
that the transaction freed, followed by their page numbers.
"""
from libc.errno cimport ENOMEM
from libc.stdint cimport uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy

from regatta.storage._lmdb_h cimport *

cdef extern from *:
    int __builtin_clzll(unsigned long long) nogil
    int __builtin_ctzll(unsigned long long) nogil

cdef enum:
    RUN_CLASS_COUNT = 64        # class n has the runs of 2**n to 2**(n + 1) - 1 contiguous pages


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


cdef inline int mark_free_pages(MDB_txn *txn, size_t before, size_t count_max, uint64_t *bitmap,
                                size_t page_count) noexcept nogil:
    """Set the bits of up to *count_max* pages freed by transactions older than *before*."""
    cdef MDB_cursor *cursor = NULL
    cdef const char *pages = NULL
    cdef size_t i, page, count = 0
    cdef int code = mdb_cursor_open(txn, 0, &cursor)
    if code != 0:
        return code
    while count_max > 0:
        code = next_free_record(cursor, before, &pages, &count)
        if code != 0:
            break
        count = min(count, count_max)
        count_max -= count
        for i in range(count):
            memcpy(&page, pages + i * sizeof(size_t), sizeof(size_t))
            if page < page_count:
                bitmap[page // 64] |= (<uint64_t>1) << (page % 64)
    mdb_cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef inline void add_run(size_t *totals, size_t length) noexcept nogil:
    if length > 0:
        totals[63 - __builtin_clzll(length)] += length


cdef inline int count_free_runs(MDB_txn *txn, size_t before, size_t count_max, size_t page_count,
                                size_t *totals) noexcept nogil:
    """Add each run of contiguous free pages to the element of *totals* for its class.

    Considers the *count_max* pages that were freed first, by transactions older than *before*.
    *page_count* is the number of pages in the file.
    """
    cdef size_t i, page, end = 0, length = 0, word_count = page_count // 64 + 1
    cdef uint64_t word
    cdef uint64_t *bitmap = <uint64_t *>calloc(word_count, sizeof(uint64_t))
    if bitmap == NULL:
        return ENOMEM
    cdef int code = mark_free_pages(txn, before, count_max, bitmap, page_count)
    if code == 0:
        for i in range(word_count):
            word = bitmap[i]
            while word != 0:
                page = 64 * i + <size_t>__builtin_ctzll(word)
                word &= word - 1
                if page != end:
                    add_run(totals, length)
                    length = 0
                length, end = length + 1, page + 1
        add_run(totals, length)
    free(bitmap)
    return code
