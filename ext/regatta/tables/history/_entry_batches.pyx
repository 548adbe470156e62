"""Encodes log entries for follower clusters. See the .pyi stub for documentation."""
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._checksum cimport crc32c
from regatta.base.wire._command cimport (
    COMMAND_CHECKSUM_FIELD, COMMAND_COMPACT_FIELD, COMMAND_DELETIONS_FIELD, COMMAND_DUMMY,
    COMMAND_MARKS_FIELD, COMMAND_REPLICATED, COMMAND_REVISION_FIELD, COMMAND_SEQUENCE,
    COMMAND_SEQUENCE_FIELD, Command, Replicated, changes_pairs, command_decode, is_known,
    next_message, replicated_decode,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._writer cimport message_begin, message_end, write_bytes, write_varint
from regatta.raft._message cimport Entry
from regatta.storage._catalogue cimport LastWrite
from regatta.storage._last_write cimport entry_last_write
from regatta.storage._outcomes cimport (
    MARK_NOTHING, OutcomeReader, outcomes_begin, outcomes_end, outcomes_next,
)
from regatta.storage._read_snapshot cimport ReadSnapshot, check

cdef enum:
    TYPE_FIELD = 2              # field of Command
    DEPTH_MAX = 8               # nesting depth of commands; more than the state machine executes
    LONG_NOTES_BYTES = 1 << 17  # only the end of a lease deletes so many listed keys

cdef struct Batch:              # the batch being encoded
    Buffer entries
    uint64_t revision           # last revision encoded, in this batch or an earlier one
    uint32_t checksum
    uint64_t revision_offset
    uint64_t last               # last revision to encode
    uint64_t until_ms           # latest time of a write to encode
    uint64_t withheld_ms        # time of the first later write; 0 until there is one
    void *done                  # list of finished batches


def encode_batches(ReadSnapshot snapshot not None, uint64_t group, list entries not None,
                   uint64_t after, *, bint is_followed, uint64_t revision_offset=0,
                   uint64_t last=<uint64_t>-1, uint64_t until_ms=<uint64_t>-1):
    cdef list done = []
    cdef Batch batch = Batch(Buffer(NULL, 0, 0), after, 0, revision_offset, last, until_ms, 0, <void *>done)
    cdef uint64_t index = 0
    cdef OutcomeReader outcomes
    cdef Slice marks, deletions
    cdef Entry entry
    cdef int code = _begin(&outcomes, snapshot, group, entries)
    try:
        check(code)
        for entry in entries:
            check(outcomes_next(&outcomes, entry.index, &marks, &deletions))
            code = (_add_replicated(&batch, entry, marks) if is_followed
                    else _add_own(&batch, entry, marks, deletions))
            if code == ENOMEM:
                raise MemoryError
            if batch.withheld_ms:
                break
            index = entry.index
        _end_batch(&batch)
    finally:
        outcomes_end(&outcomes)
        buffer_free(&batch.entries)
    return done, index, batch.withheld_ms


def first_batch(ReadSnapshot snapshot not None, uint64_t group, list entries not None):
    cdef OutcomeReader outcomes
    cdef Slice marks, deletions
    cdef Command command
    cdef Entry entry
    cdef int code = _begin(&outcomes, snapshot, group, entries)
    try:
        check(code)
        for entry in entries:
            check(outcomes_next(&outcomes, entry.index, &marks, &deletions))
            if _has_effect(entry, marks, &command) and command.type == COMMAND_REPLICATED:
                return entry.index, command.previous_revision
    finally:
        outcomes_end(&outcomes)
    return None


def write_time(ReadSnapshot snapshot not None, uint64_t group, Entry entry not None, uint64_t last):
    cdef OutcomeReader outcomes
    cdef Slice marks, deletions
    cdef Command command
    cdef LastWrite found
    cdef int code = _begin(&outcomes, snapshot, group, [entry])
    try:
        check(code)
        check(outcomes_next(&outcomes, entry.index, &marks, &deletions))
        if _has_effect(entry, marks, &command) and entry_last_write(_data_of(entry), &command, marks, 0, last, &found):
            return found.written_ms
    finally:
        outcomes_end(&outcomes)
    return None


def is_complete(bytes message not None):
    cdef Slice rest = Slice(<const uint8_t *><char *>message, len(message)), _entry
    cdef int found = 1
    while found > 0:
        found = next_message(&rest, COMMAND_SEQUENCE_FIELD, &_entry)
    return found == 0


def unknown_type(bytes entries not None):
    cdef int type = 0
    return type if _find_unknown(Slice(<const uint8_t *><char *>entries, len(entries)), 0, &type) else None


cdef bint _find_unknown(Slice rest, int depth, int *type) noexcept nogil:
    cdef Command command
    cdef Slice message
    while depth < DEPTH_MAX and next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        if command_decode(message, &command) == 0:
            type[0] = command.type
            if not is_known(command.type) or (
                    command.type == COMMAND_SEQUENCE and _find_unknown(message, depth + 1, type)):
                return True
    return False


cdef int _begin(OutcomeReader *outcomes, ReadSnapshot snapshot, uint64_t group,
                list entries) except? -1:
    snapshot.check_open()
    return outcomes_begin(outcomes, snapshot.txn, snapshot.environment.meta, group,
                          (<Entry>entries[0]).index if entries else 0)


cdef inline Slice _data_of(Entry entry) noexcept:
    return Slice(<const uint8_t *><char *>entry.data, <size_t>len(entry.data))


cdef bint _has_effect(Entry entry, Slice marks, Command *command) noexcept:
    """Decode an entry's command, and return whether it may have changed the table's keys."""
    return (entry.kind == 0 and len(entry.data) > 0
            and not (marks.size and marks.data[0] == MARK_NOTHING)
            and command_decode(_data_of(entry), command) == 0
            and changes_pairs(command.type) and not command.has_restore)


cdef inline bint _is_long(const Command *command, Slice deletions) noexcept:
    """Return whether an entry must end its batch, because it may change many keys."""
    return command.range_end.size or command.pairs_max or deletions.size > LONG_NOTES_BYTES


cdef inline bint _withholds(Batch *batch, const Command *command) noexcept:
    """Return whether a write is too recent to be sent, and if so note its time."""
    if command.written_ms > batch.until_ms:
        batch.withheld_ms = command.written_ms
    return batch.withheld_ms != 0


cdef int _add_own(Batch *batch, Entry entry, Slice marks, Slice deletions) except -1:
    """Add an entry written in this cluster. An entry without effect is sent as a bare revision."""
    cdef Buffer *out = &batch.entries
    cdef Slice data = _data_of(entry)
    cdef uint64_t term = entry.term
    cdef Command command
    cdef size_t field
    command.compact_revision = 0
    cdef bint has_effect = _has_effect(entry, marks, &command)
    if entry.index + batch.revision_offset > batch.last or has_effect and _withholds(batch, &command):
        return 0
    batch.revision = entry.index + batch.revision_offset
    batch.checksum = crc32c(crc32c(0, <const uint8_t *>&term, sizeof(term)), data.data, data.size)
    if message_begin(out, COMMAND_SEQUENCE_FIELD, &field) < 0:
        return ENOMEM
    if not has_effect and (write_varint(out, TYPE_FIELD, COMMAND_DUMMY) < 0
                           or write_varint(out, COMMAND_COMPACT_FIELD, command.compact_revision) < 0):
        return ENOMEM
    if has_effect and (buffer_append(out, data.data, data.size) < 0
                       or write_bytes(out, COMMAND_MARKS_FIELD, marks) < 0
                       or write_bytes(out, COMMAND_DELETIONS_FIELD, deletions) < 0):
        return ENOMEM
    if (write_varint(out, COMMAND_REVISION_FIELD, batch.revision) < 0
            or write_varint(out, COMMAND_CHECKSUM_FIELD, batch.checksum) < 0
            or message_end(out, field) < 0):
        return ENOMEM
    return _end_batch(batch) if has_effect and _is_long(&command, deletions) else 0


cdef int _add_replicated(Batch *batch, Entry entry, Slice marks) except -1:
    """Add the upstream cluster's entries that are embedded in a local log entry."""
    cdef Slice rest = _data_of(entry), message
    cdef Replicated found
    cdef Command command
    cdef bint is_decoded
    if not _has_effect(entry, marks, &command) or command.type != COMMAND_REPLICATED:
        return 0
    while next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        if replicated_decode(message, &found) < 0 or not batch.revision < found.revision <= batch.last:
            continue
        is_decoded = command_decode(message, &command) == 0
        if is_decoded and _withholds(batch, &command):
            break
        batch.revision, batch.checksum = found.revision, found.checksum
        if write_bytes(&batch.entries, COMMAND_SEQUENCE_FIELD, message) < 0:
            return ENOMEM
        if is_decoded and _is_long(&command, found.deletions):
            _end_batch(batch)
    return 0


cdef int _end_batch(Batch *batch) except -1:
    if batch.entries.size:
        encoded = PyBytes_FromStringAndSize(<char *>batch.entries.data, <Py_ssize_t>batch.entries.size)
        (<list>batch.done).append((encoded, batch.revision, batch.checksum))
        batch.entries.size = 0
    return 0
