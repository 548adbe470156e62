from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcpy

from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._checksum cimport crc32c
from regatta.base.wire._reader cimport Slice
from regatta.storage._compression_state cimport compression_switch, note_plain_write
from regatta.storage._dictionaries cimport DICTIONARY_DAMAGED, SharedDictionary, dictionary_hold, dictionary_release
from regatta.storage._env cimport txn_context
from regatta.storage._pthread_h cimport pthread_key_create, pthread_key_t, pthread_setspecific
from regatta.storage._record cimport CHECKSUM_SIZE, COMPRESSED_BYTES_MAX, record_size, record_write, stored_checksum
from regatta.storage._table_sizes cimport COMPRESSION_NONE, COMPRESSION_ON
from regatta.storage._zstd cimport SPARE_BYTES, ZSTD_MALFORMED, Codec, codec_free, compress, decompress

from regatta.base import limits

cdef extern from *:
    """
    static __thread void *thread_state;
    """
    void *thread_state

cdef enum:
    KEPT_BYTES = 128 << 10      # a larger buffer is freed when it is used for less
    FRAME_HEAD_MAX = 64

cdef struct ThreadState:
    Codec codec
    SharedDictionary *shared    # the dictionary that was used last
    Buffer[2] values
    Buffer frame

cdef size_t value_bytes_min = limits.compressed_value_bytes_min
cdef pthread_key_t state_key
if pthread_key_create(&state_key, _end_thread) != 0:
    raise MemoryError


cdef inline ThreadState *_own_state() noexcept nogil:
    global thread_state
    if thread_state == NULL:
        thread_state = calloc(1, sizeof(ThreadState))
        pthread_setspecific(state_key, thread_state)
    return <ThreadState *>thread_state


cdef void _end_thread(void *ended) noexcept nogil:
    cdef ThreadState *state = <ThreadState *>ended
    codec_free(&state.codec)
    dictionary_release(&state.shared)
    buffer_free(&state.values[0])
    buffer_free(&state.values[1])
    buffer_free(&state.frame)
    free(state)


cdef inline int _make_space(Buffer *buffer, size_t size) noexcept nogil:
    if buffer.capacity > KEPT_BYTES >= size:
        buffer_free(buffer)
    return buffer_reserve(buffer, size)


cdef int record_decompress(MDB_txn *txn, uint64_t table, Record *record, ValueBuffer buffer) noexcept nogil:
    cdef ThreadState *state = _own_state()
    cdef size_t head_size = record.tail.size, size = record.value.size
    cdef uint32_t checksum
    if state == NULL or _make_space(&state.values[<int>buffer], head_size + size + SPARE_BYTES) < 0:
        return ENOMEM
    cdef uint8_t *tail = state.values[<int>buffer].data
    cdef int code = dictionary_hold(txn, table, &state.shared) or decompress(
        &state.codec, &state.shared.dictionary,
        Slice(record.frame.data + CHECKSUM_SIZE, record.frame.size - CHECKSUM_SIZE), tail + head_size, size)
    if code != 0:
        return RECORD_DAMAGED if code == ZSTD_MALFORMED else code
    memcpy(&checksum, record.frame.data, CHECKSUM_SIZE)
    if checksum != crc32c(0, tail + head_size, size):
        return RECORD_DAMAGED
    memcpy(tail, record.tail.data, head_size)
    record.tail, record.value = Slice(tail, head_size + size), Slice(tail + head_size, size)
    record.frame = Slice(NULL, 0)
    return 0


cdef int record_compress(MDB_txn *txn, Table *table, Record *record) noexcept nogil:
    cdef size_t size = record.value.size
    cdef bint is_forced = txn_context(txn).forces_compression
    cdef int code = 0
    cdef bint has_right_size = (1 if is_forced else value_bytes_min) <= size <= COMPRESSED_BYTES_MAX
    if table.compression == COMPRESSION_NONE:
        code = note_plain_write(txn, table, size)
        if code == 0 and is_forced and has_right_size:
            code = compression_switch(txn, table, True, Slice(<const uint8_t *>b"\0value", 6))
    if code != 0 or table.compression != COMPRESSION_ON or not has_right_size:
        return code
    return _compress(txn, table.id, record, 2 * size + FRAME_HEAD_MAX if is_forced else frame_size_max(size))


cdef int _compress(MDB_txn *txn, uint64_t table, Record *record, size_t capacity) noexcept nogil:
    cdef ThreadState *state = _own_state()
    if state == NULL or _make_space(&state.frame, CHECKSUM_SIZE + capacity) < 0:
        return ENOMEM
    cdef int code = dictionary_hold(txn, table, &state.shared)
    if code != 0:
        return 0 if code == DICTIONARY_DAMAGED else code
    cdef size_t size = compress(&state.codec, &state.shared.dictionary, record.value,
                                state.frame.data + CHECKSUM_SIZE, capacity)
    cdef uint32_t checksum
    if size:
        checksum = crc32c(0, record.value.data, record.value.size)
        memcpy(state.frame.data, &checksum, CHECKSUM_SIZE)
        record.frame = Slice(state.frame.data, CHECKSUM_SIZE + size)
    return 0


cdef int record_convert(MDB_txn *txn, Table *table, const MDB_val *key, const MDB_val *value,
                        const MDB_val *new_key, Buffer *out) noexcept nogil:
    cdef Record record
    cdef int code = record_open(txn, key, value, &record)
    if code == RECORD_DAMAGED or code == DICTIONARY_DAMAGED:
        return _append_damaged(value, new_key, out)
    code = code or record_compress(txn, table, &record)
    if code != 0:
        return code
    cdef MDB_val slot = MDB_val(record_size(&record), NULL)
    if buffer_reserve(out, slot.mv_size) < 0:
        return ENOMEM
    slot.mv_data = out.data + out.size
    record_write(new_key, &slot, &record)
    out.size += slot.mv_size
    return 0


cdef int _append_damaged(const MDB_val *value, const MDB_val *new_key, Buffer *out) noexcept nogil:
    """Append a copy of a record whose checksum is certain to be wrong."""
    if buffer_append(out, value.mv_data, value.mv_size) < 0:
        return ENOMEM
    cdef MDB_val copy = MDB_val(value.mv_size, out.data + out.size - value.mv_size)
    cdef uint32_t checksum
    if copy.mv_size >= CHECKSUM_SIZE:
        checksum = ~stored_checksum(new_key, &copy)
        memcpy(copy.mv_data, &checksum, CHECKSUM_SIZE)
    return 0
