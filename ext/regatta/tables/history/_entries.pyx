"""Encodes log entries with their outcomes, which keep a partial copy of a table up to date."""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._command cimport (
    COMMAND_BATCH_FIELD, COMMAND_DELETE_BATCH, COMMAND_EXPIRE, COMMAND_REVOKE_LEASE,
    COMMAND_WRITTEN_FIELD, Command, command_decode,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, number_write,
)
from regatta.storage._deletions cimport (
    DeletionReader, deleted_key_next, deletion_next, deletions_read,
)
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._log_reader cimport (
    ENTRY_DAMAGED, ENTRY_MISSING, LogReader, StoredEntry, log_begin, log_end, log_next,
)
from regatta.storage._outcomes cimport OutcomeReader, outcomes_begin, outcomes_end, outcomes_next
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._snapshot_transfer cimport EntryHead
from regatta.storage._writer_thread cimport BatchWriter

from regatta.base.errors import DataLoss, OutOfRange, Reason

cdef enum:
    TYPE_FIELD = 2              # field of Command
    KEY_HEADS_MAX = 8           # bytes of tags and lengths per key in a batch


def read_entries(ReadSnapshot snapshot not None, BatchWriter log not None, table not None,
                 uint64_t after, uint64_t bytes_max):
    cdef Buffer out = [NULL, 0, 0]
    cdef OutcomeReader outcomes
    cdef LogReader reader
    cdef StoredEntry entry
    cdef uint64_t last = table.applied_index, offset = table.meta.revision_offset
    cdef int code
    snapshot.check_open()
    entry.index, entry.term = after, 0
    code = outcomes_begin(&outcomes, snapshot.txn, snapshot.environment.meta, table.group, after + 1)
    try:
        if code == 0:
            code = log_begin(&reader, log.environment, table.group, after + 1)
            if code == 0:
                with nogil:
                    code = _encode(&out, &outcomes, &reader, &entry, last, offset, bytes_max)
            log_end(&reader)
        if code == ENOMEM:
            raise MemoryError
        if code == ENTRY_DAMAGED:
            raise DataLoss(f"log entry {entry.index + 1} is damaged")
        if code == ENTRY_MISSING:
            raise OutOfRange(f"log entry {entry.index + 1} has been compacted", reason=Reason.REVISION_COMPACTED)
        check(code)
        return (PyBytes_FromStringAndSize(<char *>out.data, <Py_ssize_t>out.size), entry.index,
                entry.term)
    finally:
        outcomes_end(&outcomes)
        buffer_free(&out)


cdef int _encode(Buffer *out, OutcomeReader *outcomes, LogReader *reader, StoredEntry *entry,
                 uint64_t last, uint64_t revision_offset, uint64_t bytes_max) noexcept nogil:
    """Append as many entries up to *last* as fit, at least one. Sets *entry* to the last one."""
    cdef StoredEntry found
    cdef EntryHead head
    cdef Slice marks, deletions
    cdef Command command
    cdef int code = 0
    while entry.index < last:
        code = log_next(reader, &found)
        if code == 0:
            code = outcomes_next(outcomes, found.index, &marks, &deletions)
        if code != 0 or (out.size and out.size + sizeof(head) + found.data.size > bytes_max):
            break
        entry[0] = found
        if entry.kind != 0 or entry.data.size == 0:
            continue            # internal Raft entry: it changes no keys
        if deletions.size and command_decode(entry.data, &command) == 0 and (
                command.type == COMMAND_EXPIRE or command.type == COMMAND_REVOKE_LEASE):
            if _encode_expiry(out, entry.index + revision_offset, command.written_ms, deletions) < 0:
                return ENOMEM
            continue
        head.revision, head.command_size = entry.index + revision_offset, <uint32_t>entry.data.size
        head.marks_size = <uint32_t>marks.size
        if (buffer_append(out, &head, sizeof(head)) < 0
                or buffer_append(out, entry.data.data, entry.data.size) < 0
                or buffer_append(out, marks.data, marks.size) < 0):
            return ENOMEM
    return 0 if code == MDB_NOTFOUND else code


cdef int _encode_expiry(Buffer *out, uint64_t revision, uint64_t written_ms, Slice notes) noexcept nogil:
    """Append an expiry or a revocation as a batch delete: the reader gets no deletion notes."""
    cdef DeletionReader deletions
    cdef EntryHead head
    cdef Slice keys, key
    cdef uint64_t count = 0
    cdef size_t start = out.size, pair
    cdef uint8_t *at
    if deletions_read(&deletions, notes) < 0 or deletion_next(&deletions, &keys, &count) < 0:
        count = 0
    # Each key takes a few bytes more than its note.
    if buffer_reserve(out, sizeof(head) + notes.size + count * KEY_HEADS_MAX + KEY_HEADS_MAX
                      + far_number_size(written_ms)) < 0:
        return -1
    at = number_write(out.data + start + sizeof(head), TYPE_FIELD, COMMAND_DELETE_BATCH)
    at = far_number_write(at, COMMAND_WRITTEN_FIELD, written_ms)
    for _ in range(count):
        deleted_key_next(&keys, &key)
        pair = bytes_size(key.size)
        at = bytes_write(head_write(at, COMMAND_BATCH_FIELD, pair), 1, key.data, key.size)
    out.size = at - out.data
    head.revision, head.marks_size = revision, 0
    head.command_size = <uint32_t>(out.size - start - sizeof(head))
    memcpy(out.data + start, &head, sizeof(head))
    return 0
