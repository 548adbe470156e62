# cython: language_level=3
"""A storage thread for tests, whose items fail according to a script."""
from libc.stdint cimport int64_t, uint32_t, uint64_t
from posix.unistd cimport usleep

from regatta.storage._env cimport put
from regatta.storage._lanes cimport Item
from regatta.storage._lmdb_h cimport MDB_txn, MDB_val
from regatta.storage._writer_thread cimport ITEM_UNDONE, BatchWriter

UNDONE = ITEM_UNDONE

cdef enum:
    DONE_MAX = 100_000

cdef struct Done:
    uint64_t group
    uint64_t index
    bint refused


cdef class Scripted(BatchWriter):
    """Writes each item to ``data``: its group and index, and whether it was rejected."""

    cdef Done[DONE_MAX] log     # the items of committed batches
    cdef size_t committed_count, count
    cdef uint64_t refused_group, refused_index
    cdef size_t in_transaction
    cdef readonly uint64_t tries

    def add(self, uint64_t group, uint64_t index, int64_t code=0, uint32_t capacity=0,
            int busy_us=0):
        """Add an item that fails with *code* if it is not among the first *capacity* of its batch."""
        self.enqueue(capacity, <uint32_t>busy_us, group, index, <uint64_t>code, NULL, 0)

    def order(self):
        """Return (group, index, rejected) for each committed item, in commit order."""
        return [(self.log[i].group, self.log[i].index, bool(self.log[i].refused))
                for i in range(self.committed_count)]

    cdef int write_item(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef uint64_t[2] numbers
        cdef MDB_val key, value
        cdef bint refused = item.group == self.refused_group and item.index == self.refused_index
        cdef int code = <int><int64_t>item.term
        if item.entry_kind:
            usleep(item.entry_kind)
        self.in_transaction += 1
        self.tries += 1
        if code != 0 and not refused and self.in_transaction > item.kind:
            if code == ITEM_UNDONE:
                self.refused_group, self.refused_index = item.group, item.index
            return code
        numbers[0], numbers[1] = item.group, item.index
        key.mv_data, key.mv_size = numbers, sizeof(numbers)
        value.mv_data, value.mv_size = &refused, sizeof(refused)
        code = put(txn, self.environment.data, &key, &value, 0)
        if code == 0:
            self.log[self.count].group, self.log[self.count].index = item.group, item.index
            self.log[self.count].refused = refused
            self.count += 1
        return code

    cdef bint refuse_item(self, const Item *item, int code) noexcept nogil:
        if item.group == self.refused_group and item.index == self.refused_index:
            return False
        self.refused_group, self.refused_index = item.group, item.index
        return True

    cdef int after_commit(self) noexcept nogil:
        self.committed_count = self.count
        self.in_transaction = self.refused_index = 0
        return 0

    cdef void after_abort(self) noexcept nogil:
        self.count = self.committed_count
        self.in_transaction = 0
