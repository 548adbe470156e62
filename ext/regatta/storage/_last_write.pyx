from regatta.base.wire._command cimport (
    COMMAND_REPLICATED, COMMAND_SEQUENCE_FIELD, Replicated, command_decode, next_message, replicated_decode,
)
from regatta.storage._outcomes cimport MARK_NOTHING
from regatta.storage._replay cimport is_write


cdef bint entry_last_write(Slice message, const Command *command, Slice marks, uint64_t revision,
                           uint64_t last, LastWrite *found) noexcept nogil:
    if command.type == COMMAND_REPLICATED:
        return (not command.has_restore and not (marks.size and marks.data[0] == MARK_NOTHING)
                and _batch_last_write(message, last, found))
    if not is_write(command, marks):
        return False
    found[0] = LastWrite(revision, command.written_ms)
    return True


cdef bint _batch_last_write(Slice batch, uint64_t last, LastWrite *found) noexcept nogil:
    cdef Slice rest = batch, entry, final = Slice(NULL, 0)
    cdef bint is_found = False
    while next_message(&rest, COMMAND_SEQUENCE_FIELD, &entry) > 0:
        final = entry
    if _is_upstream_write(final, last, found):  # usually, so the other entries need no decoding
        return True
    while next_message(&batch, COMMAND_SEQUENCE_FIELD, &entry) > 0:
        is_found |= _is_upstream_write(entry, last, found)
    return is_found


cdef bint _is_upstream_write(Slice entry, uint64_t last, LastWrite *found) noexcept nogil:
    cdef Replicated upstream
    cdef Command command
    if not (entry.size and replicated_decode(entry, &upstream) == 0 and upstream.revision <= last
            and command_decode(entry, &command) == 0 and is_write(&command, upstream.marks)):
        return False
    found[0] = LastWrite(upstream.revision, command.written_ms)
    return True
