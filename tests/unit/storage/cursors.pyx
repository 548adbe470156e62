# cython: language_level=3
"""Exposes a write transaction with several LMDB cursors to the tests."""
from libc.stdint cimport uint16_t
from libc.string cimport memcpy

from regatta.storage._env cimport (
    Environment, cursor_delete, cursor_get, cursor_open, cursor_path, cursor_put, txn_begin, txn_commit,
)
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_PREV, MDB_SET_KEY, MDB_cursor, MDB_path, MDB_txn, MDB_val
from regatta.storage._page cimport Node, PageHead, child_of

cdef enum:
    COUNT = 3


cdef class Cursors:
    """Three cursors on the database ``data``. Methods take the number of one."""

    cdef MDB_txn *txn
    cdef MDB_cursor *cursors[COUNT]

    def __init__(self, Environment environment not None):
        assert txn_begin(environment.env, NULL, 0, &self.txn) == 0
        for i in range(COUNT):
            assert cursor_open(self.txn, environment.data, &self.cursors[i]) == 0

    def commit(self):
        """End the transaction."""
        assert txn_commit(self.txn) == 0

    def put(self, int i, bytes key, bytes value):
        """Write a key, and leave the cursor there."""
        cdef MDB_val name = MDB_val(len(key), <char *>key), data = MDB_val(len(value), <char *>value)
        assert cursor_put(self.cursors[i], &name, &data, 0) == 0

    def delete(self, int i, bytes key):
        """Delete an existing key."""
        cdef MDB_val data, name = MDB_val(len(key), <char *>key)
        assert cursor_get(self.cursors[i], &name, &data, MDB_SET_KEY) == 0
        assert cursor_delete(self.cursors[i]) == 0

    def step(self, int i, bint forward):
        """Move to the next or previous key, and return it with its value; None at an end."""
        cdef MDB_val name, data
        if cursor_get(self.cursors[i], &name, &data, MDB_NEXT if forward else MDB_PREV) != 0:
            return None
        return (<char *>name.mv_data)[:name.mv_size], (<char *>data.mv_data)[:data.mv_size]

    def has_valid_path(self, int i):
        """Return whether each page of a cursor is the child of the one above it."""
        cdef MDB_path path
        cdef Node node
        cursor_path(self.cursors[i], &path)
        cdef const PageHead **pages = <const PageHead **>path.pages
        cdef const uint16_t *offsets
        for level in range(path.depth - 1):
            offsets = <const uint16_t *>(pages[level] + 1)
            if sizeof(PageHead) + 2 * path.indexes[level] >= pages[level].lower:
                return False
            memcpy(&node, <const char *>pages[level] + offsets[path.indexes[level]], sizeof(node))
            if child_of(&node) != pages[level + 1].number:
                return False
        return True
