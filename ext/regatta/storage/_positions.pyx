from libc.stddef cimport size_t
from libc.stdint cimport uint16_t
from libc.string cimport memcpy, memset

from regatta.base.wire._command cimport next_position
from regatta.storage._catalogue cimport CATALOGUE_DAMAGED
from regatta.storage._env cimport cursor_close, cursor_delete, cursor_get, cursor_open, get, put
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE
from regatta.storage._record cimport number_read, number_write, stored_checksum, checksum_matches

from regatta.base.errors import Code

cdef int ABORTED = Code.ABORTED
cdef int DATA_LOSS = Code.DATA_LOSS
cdef int INTERNAL = Code.INTERNAL

cdef enum:
    GROUP_KEY_SIZE = 9          # a letter and the group's id
    HEAD_KEY_SIZE = 13          # including the partition; the topic follows
    KEY_SIZE_MAX = HEAD_KEY_SIZE + TOPIC_SIZE_MAX

cdef struct PositionRecord:     # little-endian; the topic's id follows, and an End if there is one
    uint32_t checksum           # covers the key and everything after this field
    uint16_t rest_size          # size of the data after this struct; before 0.7, only the topic id
    uint16_t end_size           # size of the End
    int64_t next
    uint64_t applied
    uint64_t skipped

cdef packed struct End:         # describes the applied records; omitted if all fields are unknown
    int64_t complete_ms
    int32_t leader_epoch
    int64_t ttl_ms              # omitted if this and the next fields are 0
    uint64_t settings           # likewise
    uint8_t decoding            # this and the next fields are omitted if all are 0
    uint64_t source_table
    uint64_t gap_revision
    uint64_t gap_end
    uint64_t loss_revision
    uint8_t needs_refill        # omitted if 0

cdef enum:
    SHORT_END_SIZE = 12         # size of an End without its TTL
    TTL_END_SIZE = 20           # size of an End without its settings
    SETTINGS_END_SIZE = 28      # size of an End without its decoding
    DECODING_END_SIZE = 61      # size of an End without needs_refill
    RECORD_SIZE_MAX = 32 + TOPIC_ID_SIZE_MAX + 62

cdef enum:                      # as in Command.Source
    UNCHECKED, CURRENT, OUTDATED, KEEP
    SEVERAL_TABLES = 1


# Checks and changes.

cdef int position_claim(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Source *source,
                        SourcePosition *position, CommandStatus *status) noexcept nogil:
    cdef int code
    if not source_is_valid(source):
        status.code, status.text = INTERNAL, b"malformed command in the log"
        return 0
    code = _load(txn, meta, group, source, position)
    if code == CATALOGUE_DAMAGED:
        status.code, status.text = DATA_LOSS, b"a stored record is damaged"
        return 0
    if code == 0 and position.next != source.previous:
        status.code, status.text = ABORTED, b"another batch came first"
    elif code == 0 and position.next and position.settings != source.settings:
        status.code, status.text = ABORTED, b"the table was filled with other settings"
    return code


cdef int position_advance(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Source *source,
                          SourcePosition *position, uint64_t record_count,
                          uint64_t gap_revision) noexcept nogil:
    position.decoding = _decoding_after(position, source)
    if source.source_table and source.source_table != position.source_table:
        position.source_table = <uint64_t>SEVERAL_TABLES if position.source_table else source.source_table
    if source.gap_end:
        position.gap_revision, position.gap_end = gap_revision, source.gap_end
    position.loss_revision = max(position.loss_revision, source.loss_revision)
    position.needs_refill = position.needs_refill or source.needs_refill
    position.next = source.next
    position.applied += record_count
    position.skipped += <uint64_t>source.skipped
    if source.topic_id.size:
        position.topic_id_size = <uint32_t>source.topic_id.size
        memcpy(position.topic_id, source.topic_id.data, source.topic_id.size)
    position.leader_epoch = source.leader_epoch
    # A proposer that doesn't know the newest time yet may send an earlier one.
    position.complete_ms = max(position.complete_ms, source.complete_ms)
    if source.ttl_ms:
        position.ttl_ms = source.ttl_ms
    position.settings = source.settings
    return _store(txn, meta, group, position)


cdef uint8_t _decoding_after(const SourcePosition *position, const Source *source) noexcept nogil:
    if source.decoding == CURRENT or source.decoding == KEEP and position.next == 0:
        return CURRENT
    if source.decoding == OUTDATED and position.decoding == UNCHECKED:
        return OUTDATED
    if source.decoding == OUTDATED or source.decoding == KEEP:
        return position.decoding
    return UNCHECKED


cdef int has_positions(MDB_txn *txn, MDB_dbi meta, uint64_t group, bint *found) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    code = positions_first(cursor, group, &key, &value)
    found[0] = code == 0 and _is_of_group(&key, group)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int positions_replace(MDB_txn *txn, MDB_dbi meta, uint64_t group, Slice command) noexcept nogil:
    cdef Source source
    cdef SourcePosition position
    cdef int code = positions_drop(txn, meta, group)
    while code == 0 and next_source(&command, &source):
        code = _load(txn, meta, group, &source, &position)
        if code == 0:
            code = position_advance(txn, meta, group, &source, &position, source.applied,
                                    source.gap_revision)
    return code


cdef int positions_compare(MDB_txn *txn, MDB_dbi meta, uint64_t group, Slice command, bint compares_all,
                           CommandStatus *status) noexcept nogil:
    cdef Source source
    cdef SourcePosition position
    cdef int code = 0
    while code == 0 and next_source(&command, &source):
        code = _load(txn, meta, group, &source, &position)
        if code == CATALOGUE_DAMAGED:
            code = 0            # the damaged record is about to be replaced
        elif code == 0 and (source.previous or compares_all) and position.next > source.previous:
            status.code, status.text = ABORTED, b"the table has already imported more of a topic"
            return 0
    return code


cdef bint next_source(Slice *command, Source *source) noexcept nogil:
    """Read the next valid position that a command lists."""
    while next_position(command, source):
        if source_is_valid(source):
            return True
    return False


cdef bint source_is_valid(const Source *source) noexcept nogil:
    """Validate a source again, since the log entry may come from another node."""
    cdef size_t i
    if not 1 <= source.topic.size <= TOPIC_SIZE_MAX or source.topic_id.size > TOPIC_ID_SIZE_MAX:
        return False
    for i in range(source.topic.size):
        if source.topic.data[i] >= 0x80:
            return False
    return (source.partition >= 0 and source.previous >= 0 and source.next >= 0
            and source.skipped >= 0)


# Records.

cdef void _key(uint8_t *scratch, uint64_t group, const SourcePosition *position,
               MDB_val *key) noexcept nogil:
    cdef int i
    scratch[0] = c'p'
    number_write(scratch + 1, group)
    for i in range(4):
        scratch[GROUP_KEY_SIZE + i] = <uint8_t>(<uint32_t>position.partition >> (24 - 8 * i))
    memcpy(scratch + HEAD_KEY_SIZE, position.topic, position.topic_size)
    key.mv_data, key.mv_size = scratch, HEAD_KEY_SIZE + position.topic_size


cdef int _load(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Source *source,
               SourcePosition *position) noexcept nogil:
    """Load the position of a valid *source*, 0 if none is stored."""
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef MDB_val key, value
    cdef int code
    memset(position, 0, sizeof(SourcePosition))
    position.leader_epoch = -1
    position.partition = source.partition
    position.topic_size = <uint32_t>source.topic.size
    memcpy(position.topic, source.topic.data, source.topic.size)
    _key(scratch, group, position, &key)
    code = get(txn, meta, &key, &value)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    return position_parse(&key, &value, group, position)


cdef int _store(MDB_txn *txn, MDB_dbi meta, uint64_t group,
                const SourcePosition *position) noexcept nogil:
    cdef uint8_t[KEY_SIZE_MAX] scratch
    cdef uint8_t[RECORD_SIZE_MAX] content
    cdef PositionRecord record
    cdef End end
    cdef MDB_val key, value
    _key(scratch, group, position, &key)
    end.complete_ms, end.leader_epoch = position.complete_ms, position.leader_epoch
    end.ttl_ms, end.settings = position.ttl_ms, position.settings
    end.decoding, end.source_table = position.decoding, position.source_table
    end.gap_revision, end.gap_end = position.gap_revision, position.gap_end
    end.loss_revision, end.needs_refill = position.loss_revision, <uint8_t>position.needs_refill
    record.checksum = 0
    if end.needs_refill:
        record.end_size = sizeof(end)
    elif end.decoding or end.source_table or end.gap_end or end.loss_revision:
        record.end_size = DECODING_END_SIZE
    elif end.settings:
        record.end_size = SETTINGS_END_SIZE
    elif end.ttl_ms:
        record.end_size = TTL_END_SIZE
    else:
        record.end_size = SHORT_END_SIZE if end.complete_ms or end.leader_epoch >= 0 else 0
    record.rest_size = <uint16_t>(position.topic_id_size + record.end_size)
    record.next, record.applied = position.next, position.applied
    record.skipped = position.skipped
    memcpy(content, &record, sizeof(record))
    memcpy(content + sizeof(record), position.topic_id, position.topic_id_size)
    memcpy(content + sizeof(record) + position.topic_id_size, &end, record.end_size)
    value.mv_data, value.mv_size = content, sizeof(record) + record.rest_size
    record.checksum = stored_checksum(&key, &value)
    memcpy(content, &record.checksum, sizeof(record.checksum))
    return put(txn, meta, &key, &value, 0)


cdef int position_parse(const MDB_val *key, const MDB_val *value, uint64_t group,
                        SourcePosition *position) noexcept nogil:
    cdef PositionRecord record
    cdef End end
    cdef const uint8_t *rest = <const uint8_t *>value.mv_data + sizeof(record)
    cdef const uint8_t *key_bytes = <const uint8_t *>key.mv_data
    cdef uint32_t partition = 0
    cdef int i
    if not _is_of_group(key, group):
        return MDB_NOTFOUND
    if not HEAD_KEY_SIZE < key.mv_size <= KEY_SIZE_MAX:
        return CATALOGUE_DAMAGED
    if value.mv_size < sizeof(record) or not checksum_matches(key, value):
        return CATALOGUE_DAMAGED
    memcpy(&record, value.mv_data, sizeof(record))
    if (record.end_size not in (0, SHORT_END_SIZE, TTL_END_SIZE, SETTINGS_END_SIZE, DECODING_END_SIZE, sizeof(end))
            or record.rest_size < record.end_size
            or record.rest_size - record.end_size > TOPIC_ID_SIZE_MAX
            or value.mv_size != sizeof(record) + record.rest_size):
        return CATALOGUE_DAMAGED
    for i in range(4):
        partition = partition << 8 | key_bytes[GROUP_KEY_SIZE + i]
    position.next, position.applied = record.next, record.applied
    position.skipped = record.skipped
    position.partition = <int32_t>partition
    position.topic_size = <uint32_t>(key.mv_size - HEAD_KEY_SIZE)
    memcpy(position.topic, key_bytes + HEAD_KEY_SIZE, position.topic_size)
    position.topic_id_size = record.rest_size - record.end_size
    memcpy(position.topic_id, rest, position.topic_id_size)
    memset(&end, 0, sizeof(end))
    end.leader_epoch = -1
    memcpy(&end, rest + position.topic_id_size, record.end_size)
    position.complete_ms, position.leader_epoch = end.complete_ms, end.leader_epoch
    position.ttl_ms, position.settings = end.ttl_ms, end.settings
    position.decoding, position.source_table = end.decoding, end.source_table
    position.gap_revision, position.gap_end = end.gap_revision, end.gap_end
    position.loss_revision, position.needs_refill = end.loss_revision, end.needs_refill != 0
    return 0


cdef bint position_topic(const MDB_val *key, uint64_t group, Slice *topic) noexcept nogil:
    cdef size_t head_size = min(key.mv_size, <size_t>HEAD_KEY_SIZE)
    topic.data, topic.size = <const uint8_t *>key.mv_data + head_size, key.mv_size - head_size
    return _is_of_group(key, group)


cdef bint _is_of_group(const MDB_val *key, uint64_t group) noexcept nogil:
    cdef const uint8_t *key_bytes = <const uint8_t *>key.mv_data
    return (key.mv_size >= GROUP_KEY_SIZE and key_bytes[0] == c'p'
            and number_read(key_bytes + 1) == group)


cdef int positions_first(MDB_cursor *cursor, uint64_t group, MDB_val *key,
                         MDB_val *value) noexcept nogil:
    cdef uint8_t[GROUP_KEY_SIZE] scratch
    scratch[0] = c'p'
    number_write(scratch + 1, group)
    key.mv_data, key.mv_size = scratch, GROUP_KEY_SIZE
    return cursor_get(cursor, key, value, MDB_SET_RANGE)


cdef int positions_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil:
    # Damaged positions are deleted too, which repairs the table.
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value
    cdef int code = cursor_open(txn, meta, &cursor)
    if code != 0:
        return code
    code = positions_first(cursor, group, &key, &value)
    while code == 0 and _is_of_group(&key, group):
        code = cursor_delete(cursor)
        if code == 0:
            code = cursor_get(cursor, &key, &value, MDB_NEXT)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code
