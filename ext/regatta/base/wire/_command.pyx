from libc.stdint cimport int32_t, int64_t, uint8_t, uint64_t
from libc.string cimport memset

from regatta.base.wire._format6 cimport command_upgrade, is_state_source, meta_upgrade
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, field_next
from regatta.base.wire._table_meta cimport ROLE_FOLLOWED, meta_merge


cdef int command_decode(Slice message, Command *command) noexcept nogil:
    if _fields_decode(message, command) < 0:
        return -1
    if command.type == COMMAND_DUMMY or command.type == COMMAND_REPLICATED:
        if command.type == COMMAND_REPLICATED and command.restore.incarnation.size:
            command.meta.role = ROLE_FOLLOWED
            _upgrade_sequence(message, &command.meta)
        command_upgrade(command)
    return 0


cdef int copied_state_decode(Slice message, Command *state) noexcept nogil:
    cdef int code = _fields_decode(message, state)
    _upgrade_sequence(message, &state.meta)
    return code


cdef void _upgrade_sequence(Slice rest, TableMeta *meta) noexcept nogil:
    """Merge into *meta* the table state that format 6 lists among the Kafka positions."""
    cdef Command command
    cdef Slice message
    while next_message(&rest, COMMAND_SEQUENCE_FIELD, &message) > 0:
        if _fields_decode(message, &command) == 0:
            meta_upgrade(&command.source, meta)


cdef bint next_position(Slice *rest, Source *position) noexcept nogil:
    cdef Command command
    cdef Field field
    while field_next(rest, &field) > 0:
        if field.kind == KIND_BYTES and field.number == COMMAND_POSITIONS_FIELD:
            memset(position, 0, sizeof(Source))
            position.leader_epoch = -1
            if _source_merge(field.bytes, position) == 0:
                return True
        elif (field.kind == KIND_BYTES and field.number == COMMAND_SEQUENCE_FIELD   # format 6
              and _fields_decode(field.bytes, &command) == 0 and command.has_source
              and not is_state_source(&command.source)):
            position[0] = command.source
            position.applied = command.pairs_max
            return True
    return False


cdef uint64_t result_revision(Slice result, uint64_t index) noexcept nogil:
    cdef Field field
    if field_next(&result, &field) > 0 and field.number == RESULT_REVISION_FIELD:
        return field.value
    return index


cdef int _fields_decode(Slice message, Command *command) noexcept nogil:
    cdef Field field
    cdef int code
    memset(command, 0, sizeof(Command))
    command.source.leader_epoch = -1
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT:
            if field.number == 2:
                command.type = <int>field.value
            elif field.number == COMMAND_WRITTEN_FIELD:
                command.written_ms = field.value
            elif field.number == 9:
                command.prev_kvs = field.value != 0
            elif field.number == 11:
                command.count = field.value != 0
            elif field.number == COMMAND_PAIRS_MAX_FIELD:
                command.pairs_max = field.value
            elif field.number == COMMAND_ANSWER_BYTES_MAX_FIELD:
                command.response_bytes_max = field.value
            elif field.number == COMMAND_CLOSES_TABLE_FIELD:
                command.closes_table = field.value != 0
            elif field.number == COMMAND_TIME_FIELD:
                command.time_ms = field.value
            elif field.number == COMMAND_BY_FIELD:
                command.by = <int64_t>field.value
            elif field.number == 113:
                command.previous_revision = field.value
            elif field.number == 114:
                command.revision_floor = field.value
            elif field.number == COMMAND_COMPACT_FIELD:
                command.compact_revision = field.value
            elif field.number == 120:
                command.has_leases = field.value != 0
            elif field.number == 121:
                command.is_replacement = field.value != 0
            elif field.number == 122:
                command.drops_positions = field.value != 0
            elif field.number == COMMAND_CHANGE_ID_FIELD:
                command.change_id = field.value
            elif field.number == 124:
                command.compares_all_positions = field.value != 0
            elif field.number == 125:
                command.is_default = field.value != 0
            elif field.number == 126:
                command.unless_held = field.value != 0
            elif field.number == 127:
                command.sets_origin = field.value != 0
            elif field.number == 132:
                command.inherited_write_ms = field.value
        elif field.kind == KIND_BYTES:
            if field.number == 3:
                if _pair_merge(field.bytes, &command.kv) < 0:
                    return -1
            elif field.number == 7 or field.number == COMMAND_ETCD_TXN_FIELD:
                command.txn = field.bytes
            elif field.number == 8:
                command.range_end = field.bytes
            elif field.number == 100:
                command.has_source = True
                if _source_merge(field.bytes, &command.source) < 0:
                    return -1
            elif field.number == 104:
                command.has_restore = True
                if _restore_merge(field.bytes, &command.restore) < 0:
                    return -1
            elif field.number == COMMAND_COMPARISON_FIELD:
                command.comparison = field.bytes
            elif field.number == COMMAND_AUTHOR_FIELD:
                command.author = field.bytes
            elif field.number == 112:
                if meta_merge(field.bytes, &command.meta) < 0:
                    return -1


cdef int replicated_decode(Slice message, Replicated *entry) noexcept nogil:
    cdef Field field
    cdef int code
    memset(entry, 0, sizeof(Replicated))
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT and field.number == COMMAND_REVISION_FIELD:
            entry.revision = field.value
        elif field.kind == KIND_VARINT and field.number == COMMAND_CHECKSUM_FIELD:
            entry.checksum = <uint32_t>field.value
        elif field.kind == KIND_BYTES and field.number == COMMAND_MARKS_FIELD:
            entry.marks = field.bytes
        elif field.kind == KIND_BYTES and field.number == COMMAND_DELETIONS_FIELD:
            entry.deletions = field.bytes


cdef int pair_decode(Slice message, Pair *pair) noexcept nogil:
    memset(pair, 0, sizeof(Pair))
    return _pair_merge(message, pair)


cdef int _pair_merge(Slice message, Pair *pair) noexcept nogil:
    # protobuf merges a message field that occurs twice.
    cdef Field field
    cdef int code
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_BYTES:
            if field.number == 1:
                pair.key = field.bytes
            elif field.number == 4:
                pair.value = field.bytes
        elif field.kind == KIND_VARINT and field.number == 2:
            pair.create_revision = field.value
        elif field.kind == KIND_VARINT and field.number == EXPIRY_FIELD:
            pair.keeps_expiry = field.value == <uint64_t>-1
            pair.deadline_ms = 0 if pair.keeps_expiry else field.value
        elif field.kind == KIND_VARINT and field.number == 3:
            pair.mod_revision = field.value
        elif field.kind == KIND_VARINT and field.number == VERSION_FIELD:
            pair.version = max(<int64_t>field.value, <int64_t>NEXT_VERSION)
        elif field.kind == KIND_VARINT and field.number == LEASE_FIELD:
            pair.lease = field.value


cdef int _source_merge(Slice message, Source *source) noexcept nogil:
    cdef Field field
    cdef int code
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT:
            if field.number == 2:
                source.partition = <int32_t>field.value
            elif field.number == 3:
                source.previous = <int64_t>field.value
            elif field.number == 4:
                source.next = <int64_t>field.value
            elif field.number == 5:
                source.skipped = <int64_t>field.value
            elif field.number == 7:
                source.leader_epoch = <int32_t>field.value
            elif field.number == 8:
                source.complete_ms = <int64_t>field.value
            elif field.number == 9:
                source.ttl_ms = <int64_t>field.value
            elif field.number == 10:
                source.applied = field.value
            elif field.number == 11:
                source.settings = field.value
            elif field.number == 12:
                source.decoding = field.value
            elif field.number == 13:
                source.source_table = field.value
            elif field.number == 14:
                source.gap_revision = field.value
            elif field.number == 15:
                source.gap_end = field.value
            elif field.number == 16:
                source.loss_revision = field.value
            elif field.number == 17:
                source.needs_refill = field.value != 0
        elif field.kind == KIND_BYTES:
            if field.number == 1:
                source.topic = field.bytes
            elif field.number == 6:
                source.topic_id = field.bytes


cdef int _restore_merge(Slice message, Restore *restore) noexcept nogil:
    cdef Field field
    cdef int code
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT:
            if field.number == 2:
                restore.previous = field.value
            elif field.number == 3:
                restore.next = field.value
            elif field.number == 5:
                restore.last_write_ms = field.value
            elif field.number == 6:
                restore.purpose = <uint32_t>field.value
            elif field.number == 7:
                restore.displaces = <uint32_t>field.value
            elif field.number == 8:
                restore.slot = <uint32_t>field.value
            elif field.number == 9:
                restore.ignores_conflicts = field.value != 0
        elif field.kind == KIND_BYTES:
            if field.number == 1:
                restore.id = field.bytes
            elif field.number == 4:
                restore.incarnation = field.bytes


# Copying it is faster than the string instruction that compilers choose for a memset of this size.
cdef Operation NO_OPERATION
memset(&NO_OPERATION, 0, sizeof(Operation))


cdef int operation_decode(Slice message, Operation *operation) noexcept nogil:
    cdef Field field
    cdef int code
    operation[0] = NO_OPERATION
    if _plain_put_decode(message.data, message.data + message.size, operation):
        return 0
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        # The last field of a oneof wins.
        if field.kind == KIND_BYTES and OP_RANGE <= <int>field.number <= OP_DELETE:
            if operation.type != <int>field.number:
                memset(operation, 0, sizeof(Operation))
                operation.type = <int>field.number
            if _request_decode(field.bytes, operation) < 0:
                return -1


cdef inline bint _plain_put_decode(const uint8_t *at, const uint8_t *end, Operation *operation) noexcept nogil:
    """Decode a put that has only a key and a value, which is what bulk loads consist of."""
    cdef size_t size = 0, key_size = 0
    at = _head_read(at, end, OP_PUT, &size)
    if at == NULL or at + size != end:
        return False
    cdef const uint8_t *key = _head_read(at, end, 1, &key_size)
    at = NULL if key == NULL else _head_read(key + key_size, end, 2, &size)
    if at == NULL or at + size != end:
        return False
    operation.type, operation.key, operation.value = OP_PUT, Slice(key, key_size), Slice(at, size)
    return True


cdef inline const uint8_t *_head_read(const uint8_t *at, const uint8_t *end, uint32_t number,
                                      size_t *size) noexcept nogil:
    """Return the content of the next field if it has that *number* and under 16 KiB, or else NULL."""
    if end - at < 3 or number > 15 or at[0] != number << 3 | KIND_BYTES:
        return NULL
    if at[1] < 0x80:
        size[0], at = at[1], at + 2
    elif at[2] < 0x80:
        size[0], at = (at[1] & 0x7F) | <size_t>at[2] << 7, at + 3
    else:
        return NULL
    return at if size[0] <= <size_t>(end - at) else NULL


cdef int _request_decode(Slice message, Operation *operation) noexcept nogil:
    cdef Field field
    cdef int code
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_BYTES and field.number == 1:
            operation.key = field.bytes
        elif field.kind == KIND_BYTES and field.number == 2:
            if operation.type == OP_PUT:
                operation.value = field.bytes
            else:
                operation.range_end = field.bytes
        elif field.kind == KIND_VARINT:
            _set_flag(operation, field)


cdef void _set_flag(Operation *operation, Field field) noexcept nogil:
    cdef bint on = field.value != 0
    if operation.type == OP_RANGE:
        if field.number == 3:
            operation.limit = <int64_t>field.value
        elif field.number == 4:
            operation.keys_only = on
        elif field.number == 5:
            operation.count_only = on
    elif operation.type == OP_PUT:
        if field.number == 3:
            operation.prev_kv = on
        elif field.number == 100:
            operation.ttl_ms = field.value
        elif field.number == 101:
            operation.keeps_expiry = on
        elif field.number == LEASE_FIELD:
            operation.lease = field.value
    elif field.number == 4:
        operation.prev_kv = on
    elif field.number == 5:
        operation.count = on


cdef int comparison_decode(Slice message, Comparison *comparison) noexcept nogil:
    cdef Field field
    cdef int code
    memset(comparison, 0, sizeof(Comparison))
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT:
            if field.number == 1:
                comparison.result = <int>field.value
            elif field.number == 2:
                comparison.target = <int>field.value
            elif field.number == TARGET_CREATE_REVISION or field.number == TARGET_MOD_REVISION:
                # Each revision field has the same number as its target.
                comparison.revision = <int64_t>field.value
        elif field.kind == KIND_BYTES:
            if field.number == 3:
                comparison.key = field.bytes
            elif field.number == 4:
                comparison.value = field.bytes
                comparison.has_value = True
            elif field.number == 64:
                comparison.range_end = field.bytes


cdef int next_message(Slice *rest, uint32_t number, Slice *message) noexcept nogil:
    cdef const uint8_t *end = rest.data + rest.size
    cdef size_t size = 0
    cdef const uint8_t *at = _head_read(rest.data, end, number, &size)
    cdef Field field
    cdef int code
    if at != NULL:
        message.data, message.size = at, size
        rest.data, rest.size = at + size, <size_t>(end - at) - size
        return 1
    while True:
        code = field_next(rest, &field)
        if code <= 0:
            return code
        if field.number == number and field.kind == KIND_BYTES:
            message[0] = field.bytes
            return 1


def revision_of_result(bytes result not None, uint64_t index):
    return result_revision(Slice(<const uint8_t *><char *>result, len(result)), index)
