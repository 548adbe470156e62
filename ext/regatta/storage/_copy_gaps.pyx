from regatta.base.wire._command cimport next_message
from regatta.base.wire._table_meta cimport numbers_merge
from regatta.storage._catalogue cimport group_revision
from regatta.storage._era_commands cimport era_begin, era_end, jump_end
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
    cdef uint64_t end = group_revision(group), jumped_to = jump_end(group, last)
    cdef Gap gap = Gap(0, 0, 0, 0)
    cdef Slice message
    if next_message(&finish, GAP_FIELD, &message) > 0:
        numbers_merge(message, &gap.old_until, 4)
    if 0 < gap.new_since <= end:
        end = min(max(gap.new_since, last + 1), end) if cause == END_COPIED else gap.new_since
        tables.recorder.time_ms = gap.new_since_ms
    if cause == END_COPIED and last <= gap.old_until < end:
        # An era that a copy has ended can be read up to the time of its last change.
        last = group.local.era.changed = gap.old_until
        group.local.era.changed_ms = max(group.local.era.changed_ms, gap.old_until_ms)
    return (era_end(tables, txn, group, old, cause, last, end, jumped_to)
            or era_begin(tables, txn, group, end, tables.recorder.time_ms))
