"""Finds the last write in a log entry, and records that of each table.

Two histories can have the same revisions, but their writes differ in time. The recorded write
identifies a table's newest state after its entry has left the log. A promoted table also keeps the
last write that it has inherited, since its former leader may return much later.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._command cimport Command
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group, LastWrite, group_revision

# Return whether an applied entry has a write up to the revision *last*, and if so set *found*.
# *command* is the decoded *message*, and *revision* is the entry's own.
cdef bint entry_last_write(Slice message, const Command *command, Slice marks, uint64_t revision,
                           uint64_t last, LastWrite *found) noexcept nogil

# Record the last write of a table that was replaced, or whose revision was raised.
cdef inline void last_write_restart(Group *group, uint64_t written_ms) noexcept nogil:
    group.last_write = LastWrite(group_revision(group), written_ms)

# Record the last write up to the revision at which a table was promoted.
cdef inline void last_write_inherit(Group *group, uint64_t written_ms) noexcept nogil:
    group.inherited_write = LastWrite(group.meta.promotion.revision if written_ms else 0, written_ms)
