from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t
from libc.string cimport memcpy

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._command cimport PURPOSE_FOLLOWER_COPY
from regatta.base.wire._table_meta cimport ROLE_FOLLOWED, Promotion
from regatta.storage._catalogue cimport INCARNATION_SIZE, group_revision, has_upstream_revisions
from regatta.storage._outcomes cimport (
    SWAP, History, known_effects_restart, history_load, history_store, outcome_store,
)

cdef struct Link:               # stored verbatim, little-endian, and followed by the command
    uint64_t revision           # with which the new line begins; the other fields describe the old one
    uint64_t begin              # its History.changes_after
    uint64_t last_revision
    uint64_t revision_offset
    uint64_t upstream_checksum
    uint8_t[INCARNATION_SIZE] incarnation
    Promotion promotion


cdef int line_end(MDB_txn *txn, MDB_dbi meta, Group *group, Slice message, const Command *finish,
                  uint64_t revision_floor) noexcept nogil:
    cdef uint64_t revision = max(group.applied_index + group.meta.revision_offset, revision_floor)
    if finish.meta.role == ROLE_FOLLOWED:
        revision, group.meta.key_space = finish.meta.upstream.revision, finish.meta.key_space
    elif group.meta.key_space.changed:
        group.meta.key_space.changed = revision
        if not is_staged_write(finish.restore.purpose):
            group.meta.key_space.compacted = revision
    if _names_changed_keys(group, finish):
        return _link(txn, meta, group, message, revision)
    return known_effects_restart(txn, meta, group.id, group.applied_index, True)


cdef bint _names_changed_keys(const Group *group, const Command *finish) noexcept nogil:
    if finish.meta.role != ROLE_FOLLOWED:
        return group.meta.role != ROLE_FOLLOWED and is_staged_write(finish.restore.purpose) and finish.kv.key.size > 0
    return (finish.restore.purpose == PURPOSE_FOLLOWER_COPY and has_upstream_revisions(group)
            and not group.meta.upstream.has_diverged and not group.meta.upstream.needs_copy
            and 0 < finish.previous_revision <= group.meta.upstream.revision < finish.meta.upstream.revision)


cdef int _link(MDB_txn *txn, MDB_dbi meta, const Group *group, Slice message, uint64_t revision) noexcept nogil:
    cdef Buffer record = [NULL, 0, 0]
    cdef History history
    cdef Link link
    cdef int code = history_load(txn, meta, group.id, &history)
    if code != 0:
        return code
    link.revision, link.begin = revision, history.changes_after
    link.last_revision = group_revision(group) - (0 if has_upstream_revisions(group) else 1)
    link.revision_offset, link.promotion = group.meta.revision_offset, group.meta.promotion
    link.upstream_checksum = group.meta.upstream.checksum
    memcpy(link.incarnation, group.incarnation, INCARNATION_SIZE)
    if buffer_append(&record, &link, sizeof(link)) < 0 or buffer_append(&record, message.data, message.size) < 0:
        code = ENOMEM
    code = code or outcome_store(txn, meta, SWAP, group.id, group.applied_index, record.data, record.size)
    buffer_free(&record)
    history.changes_after = group.applied_index
    return code or history_store(txn, meta, group.id, &history)
