"""Trains a dictionary on a sample of a table's values, and predicts its effect. See the stub."""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memset

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._bytes cimport bytes_of
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_cursor_op, MDB_val
from regatta.storage._lookup cimport Pages, pages_load
from regatta.storage._page cimport PAGE_BRANCH, Node, Nodes, child_of, open_node, open_nodes
from regatta.storage._read_ahead cimport read_heads_only
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport COMPRESSED_OVERHEAD, TABLE_ID_SIZE, Record, number_read, number_write, record_parse
from regatta.storage._scan cimport compare_bytes
from regatta.storage._values cimport frame_size_max
from regatta.storage._zstd cimport Codec, Dictionary, codec_free, compress, dictionary_close, dictionary_open, train

from regatta.base import limits

cdef enum:
    PLACES = 1024                # spread evenly over the table
    PLACE_BYTES = 4096          # of the records at each place, and of one sample
    TESTED_EVERY = 8            # the other places are for the training

cdef struct Samples:
    Buffer values
    Buffer sizes                # a size_t for each of the values
    size_t record_bytes         # of all visited records, including those with small values

cdef struct Walk:               # only moves forward, so the test never sees what the training has seen
    MDB_cursor *cursor
    uint64_t table
    MDB_val key
    Slice rest                  # the part of the key's value that is not sampled yet

cdef size_t value_bytes_min = limits.compressed_value_bytes_min


def train_dictionary(ReadSnapshot snapshot not None, uint64_t table_id):
    cdef Buffer content = [NULL, 0, 0]
    cdef Samples[2] samples     # for the training, and for the test
    cdef MDB_cursor *cursor = NULL
    cdef Pages pages
    cdef double saved = 0
    cdef int code
    memset(samples, 0, sizeof(samples))
    snapshot.check_open()
    pages_load(&pages, snapshot.environment, snapshot.txn)
    check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
    try:
        with nogil:
            code = _sample(&pages, cursor, table_id, samples)
            if code == 0 and samples[1].sizes.size:
                code = (train(Slice(samples[0].values.data, samples[0].values.size), <size_t *>samples[0].sizes.data,
                              samples[0].sizes.size // sizeof(size_t), &content)
                        or _test(&samples[1], Slice(content.data, content.size), &saved))
        check(code)
        return bytes_of(&content), 1 - saved / max(samples[1].record_bytes, <size_t>1)
    finally:
        cursor_close(cursor)
        buffer_free(&content)
        _free(&samples[0])
        _free(&samples[1])


cdef void _free(Samples *samples) noexcept nogil:
    buffer_free(&samples.values)
    buffer_free(&samples.sizes)


cdef int _sample(const Pages *pages, MDB_cursor *cursor, uint64_t table, Samples *samples) noexcept nogil:
    cdef uint8_t[TABLE_ID_SIZE] prefix
    cdef Walk walk = Walk(cursor, table, MDB_val(0, &prefix[0]), Slice(NULL, 0))
    cdef MDB_val key
    cdef int place, code = 0
    number_write(prefix, table)
    read_heads_only(True)
    for place in range(PLACES):
        key = MDB_val(TABLE_ID_SIZE, &prefix[0])
        _find_place(pages, table, (place + 0.5) / <double>PLACES, &key)
        code = code or _sample_place(&walk, key, &samples[place % TESTED_EVERY == 0])
    read_heads_only(False)
    return 0 if code == MDB_NOTFOUND else code


cdef void _find_place(const Pages *pages, uint64_t table, double share, MDB_val *key) noexcept nogil:
    """Move *key* from the start of a table to about that share of it, by the separators in the branch pages."""
    cdef uint64_t number = pages.root
    cdef size_t i, first, last
    cdef const uint8_t *separator
    cdef Nodes nodes
    cdef Node node
    for _ in range(pages.depth - 1):
        if number >= pages.page_count or not open_nodes(&nodes, pages.map + number * pages.page_size, pages.page_size,
                                                        PAGE_BRANCH):
            return
        first = last = 0        # the children that may have keys of the table
        for i in range(1, nodes.count):
            separator = open_node(&nodes, i, &node)
            if separator == NULL or node.key_size < TABLE_ID_SIZE or number_read(separator) > table:
                break
            first, last = i if number_read(separator) < table else first, i
        share *= last + 1 - first
        i = min(first + <size_t>share, last)
        share -= i - first
        separator = open_node(&nodes, i, &node)
        if separator == NULL:
            return
        if i > first:
            key[0] = MDB_val(node.key_size, <void *>separator)
        number = child_of(&node)


cdef int _sample_place(Walk *walk, MDB_val key, Samples *samples) noexcept nogil:
    """Add the values from *key* on, or continue if the walk is past it. Each part of a large value is a sample."""
    cdef size_t size, end = samples.record_bytes + PLACE_BYTES
    cdef int code = 0
    if compare_bytes(<uint8_t *>key.mv_data, key.mv_size, <uint8_t *>walk.key.mv_data, walk.key.mv_size) > 0:
        walk.key = key
        code = _move(walk, MDB_SET_RANGE, samples)
    while code == 0 and samples.record_bytes < end:
        size = min(walk.rest.size, <size_t>PLACE_BYTES)
        if size >= value_bytes_min and (buffer_append(&samples.values, walk.rest.data, size) < 0
                                        or buffer_append(&samples.sizes, &size, sizeof(size)) < 0):
            return ENOMEM
        samples.record_bytes += size
        walk.rest = Slice(walk.rest.data + size, walk.rest.size - size)
        if walk.rest.size == 0:
            code = _move(walk, MDB_NEXT, samples)
    return code


cdef int _move(Walk *walk, MDB_cursor_op operation, Samples *samples) noexcept nogil:
    """Go to another record of the table. Its checksum does not matter, since any dictionary is correct."""
    cdef MDB_val value
    cdef Record record
    cdef int code = cursor_get(walk.cursor, &walk.key, &value, operation)
    if code != 0 or walk.key.mv_size <= TABLE_ID_SIZE or number_read(<uint8_t *>walk.key.mv_data) != walk.table:
        return code or MDB_NOTFOUND
    walk.rest = record.value if record_parse(&value, &record) == 0 and record.frame.data == NULL else Slice(NULL, 0)
    samples.record_bytes += walk.key.mv_size + value.mv_size - walk.rest.size
    return 0


cdef int _test(const Samples *samples, Slice content, double *saved) noexcept nogil:
    """Add to *saved* the bytes that a dictionary would save in the values of *samples*."""
    cdef uint8_t[PLACE_BYTES] frame
    cdef Codec codec = Codec(NULL, NULL)
    cdef Dictionary dictionary
    cdef Slice value = Slice(samples.values.data, 0)
    cdef size_t i, size
    cdef int code = dictionary_open(&dictionary, content)
    for i in range(0 if code else samples.sizes.size // sizeof(size_t)):
        value = Slice(value.data + value.size, (<size_t *>samples.sizes.data)[i])
        size = compress(&codec, &dictionary, value, frame, frame_size_max(value.size))
        if size:
            saved[0] += <double>value.size - size - COMPRESSED_OVERHEAD
    dictionary_close(&dictionary)
    codec_free(&codec)
    return code
