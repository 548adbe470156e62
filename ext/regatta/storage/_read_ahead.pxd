"""Reads ahead of LMDB's cursors, by the page numbers in the tree, so the order in the file does not matter.

The further a cursor has moved since its last search, the more is requested. Nothing here waits for the
disk: other pages than those of the cursor's path are only opened if they are cached. They may be
damaged, so offsets in them are checked.

In a transaction with a CacheCheck, the pages are listed as missing instead, once the read has missed
one. The functions then return EAGAIN, and otherwise 0.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.storage._lmdb_h cimport MDB_path

# The cursor is about to leave its leaf.
cdef int ahead_of_leaf(const MDB_path *path, bint is_forward) noexcept nogil
# The cursor is about to read a value of *size* bytes that has its own pages.
cdef int ahead_of_value(const MDB_path *path, uint64_t page, size_t size) noexcept nogil
# A lookup has waited for the disk. If that keeps happening near its key, request the other pages there.
cdef void ahead_of_lookups(const MDB_path *path) noexcept nogil
# Say whether the calling thread reads only the first page of each large value, as a delete may.
cdef void read_heads_only(bint is_on) noexcept nogil
