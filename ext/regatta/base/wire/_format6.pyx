from libc.stdint cimport uint64_t
from libc.string cimport memcmp, memcpy, memset, strlen

from regatta.base.wire._command cimport (
    COMMAND_CANCEL_RESTORE, COMMAND_CLOSE_TABLE, COMMAND_COMPARE, COMMAND_CREATE_TABLE,
    COMMAND_DUMMY, COMMAND_END_FOLLOWING, COMMAND_FINISH_RESTORE, COMMAND_HOLD,
    COMMAND_NOTE_PROMOTION, COMMAND_RELEASE, COMMAND_SET_UPSTREAM,
)
from regatta.base.wire._table_meta cimport CLUSTER_ID_SIZE, ROLE_FOLLOWED, Upstream

cdef enum:
    INCARNATION_SIZE = 16
    NUMBER_SIZE = 8
    UPSTREAM_SIZE = CLUSTER_ID_SIZE + 6     # the start of an Upstream, stored as the topic id

cdef const char *UPSTREAM_TOPIC = b"(leader)"       # offset: the revision; 0 if not followed
cdef const char *HOLD_TOPIC = b"(hold)"             # offset: 1 while the table is held
cdef const char *PROMOTION_TOPIC = b"(promoted)"    # offset: the revision; topic id: the index


cdef bint _is_of(const Source *source, const char *topic) noexcept nogil:
    return source.topic.size == strlen(topic) and memcmp(source.topic.data, topic, source.topic.size) == 0


cdef uint64_t _big_endian(const uint8_t *data) noexcept nogil:
    cdef uint64_t number = 0
    cdef int i
    for i in range(NUMBER_SIZE):
        number = number << 8 | data[i]
    return number


cdef bint is_state_source(const Source *source) noexcept nogil:
    return _is_of(source, UPSTREAM_TOPIC) or _is_of(source, HOLD_TOPIC) or _is_of(source, PROMOTION_TOPIC)


cdef void meta_upgrade(const Source *source, TableMeta *meta) noexcept nogil:
    cdef const uint8_t *packed = source.topic_id.data
    if source.next <= 0:
        return
    if _is_of(source, HOLD_TOPIC):
        meta.upstream.is_held = True
    elif _is_of(source, UPSTREAM_TOPIC):
        meta.role, meta.upstream.revision = ROLE_FOLLOWED, <uint64_t>source.next
        if source.topic_id.size == UPSTREAM_SIZE:
            memcpy(meta.upstream.cluster, packed, CLUSTER_ID_SIZE)
            memcpy(&meta.upstream.checksum, packed + CLUSTER_ID_SIZE, sizeof(meta.upstream.checksum))
            meta.upstream.has_diverged = packed[UPSTREAM_SIZE - 2] != 0
            meta.upstream.was_own = packed[UPSTREAM_SIZE - 1] != 0
    elif _is_of(source, PROMOTION_TOPIC) and source.topic_id.size == NUMBER_SIZE:
        meta.promotion.revision, meta.promotion.last_index = <uint64_t>source.next, _big_endian(packed)


cdef void meta_upgrade_damaged(const Source *source, TableMeta *meta) noexcept nogil:
    if _is_of(source, HOLD_TOPIC):
        meta.upstream.is_held = True
    elif _is_of(source, UPSTREAM_TOPIC):
        meta.role, meta.upstream.revision, meta.upstream.has_diverged = ROLE_FOLLOWED, 1, True


cdef bint _is_awaited(const uint8_t *incarnation) noexcept nogil:
    cdef int i
    for i in range(INCARNATION_SIZE):
        if incarnation[i] != 0xFF:
            return False
    return True


cdef void incarnation_upgrade(uint8_t *incarnation, TableMeta *meta) noexcept nogil:
    if _is_awaited(incarnation):
        memset(incarnation, 0, INCARNATION_SIZE)
        memset(&meta.upstream, 0, sizeof(Upstream))
        meta.role = ROLE_FOLLOWED


cdef void command_upgrade(Command *command) noexcept nogil:
    if command.closes_table:
        command.type = COMMAND_CLOSE_TABLE
    elif command.has_restore and command.restore.id.size == 0:
        command.type = COMMAND_CANCEL_RESTORE
    elif command.restore.incarnation.size:
        command.type = COMMAND_FINISH_RESTORE
    elif command.comparison.data != NULL and command.type == COMMAND_DUMMY:
        command.type = COMMAND_COMPARE
    elif is_state_source(&command.source):
        meta_upgrade(&command.source, &command.meta)
        command.has_source, command.previous_revision = False, <uint64_t>command.source.previous
        if command.type == COMMAND_DUMMY:
            command.type = _type_of(&command.source)


cdef int _type_of(const Source *source) noexcept nogil:
    if _is_of(source, HOLD_TOPIC):
        return COMMAND_HOLD if source.next else COMMAND_RELEASE
    if _is_of(source, UPSTREAM_TOPIC):
        return COMMAND_SET_UPSTREAM if source.next else COMMAND_END_FOLLOWING
    return COMMAND_NOTE_PROMOTION


cdef void creation_upgrade(Command *command) noexcept nogil:
    command.type = COMMAND_CREATE_TABLE
    if command.kv.value.size == INCARNATION_SIZE + NUMBER_SIZE:
        command.revision_floor = _big_endian(command.kv.value.data + INCARNATION_SIZE)
        command.kv.value.size = INCARNATION_SIZE
