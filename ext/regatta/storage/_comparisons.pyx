cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t
from libc.string cimport memcpy, memset
from posix.unistd cimport write

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport KIND_VARINT, Field, field_next
from regatta.storage._env cimport Environment, txn_renew, txn_reset
from regatta.storage._lmdb_h cimport MDB_txn
from regatta.storage._pthread_h cimport (
    pthread_mutex_destroy, pthread_mutex_init, pthread_mutex_lock, pthread_mutex_unlock,
)
from regatta.storage._read_snapshot cimport ReadSnapshot, check

from regatta.base.errors import ResourceExhausted

cdef enum:
    INDEX_FIELD = 3             # field of a Comparison; only set in responses
    WAITING_BYTES_MAX = 1 << 20     # further entries are dropped, as if the node were down

cdef struct Head:               # followed by a Comparison of *size* bytes
    uint64_t group
    uint64_t index
    uint64_t slot               # slot of its snapshot; SLOT_COUNT for none
    uint64_t size


@cython.no_gc                   # see BatchReader
@cython.final
cdef class Comparisons:

    def __cinit__(self, Environment environment not None):
        self.environment = environment
        pthread_mutex_init(&self.lock, NULL)

    def __dealloc__(self):
        self.close()
        pthread_mutex_destroy(&self.lock)

    def open(self, int wake_descriptor):
        cdef size_t i
        self.wake_descriptor = wake_descriptor
        for i in range(SLOT_COUNT):
            check(self.environment.begin_reading(&self.slots[i]))
            txn_reset(self.slots[i])
        self.is_open = True

    def close(self):
        cdef size_t i
        pthread_mutex_lock(&self.lock)
        self.is_open = False
        buffer_free(&self.entries)
        pthread_mutex_unlock(&self.lock)
        for i in range(SLOT_COUNT):
            if self.slots[i] != NULL:
                self.environment.end_reading(self.slots[i])
                self.slots[i] = NULL

    def take(self):
        cdef Buffer taken
        cdef Head head
        cdef size_t offset = 0
        found = []
        pthread_mutex_lock(&self.lock)
        taken = self.entries
        memset(&self.entries, 0, sizeof(Buffer))
        pthread_mutex_unlock(&self.lock)
        try:
            while offset < taken.size:
                memcpy(&head, taken.data + offset, sizeof(head))
                offset += sizeof(head)
                content = PyBytes_FromStringAndSize(<char *>taken.data + offset,
                                                    <Py_ssize_t>head.size)
                offset += <size_t>head.size
                found.append((head.group, head.index, content, self._snapshot_at(head.slot)))
        finally:
            buffer_free(&taken)
        return found

    cdef object _snapshot_at(self, size_t slot):
        """Take the snapshot out of a slot and free the slot. Returns None if there is none."""
        cdef ReadSnapshot snapshot = None
        cdef MDB_txn *txn
        if slot == SLOT_COUNT:
            return None
        txn = self.slots[slot]
        try:
            # Swap the transactions: the slot gets the new one.
            snapshot = ReadSnapshot(self.environment)
            self.slots[slot], snapshot.txn = snapshot.txn, txn
        except ResourceExhausted:
            pass
        txn_reset(self.slots[slot])
        pthread_mutex_lock(&self.lock)
        self.is_taken[slot] = False
        pthread_mutex_unlock(&self.lock)
        return snapshot

    cdef void add(self, uint64_t group, uint64_t index, Slice content) noexcept nogil:
        cdef uint64_t one = 1
        cdef Head head
        head.group, head.index, head.size, head.slot = group, index, content.size, SLOT_COUNT
        pthread_mutex_lock(&self.lock)
        if (self.is_open and self.entries.size + content.size <= WAITING_BYTES_MAX
                and buffer_reserve(&self.entries, sizeof(head) + content.size) == 0):
            if comparison_asks(content):
                head.slot = self._pin()
            buffer_append(&self.entries, &head, sizeof(head))
            buffer_append(&self.entries, content.data, content.size)
            write(self.wake_descriptor, &one, sizeof(one))
        pthread_mutex_unlock(&self.lock)

    cdef size_t _pin(self) noexcept nogil:
        """Begin a snapshot in a free slot, and return the slot; SLOT_COUNT if none is free."""
        cdef size_t i
        for i in range(SLOT_COUNT):
            if not self.is_taken[i] and txn_renew(self.slots[i]) == 0:
                self.is_taken[i] = True
                return i
        return SLOT_COUNT


cdef bint comparison_asks(Slice content) noexcept nogil:
    cdef Field field
    while field_next(&content, &field) > 0:
        if field.number == INDEX_FIELD and field.kind == KIND_VARINT and field.value:
            return False
    return True
