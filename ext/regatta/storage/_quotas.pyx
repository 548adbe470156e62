from libc.stdint cimport uint64_t
from libc.stdio cimport snprintf

from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef int QUOTA_EXCEEDED = rejection(Code.RESOURCE_EXHAUSTED, Reason.QUOTA_EXCEEDED)


cdef bint exceeds_quota(const TableMeta *meta, const Table *before, const Table *after, char *text,
                        CommandStatus *status) noexcept nogil:
    if _exceeds(meta.quota_keys, before.key_count, after.key_count):
        _reject(meta.quota_keys, b"keys", text, status)
    elif _exceeds(meta.options.quota_bytes, before.byte_count, after.byte_count):
        _reject(meta.options.quota_bytes, b"bytes", text, status)
    else:
        return False
    return True


cdef bint hidden_exceeds_quota(const TableMeta *meta, const Table *table, const Table *hidden, bint is_copy,
                               char *text, CommandStatus *status) noexcept nogil:
    cdef uint64_t parts = 2 if is_copy else 1
    cdef Table part = Table(0, (hidden.key_count + parts - 1) // parts, (hidden.byte_count + parts - 1) // parts)
    return exceeds_quota(meta, table, &part, text, status)


cdef inline bint _exceeds(uint64_t quota, uint64_t before, uint64_t after) noexcept nogil:
    return quota != 0 and after > quota and after > before


cdef void _reject(uint64_t quota, const char *unit, char *text, CommandStatus *status) noexcept nogil:
    snprintf(text, QUOTA_TEXT_SIZE,
             b"the table would exceed its quota of %llu %s, and nothing was changed: delete keys, or ask "
             b"an administrator to raise the quota with `regatta tables set-quota`",
             <unsigned long long>quota, unit)
    status[0] = CommandStatus(QUOTA_EXCEEDED, False, text)
