from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcpy

from regatta.base.wire._buffer cimport Buffer, buffer_append
from regatta.storage._dictionaries cimport dictionary_remove, dictionary_store
from regatta.storage._env cimport delete, get, put, txn_context
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_val
from regatta.storage._record cimport CHECKSUM_SIZE, USER_KEY_MAX, checksum_matches, number_write, stored_checksum
from regatta.storage._table_sizes cimport COMPRESSION_NONE, COMPRESSION_OFF, COMPRESSION_ON

from regatta.base import limits

cdef enum:
    KEY_SIZE = 9

cdef uint64_t table_bytes_min = limits.compressed_table_bytes_min
cdef Slice FIRST_KEY = Slice(<const uint8_t *>b"\0", 1)


cdef int note_plain_write(MDB_txn *txn, const Table *table, size_t size) noexcept nogil:
    cdef Buffer *noted = &txn_context(txn).plain_writes
    cdef PlainWrites writes = PlainWrites(table.id, size)
    cdef PlainWrites *last
    if table.byte_count + size < table_bytes_min:
        return 0
    if noted.size:
        last = <PlainWrites *>(noted.data + noted.size) - 1
        if last.table == table.id:
            last.byte_count += size
            return 0
    return ENOMEM if buffer_append(noted, &writes, sizeof(writes)) < 0 else 0


cdef int compression_switch(MDB_txn *txn, Table *table, bint is_on, Slice dictionary) noexcept nogil:
    cdef int code = 0
    if is_on == (table.compression == COMPRESSION_ON):
        return 0
    if table.compression == COMPRESSION_NONE:
        code = dictionary_store(txn, table.id, dictionary)
    table.compression = COMPRESSION_ON if is_on else COMPRESSION_OFF
    return code or (conversion_store(txn, table.id, FIRST_KEY) if table.key_count else 0)


cdef int compression_drop(MDB_txn *txn, uint64_t table) noexcept nogil:
    return conversion_remove(txn, table) or dictionary_remove(txn, table)


cdef inline MDB_val _key(uint8_t *scratch, uint64_t table) noexcept nogil:
    scratch[0] = c'y'
    number_write(scratch + 1, table)
    return MDB_val(KEY_SIZE, scratch)


cdef int conversion_load(MDB_txn *txn, uint64_t table, Slice *position) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val value, key = _key(scratch, table)
    cdef int code = get(txn, txn_context(txn).meta, &key, &value)
    position[0] = FIRST_KEY     # after damage, the conversion starts over
    if code == 0 and value.mv_size <= CHECKSUM_SIZE + USER_KEY_MAX and checksum_matches(&key, &value):
        position[0] = Slice(<uint8_t *>value.mv_data + CHECKSUM_SIZE, value.mv_size - CHECKSUM_SIZE)
    return code


cdef int conversion_store(MDB_txn *txn, uint64_t table, Slice position) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef uint8_t[CHECKSUM_SIZE + USER_KEY_MAX] content
    cdef MDB_val key = _key(scratch, table), value = MDB_val(CHECKSUM_SIZE + position.size,
                                                             &content[0])
    memcpy(&content[CHECKSUM_SIZE], position.data, position.size)
    cdef uint32_t checksum = stored_checksum(&key, &value)
    memcpy(content, &checksum, CHECKSUM_SIZE)
    return put(txn, txn_context(txn).meta, &key, &value, 0)


cdef int conversion_remove(MDB_txn *txn, uint64_t table) noexcept nogil:
    cdef uint8_t[KEY_SIZE] scratch
    cdef MDB_val key = _key(scratch, table)
    cdef int code = delete(txn, txn_context(txn).meta, &key)
    return 0 if code == MDB_NOTFOUND else code
