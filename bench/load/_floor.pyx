"""The minimum work of a daemon that stores Puts: writing each batch to a log and to the data.

It uses one thread, and no network, consensus or responses. Each batch takes one synced log
transaction and one data transaction. The caller is responsible for checkpoints.
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from _commit cimport check, end
from _messages cimport (
    FAMILY_BYTES, KEY_BYTES, REQUEST_BYTES_MAX, TABLE_BYTES_MAX, Spec, key_write, write_put,
)
from regatta.base.wire._command cimport Pair, plain_pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment, put, txn_begin
from regatta.storage._lmdb_h cimport MDB_txn, MDB_val
from regatta.storage._pairs cimport pair_put
from regatta.storage._record cimport number_write
from regatta.storage._table_sizes cimport Table

cdef enum:
    TABLE_ID = 1


cdef class Floor:
    """One table that accepts batches of Puts. The caller owns the log and data environments.

    *numbers*, an array of "I", lists the keys to put, cyclically.
    """

    cdef Environment log
    cdef Environment data
    cdef const uint32_t[::1] numbers
    cdef Py_ssize_t position
    cdef Spec spec
    cdef Table table
    cdef uint64_t index
    cdef uint8_t *message       # buffer for one request
    cdef readonly uint64_t batch_count

    def __init__(self, Environment log not None, Environment data not None, numbers not None, *,
                 bytes table=b"regatta", bytes family=b"key-", size_t value_size=100):
        if not 0 < len(table) <= TABLE_BYTES_MAX or len(family) != FAMILY_BYTES or len(numbers) == 0:
            raise ValueError("invalid table name or family, or no key numbers")
        self.log, self.data, self.numbers = log, data, numbers
        memcpy(self.spec.table, <const char *>table, len(table))
        memcpy(self.spec.family, <const char *>family, FAMILY_BYTES)
        self.spec.table_size, self.spec.value_size = len(table), value_size
        self.table.id = TABLE_ID
        self.message = <uint8_t *>malloc(REQUEST_BYTES_MAX + TABLE_BYTES_MAX + value_size)
        if self.message == NULL:
            raise MemoryError

    def __dealloc__(self):
        free(self.message)

    @property
    def key_count(self):
        """The number of keys in the table."""
        return self.table.key_count

    def run(self, double seconds, Py_ssize_t batch_size, uint64_t batches_max=<uint64_t>-1):
        """Commit batches of *batch_size* Puts for *seconds*, but at most *batches_max* batches.

        Return the elapsed seconds; raise OSError if LMDB fails.
        """
        cdef double start_s = clock_s(), now_s = start_s
        cdef uint64_t count = 0
        cdef int code = 0
        with nogil:
            while code == 0 and count < batches_max and now_s < start_s + seconds:
                code = self.write_log(batch_size)
                if code == 0:
                    code = self.write_pairs(batch_size)
                count += 1
                now_s = clock_s()
        check(code)
        self.batch_count = count
        return now_s - start_s

    cdef int write_log(self, Py_ssize_t batch_size) noexcept nogil:
        """Write one log entry for each Put that write_pairs will apply."""
        cdef uint8_t[8] index
        cdef MDB_txn *txn = NULL
        cdef MDB_val key, value
        cdef Py_ssize_t i
        cdef int code = txn_begin(self.log.env, NULL, 0, &txn)
        if code != 0:
            return code
        key.mv_data, key.mv_size = index, sizeof(index)
        value.mv_data = self.message
        for i in range(batch_size):
            number_write(index, self.index + i + 1)
            value.mv_size = write_put(self.message, &self.spec, self.number_at(i))
            code = put(txn, self.log.data, &key, &value, 0)
            if code != 0:
                break
        return end(txn, code)

    cdef int write_pairs(self, Py_ssize_t batch_size) noexcept nogil:
        cdef uint8_t[KEY_BYTES] key_bytes
        cdef MDB_txn *txn = NULL
        cdef Slice key, value
        cdef Pair pair
        cdef size_t message_size
        cdef Py_ssize_t i
        cdef int code = txn_begin(self.data.env, NULL, 0, &txn)
        if code != 0:
            return code
        key.data, key.size, value.size = key_bytes, KEY_BYTES, self.spec.value_size
        for i in range(batch_size):
            key_write(key_bytes, &self.spec, self.number_at(i))
            message_size = write_put(self.message, &self.spec, self.number_at(i))
            value.data = self.message + message_size - self.spec.value_size     # its last field
            pair = plain_pair(key, value)
            code = pair_put(txn, self.data.data, &self.table, NULL, &pair,
                            self.index + i + 1, NULL, 0, NULL)
            if code != 0:
                break
        self.index += batch_size
        self.position = (self.position + batch_size) % self.numbers.shape[0]
        return end(txn, code)

    cdef inline uint32_t number_at(self, Py_ssize_t i) noexcept nogil:
        return self.numbers[(self.position + i) % self.numbers.shape[0]]


cdef inline double clock_s() noexcept nogil:
    cdef timespec now
    clock_gettime(CLOCK_MONOTONIC, &now)
    return now.tv_sec + now.tv_nsec / 1e9
