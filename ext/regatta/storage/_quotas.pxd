"""Checks a write against its table's quotas. Every replica reaches the same result."""
from regatta.base.wire._table_meta cimport TableMeta
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._table_sizes cimport Table

cdef enum:
    QUOTA_TEXT_SIZE = 256


cdef inline bint has_quota(const TableMeta *meta) noexcept nogil:
    return meta.options.quota_bytes or meta.quota_keys


# Return whether a table has grown from *before* to *after* in a measure that now exceeds its quota.
# If so, set *status*, whose message is written to *text*.
cdef bint exceeds_quota(const TableMeta *meta, const Table *before, const Table *after, char *text,
                        CommandStatus *status) noexcept nogil
# The same for the *staged* table of a replacement. A copy of *table* may get its new keys before the
# old ones are deleted, so it may be twice as large.
cdef bint staged_exceeds_quota(const TableMeta *meta, const Table *table, const Table *staged, bint is_copy,
                               char *text, CommandStatus *status) noexcept nogil
