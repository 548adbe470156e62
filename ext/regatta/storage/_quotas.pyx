from libc.stdint cimport uint64_t
from libc.stdio cimport snprintf
from libc.string cimport memset

from regatta.storage._table_sizes cimport empty_table

from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Outcome, Reason, ResourceExhausted

cdef int QUOTA_EXCEEDED = rejection(Code.RESOURCE_EXHAUSTED, Reason.QUOTA_EXCEEDED)


cdef bint exceeds_quota(const TableMeta *meta, const Table *before, const Table *after, char *text,
                        CommandStatus *status) noexcept nogil:
    if _exceeds(meta.quota_keys, before.key_count, after.key_count):
        _reject(meta.quota_keys, b"keys", text, status)
    elif _exceeds(meta.options.quota_bytes, _size(meta, before), _size(meta, after)):
        _reject(meta.options.quota_bytes, b"bytes", text, status)
    else:
        return False
    return True


cdef bint staged_exceeds_quota(const TableMeta *meta, const Table *table, const Table *staged, bint is_copy,
                               char *text, CommandStatus *status) noexcept nogil:
    cdef uint64_t parts = 2 if is_copy else 1
    cdef Table part = Table(0, (staged.key_count + parts - 1) // parts, (staged.byte_count + parts - 1) // parts,
                            (staged.logical_bytes + parts - 1) // parts, 0, staged.compression, staged.is_estimate)
    return exceeds_quota(meta, table, &part, text, status)


def check_quota(table, added_keys, added_bytes):
    """Raise the error of a write that changes a table by that much. See the stub."""
    cdef char[QUOTA_TEXT_SIZE] text
    cdef CommandStatus status
    cdef TableMeta meta
    cdef Table before = empty_table(0), after = before
    memset(&meta, 0, sizeof(meta))
    meta.options.quota_bytes, meta.quota_keys = table.meta.options.quotas
    before.key_count, after.key_count = table.key_count, max(table.key_count + added_keys, 0)
    before.byte_count, after.byte_count = table.charged_bytes, max(table.charged_bytes + added_bytes, 0)
    if exceeds_quota(&meta, &before, &after, text, &status):
        raise ResourceExhausted(status.text.decode(), reason=Reason.QUOTA_EXCEEDED, outcome=Outcome.NOT_APPLIED)


cdef inline uint64_t _size(const TableMeta *meta, const Table *table) noexcept nogil:
    return table.logical_bytes if meta.has_logical_quota else table.byte_count


cdef inline bint _exceeds(uint64_t quota, uint64_t before, uint64_t after) noexcept nogil:
    return quota != 0 and after > quota and after > before


cdef void _reject(uint64_t quota, const char *unit, char *text, CommandStatus *status) noexcept nogil:
    snprintf(text, QUOTA_TEXT_SIZE,
             b"the table would exceed its quota of %llu %s, and nothing was changed: delete keys, or ask "
             b"an administrator to raise the quota with `regatta tables set-quota`",
             <unsigned long long>quota, unit)
    status[0] = CommandStatus(QUOTA_EXCEEDED, False, text)
