"""The minimum work of a consuming daemon: writing batches of records durably to LMDB.

It uses one thread, no consensus, an optional log, and a single number as each partition's position.
What remains is the cost of the store itself.
"""
from libc.stdint cimport int64_t, uint8_t, uint64_t

from _commit cimport check, end
from regatta.base.wire._command cimport Pair, plain_pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment, get, put, txn_abort, txn_begin
from regatta.storage._lmdb_h cimport MDB_RDONLY, MDB_txn, MDB_val
from regatta.storage._pairs cimport pair_put
from regatta.storage._record cimport STORED_KEY_MAX, Record, number_write, record_verify, stored_key
from regatta.storage._table_sizes cimport Table

from confluent_kafka import Message

cdef enum:
    TABLE_ID = 1
    POSITION_KEY_BYTES = 9

# Calling the unbound methods avoids an attribute lookup per message.
cdef object error_of = Message.error
cdef object partition_of = Message.partition
cdef object offset_of = Message.offset
cdef object key_of = Message.key
cdef object value_of = Message.value


cdef class Floor:
    """One table that accepts batches. The caller owns the environments."""

    cdef Environment data
    cdef Environment log        # None without a log
    cdef Table table
    cdef uint64_t revision

    def __init__(self, Environment data not None, Environment log=None):
        self.data, self.log = data, log
        self.table.id = TABLE_ID

    @property
    def key_count(self):
        """The number of keys in the table."""
        return self.table.key_count

    def write_log(self, bytes command not None):
        """Commit and sync the log entry for the next batch."""
        cdef uint8_t[8] index
        cdef MDB_txn *txn = NULL
        cdef MDB_val key, value
        number_write(index, self.revision + 1)
        key.mv_data, key.mv_size = index, sizeof(index)
        value.mv_data, value.mv_size = <char *>command, <size_t>len(command)
        check(txn_begin(self.log.env, NULL, 0, &txn))
        check(end(txn, put(txn, self.log.data, &key, &value, 0)))

    def write(self, list messages not None):
        """Commit one poll's messages in one transaction; return the number of records."""
        cdef MDB_txn *txn = NULL
        cdef dict positions = {}
        cdef object message
        cdef Pair pair
        cdef Py_ssize_t count = 0
        cdef int code
        self.revision += 1
        check(txn_begin(self.data.env, NULL, 0, &txn))
        for message in messages:
            if error_of(message) is not None:
                continue        # the end of a partition
            pair = plain_pair(slice_of(key_of(message)), slice_of(value_of(message)))
            code = pair_put(txn, self.data.data, &self.table, NULL, &pair,
                            self.revision, NULL, 0, NULL)
            if code != 0:
                check(end(txn, code))
            positions[partition_of(message)] = offset_of(message) + 1
            count += 1
        for partition, position in positions.items():
            code = self.store_position(txn, partition, position)
            if code != 0:
                check(end(txn, code))
        check(end(txn, 0))
        return count

    cdef int store_position(self, MDB_txn *txn, uint64_t partition, int64_t position) noexcept:
        cdef uint8_t[POSITION_KEY_BYTES] key_bytes
        cdef MDB_val key, value
        key_bytes[0] = c'p'
        number_write(key_bytes + 1, partition)
        key.mv_data, key.mv_size = key_bytes, POSITION_KEY_BYTES
        value.mv_data, value.mv_size = &position, sizeof(position)
        return put(txn, self.data.meta, &key, &value, 0)

    def read(self, bytes key not None):
        """Return a key's value, or None."""
        cdef uint8_t[STORED_KEY_MAX] key_bytes
        cdef MDB_txn *txn = NULL
        cdef MDB_val stored, value
        cdef Record record
        found = None
        check(txn_begin(self.data.env, NULL, MDB_RDONLY, &txn))
        stored_key(key_bytes, TABLE_ID, slice_of(key), &stored)
        if get(txn, self.data.data, &stored, &value) == 0:
            if record_verify(&stored, &value, &record) == 0:
                found = (<const char *>record.value.data)[:record.value.size]
        txn_abort(txn)
        return found


cdef Slice slice_of(bytes content) except *:
    cdef Slice borrowed
    borrowed.data, borrowed.size = <const uint8_t *><char *>content, <size_t>len(content)
    return borrowed
