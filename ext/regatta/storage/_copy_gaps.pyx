from regatta.base.wire._command cimport next_message
from regatta.base.wire._reader cimport KIND_VARINT, Field, field_next
from regatta.storage._catalogue cimport group_revision
from regatta.storage._era_commands cimport era_begin, era_end
from regatta.storage._eras cimport END_COPIED

cdef enum:
    GAP_FIELD = 130             # of a Command

cdef struct Gap:                # a mvcc.v1.CopyGap
    uint64_t old_until
    uint64_t old_until_ms
    uint64_t new_since
    uint64_t new_since_ms


cdef int era_follow_copy(Tables *tables, MDB_txn *txn, Group *group, const Table *old, int cause,
                         uint64_t last, Slice finish) noexcept nogil:
    cdef uint64_t end = group_revision(group)
    cdef Gap gap = gap_in(finish)
    if 0 < gap.new_since <= end:
        end = min(max(gap.new_since, last + 1), end) if cause == END_COPIED else gap.new_since
        tables.recorder.time_ms = gap.new_since_ms
    if cause == END_COPIED and last <= gap.old_until < end:
        # An era that a copy has ended can be read up to the time of its last change.
        last = group.local.era.changed = gap.old_until
        group.local.era.changed_ms = max(group.local.era.changed_ms, gap.old_until_ms)
    return (era_end(tables, txn, group, old, cause, last, end)
            or era_begin(tables, txn, group, end, tables.recorder.time_ms))


cdef Gap gap_in(Slice command) noexcept nogil:
    cdef uint64_t[4] numbers = [0, 0, 0, 0]
    cdef Slice message
    cdef Field field
    if next_message(&command, GAP_FIELD, &message) > 0:
        while field_next(&message, &field) > 0:
            if field.kind == KIND_VARINT and 1 <= field.number <= 4:
                numbers[field.number - 1] = field.value
    return Gap(numbers[0], numbers[1], numbers[2], numbers[3])
