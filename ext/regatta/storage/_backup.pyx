"""Converts a snapshot transfer chunk to backup records."""
from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy, memset

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_free, buffer_reserve
from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_DELETE, COMMAND_PUT, COMMAND_TOUCH, NEXT_VERSION, Pair, next_message,
    pair_decode, plain_pair,
)
from regatta.base.wire._key_values cimport marker_add, record_add
from regatta.base.wire._reader cimport Slice
from regatta.storage._replay cimport Part, Sink
from regatta.storage._snapshot_transfer cimport PAIR_FIELD, CHUNK_MALFORMED, ChunkHead, replay_chunk

from regatta.base.errors import DataLoss, OutOfRange

cdef struct Records:            # a sink that encodes changes as backup records
    Sink sink
    Buffer *buffer
    Slice table
    bint has_markers
    uint64_t marked             # the revision of the last marker


cdef int _add(Sink *sink, int type, const Pair *pair, Slice range_end, uint64_t revision) noexcept nogil:
    """Append a record, after a marker if it is the first of its revision."""
    cdef Records *records = <Records *>sink
    if records.has_markers and revision > records.marked:
        records.marked = revision
        if marker_add(records.buffer, revision, sink.written_ms) != 0:
            return ENOMEM
    return record_add(records.buffer, type, records.table, pair, range_end)


cdef int _add_put(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil:
    cdef Pair put = pair[0]
    if put.version == NEXT_VERSION:     # the order of create revisions decides who holds a lock
        put.create_revision = put.mod_revision = revision
    return _add(sink, COMMAND_PUT, &put, Slice(NULL, 0), revision)


cdef int _add_delete(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Pair pair = plain_pair(key, Slice(NULL, 0))
    return _add(sink, COMMAND_DELETE, &pair, range_end, revision)


cdef int _add_touch(Sink *sink, const Pair *pair, Slice range_end, bint adds_ttl,
                    uint64_t revision) noexcept nogil:
    return _add(sink, COMMAND_ADD_TTL if adds_ttl else COMMAND_TOUCH, pair, range_end, revision)


def records_of(bytes table not None, bytes chunk not None, bytes last not None,
               bint has_markers=False, bint has_leases=False):
    cdef Buffer buffer = [NULL, 0, 0]
    cdef Records records = [[_add_put, _add_delete, _add_touch, False, 0, 0, 0], &buffer,
                            slice_of(table), has_markers, 0]
    cdef Part part
    cdef Slice last_key, content
    cdef bytes high = last + b"\0"
    cdef int code
    memset(&part, 0, sizeof(part))
    part.sink = &records.sink
    part.low, part.high = slice_of(b"\0"), slice_of(high)
    last_key, content = slice_of(last), slice_of(chunk)
    try:
        with nogil:
            code = _convert(&part, &records, content, &last_key)
        if code == ENOMEM:
            raise MemoryError
        if code != 0:
            raise DataLoss("a chunk of the table is malformed")
        if has_leases and part.was_emptied:
            raise OutOfRange("all keys and leases of the table were deleted")
        return (PyBytes_FromStringAndSize(<char *>buffer.data, <Py_ssize_t>buffer.size),
                PyBytes_FromStringAndSize(<char *>last_key.data, <Py_ssize_t>last_key.size))
    finally:
        buffer_free(&buffer)


cdef int _convert(Part *part, Records *records, Slice chunk, Slice *last_key) noexcept nogil:
    cdef ChunkHead head
    cdef Slice entries, pairs, message
    cdef Pair pair
    cdef int code, found
    if chunk.size < sizeof(head):
        return CHUNK_MALFORMED
    memcpy(&head, chunk.data, sizeof(head))
    if head.entries_size > chunk.size - sizeof(head):
        return CHUNK_MALFORMED
    entries.data, entries.size = chunk.data + sizeof(head), head.entries_size
    pairs.data, pairs.size = entries.data + entries.size, chunk.size - sizeof(head) - entries.size
    if buffer_reserve(records.buffer, chunk.size + chunk.size // 4) < 0:
        return ENOMEM
    code = replay_chunk(NULL, 0, part, entries)
    found = next_message(&pairs, PAIR_FIELD, &message)
    while code == 0 and found > 0:
        if pair_decode(message, &pair) < 0:
            return CHUNK_MALFORMED
        code = _add_put(&records.sink, &pair, 0)
        last_key[0] = pair.key
        found = next_message(&pairs, PAIR_FIELD, &message)
    return CHUNK_MALFORMED if found < 0 else code


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, <size_t>len(content))
