"""Converts a snapshot transfer chunk to backup records."""
from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy, memset

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_free, buffer_reserve
from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_DELETE, COMMAND_PUT, COMMAND_TOUCH, Pair, next_message, pair_decode,
)
from regatta.base.wire._key_values cimport record_add
from regatta.base.wire._reader cimport Slice
from regatta.storage._replay cimport Part, Sink
from regatta.storage._snapshot_transfer cimport PAIR_FIELD, PIECE_MALFORMED, PieceHead, replay_piece

from regatta.base.errors import DataLoss

cdef struct Records:            # a sink that encodes changes as backup records
    Sink sink
    Buffer *buffer
    Slice table


cdef int _add_put(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil:
    cdef Records *records = <Records *>sink
    return record_add(records.buffer, COMMAND_PUT, records.table, pair, Slice(NULL, 0))


cdef int _add_delete(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil:
    cdef Records *records = <Records *>sink
    cdef Pair pair = Pair(key, Slice(NULL, 0), 0, False, 0)
    return record_add(records.buffer, COMMAND_DELETE, records.table, &pair, range_end)


cdef int _add_touch(Sink *sink, const Pair *pair, Slice range_end, bint adds_ttl) noexcept nogil:
    cdef Records *records = <Records *>sink
    return record_add(records.buffer, COMMAND_ADD_TTL if adds_ttl else COMMAND_TOUCH, records.table,
                      pair, range_end)


def records_of(bytes table not None, bytes piece not None, bytes last not None):
    cdef Buffer buffer = [NULL, 0, 0]
    cdef Records records = [[_add_put, _add_delete, _add_touch, False, 0, 0], &buffer, slice_of(table)]
    cdef Part part
    cdef Slice last_key, content
    cdef bytes high = last + b"\0"
    cdef int code
    memset(&part, 0, sizeof(part))
    part.sink = &records.sink
    part.low, part.high = slice_of(b"\0"), slice_of(high)
    last_key, content = slice_of(last), slice_of(piece)
    try:
        with nogil:
            code = _convert(&part, &records, content, &last_key)
        if code == ENOMEM:
            raise MemoryError
        if code != 0:
            raise DataLoss("a chunk of the table is malformed")
        return (PyBytes_FromStringAndSize(<char *>buffer.data, <Py_ssize_t>buffer.size),
                PyBytes_FromStringAndSize(<char *>last_key.data, <Py_ssize_t>last_key.size))
    finally:
        buffer_free(&buffer)


cdef int _convert(Part *part, Records *records, Slice piece, Slice *last_key) noexcept nogil:
    cdef PieceHead head
    cdef Slice entries, pairs, message
    cdef Pair pair
    cdef int code, found
    if piece.size < sizeof(head):
        return PIECE_MALFORMED
    memcpy(&head, piece.data, sizeof(head))
    if head.entries_size > piece.size - sizeof(head):
        return PIECE_MALFORMED
    entries.data, entries.size = piece.data + sizeof(head), head.entries_size
    pairs.data, pairs.size = entries.data + entries.size, piece.size - sizeof(head) - entries.size
    if buffer_reserve(records.buffer, piece.size + piece.size // 4) < 0:
        return ENOMEM
    code = replay_piece(NULL, 0, part, entries)
    found = next_message(&pairs, PAIR_FIELD, &message)
    while code == 0 and found > 0:
        if pair_decode(message, &pair) < 0:
            return PIECE_MALFORMED
        code = _add_put(&records.sink, &pair, 0)
        last_key[0] = pair.key
        found = next_message(&pairs, PAIR_FIELD, &message)
    return PIECE_MALFORMED if found < 0 else code


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, <size_t>len(content))
