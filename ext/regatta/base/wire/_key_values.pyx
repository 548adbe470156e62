from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcmp, memcpy

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.wire._buffer cimport buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_BATCH_FIELD, COMMAND_DELETE, COMMAND_DELETE_BATCH, COMMAND_DUMMY,
    COMMAND_PUT, COMMAND_PUT_BATCH, COMMAND_TOUCH, COMMAND_TOUCH_BATCH, COMMAND_WRITTEN_FIELD,
    EXPIRY_FIELD, LEASE_FIELD, VERSION_FIELD, Command, command_decode, expiry_of,
)
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)

from regatta.base import limits
from regatta.base.errors import NO_TTLS, NO_KEY_SPACES, FailedPrecondition, Reason

cdef enum:
    HEAD_SIZE = 8
    TABLE_FIELD = 1             # field numbers of a Command
    TYPE_FIELD = 2
    PAIR_FIELD = 3
    REVISION_FIELD = 5
    RANGE_END_FIELD = 8
    MALFORMED = -1
    HAS_EXPIRY = -2
    HAS_VERSION = -3

cdef size_t key_size_max = limits.key_bytes_max
cdef size_t value_size_max = limits.value_bytes_max
cdef size_t record_size_max = limits.request_bytes_max


cdef int record_add(Buffer *records, int type, Slice table, const Pair *pair, Slice range_end) noexcept nogil:
    cdef size_t size_of_pair = pair_size(pair)
    cdef uint64_t size = (bytes_size(table.size) + number_size(type) + message_field_size(size_of_pair)
                          + bytes_size(range_end.size))
    cdef uint8_t *at
    if buffer_reserve(records, HEAD_SIZE + size) < 0:
        return ENOMEM
    at = records.data + records.size
    memcpy(at, &size, HEAD_SIZE)
    at = bytes_write(at + HEAD_SIZE, TABLE_FIELD, table.data, table.size)
    at = number_write(at, TYPE_FIELD, type)
    at = pair_write(at, PAIR_FIELD, pair, size_of_pair)
    at = bytes_write(at, RANGE_END_FIELD, range_end.data, range_end.size)
    records.size = at - records.data
    return 0


cdef int marker_add(Buffer *records, uint64_t revision, uint64_t written_ms) noexcept nogil:
    cdef uint64_t size = number_size(COMMAND_DUMMY) + number_size(revision) + far_number_size(written_ms)
    cdef uint8_t *at
    if buffer_reserve(records, HEAD_SIZE + size) < 0:
        return ENOMEM
    at = records.data + records.size
    memcpy(at, &size, HEAD_SIZE)
    at = number_write(at + HEAD_SIZE, TYPE_FIELD, COMMAND_DUMMY)    # first: clients look for it there
    at = number_write(at, REVISION_FIELD, revision)
    at = far_number_write(at, COMMAND_WRITTEN_FIELD, written_ms)
    records.size = at - records.data
    return 0


cdef inline bint has_revisions(const Pair *pair) noexcept nogil:
    return pair.version != 0 and pair.create_revision and pair.mod_revision


cdef inline size_t pair_size(const Pair *pair) noexcept nogil:
    return (bytes_size(pair.key.size) + bytes_size(pair.value.size) + far_number_size(expiry_of(pair))
            + far_number_size(<uint64_t>pair.version) + far_number_size(pair.lease)
            + (number_size(pair.create_revision) + number_size(pair.mod_revision) if has_revisions(pair) else 0))


cdef inline uint8_t *pair_write(uint8_t *at, int number, const Pair *pair, size_t size) noexcept nogil:
    """Write a KeyValue of *size* bytes."""
    at = bytes_write(head_write(at, number, size), 1, pair.key.data, pair.key.size)
    if has_revisions(pair):
        at = number_write(number_write(at, 2, pair.create_revision), 3, pair.mod_revision)
    at = bytes_write(at, 4, pair.value.data, pair.value.size)
    at = far_number_write(at, EXPIRY_FIELD, expiry_of(pair))
    return far_number_write(far_number_write(at, VERSION_FIELD, <uint64_t>pair.version), LEASE_FIELD, pair.lease)


def take_records(bytes records not None, size_t start, size_t size_max, bint allows_ttl=True,
                 bint allows_versions=True):
    cdef Buffer fields = [NULL, 0, 0]
    cdef Slice rest
    cdef int type = COMMAND_DUMMY
    cdef int code
    if start > <size_t>len(records):
        raise ValueError("start offset is past the end of the records")
    rest.data, rest.size = <const uint8_t *><char *>records + start, len(records) - start
    try:
        with nogil:
            code = _gather(&rest, size_max, allows_ttl, allows_versions, &type, &fields)
        if code == ENOMEM:
            raise MemoryError
        if code == MALFORMED:
            raise ValueError("a record is malformed")
        if code == HAS_EXPIRY:
            raise FailedPrecondition(NO_TTLS, reason=Reason.UPGRADE_REQUIRED)
        if code == HAS_VERSION:
            raise FailedPrecondition(NO_KEY_SPACES, reason=Reason.UPGRADE_REQUIRED)
        return (type, PyBytes_FromStringAndSize(<char *>fields.data, <Py_ssize_t>fields.size),
                len(records) - <Py_ssize_t>rest.size)
    finally:
        buffer_free(&fields)


cdef int _gather(Slice *rest, size_t size_max, bint allows_ttl, bint allows_versions, int *type,
                 Buffer *fields) noexcept nogil:
    """Consume as many records of *rest* as fit into one command; stop at an incomplete record.

    Returns HAS_EXPIRY for a key with a TTL, unless *allows_ttl*, and likewise HAS_VERSION.
    """
    cdef Slice after, message
    cdef Slice before = Slice(NULL, 0)
    cdef Command command
    cdef int code, wanted
    while fields.size < size_max:
        after = rest[0]
        code = _next(&after, &message)
        if code <= 0:
            return code
        if command_decode(message, &command) < 0 or not _is_good(&command):
            return MALFORMED
        if not allows_ttl and expiry_of(&command.kv):
            return HAS_EXPIRY
        if not allows_versions and (command.kv.version or command.kv.lease):
            return HAS_VERSION
        if command.type == COMMAND_DUMMY and command.revision_floor:    # returned on its own
            if type[0] != COMMAND_DUMMY:
                return 0
            rest[0] = after
            return ENOMEM if buffer_append(fields, message.data, message.size) < 0 else 0
        wanted = _type_for(&command)
        if wanted != COMMAND_DUMMY and type[0] != COMMAND_DUMMY and type[0] != wanted:
            return 0
        # Some backups repeat each record, for readers that may lose one.
        if wanted != COMMAND_DUMMY and not _is_same(before, message):
            type[0], before = wanted, message
            if _add_fields(fields, wanted, &command) < 0:
                return ENOMEM
        rest[0] = after
        if _is_single(wanted):
            return 0
    return 0


cdef int _next(Slice *rest, Slice *message) noexcept nogil:
    """Consume the next record of *rest*. Returns 1, 0 if it is incomplete, or MALFORMED."""
    cdef uint64_t size
    if rest.size < HEAD_SIZE:
        return 0
    memcpy(&size, rest.data, HEAD_SIZE)
    if size > record_size_max:
        return MALFORMED
    if size > rest.size - HEAD_SIZE:
        return 0
    message.data, message.size = rest.data + HEAD_SIZE, <size_t>size
    rest.data, rest.size = message.data + message.size, rest.size - HEAD_SIZE - message.size
    return 1


cdef bint _is_good(const Command *command) noexcept nogil:
    if command.type == COMMAND_DUMMY:
        return True             # such as a marker, or the end of a copy for follower clusters
    return (command.type in (COMMAND_PUT, COMMAND_DELETE, COMMAND_TOUCH, COMMAND_ADD_TTL)
            and 1 <= command.kv.key.size <= key_size_max
            and command.kv.value.size <= value_size_max and command.range_end.size <= key_size_max)


cdef int _type_for(const Command *command) noexcept nogil:
    """Return the command type for a record, preferring batch types."""
    if command.type == COMMAND_PUT:
        return COMMAND_PUT_BATCH
    if command.type == COMMAND_DELETE and command.range_end.size == 0:
        return COMMAND_DELETE_BATCH
    if command.type == COMMAND_TOUCH and command.range_end.size == 0:
        return COMMAND_TOUCH_BATCH
    return command.type


cdef inline bint _is_single(int type) noexcept nogil:
    """Return whether a command of this type holds only one record."""
    return type == COMMAND_DELETE or type == COMMAND_TOUCH or type == COMMAND_ADD_TTL


cdef bint _is_same(Slice a, Slice b) noexcept nogil:
    return a.size == b.size and memcmp(a.data, b.data, a.size) == 0


cdef int _add_fields(Buffer *fields, int type, const Command *command) noexcept nogil:
    cdef size_t size = pair_size(&command.kv)
    cdef int number = PAIR_FIELD if _is_single(type) else COMMAND_BATCH_FIELD
    cdef uint8_t *at
    if buffer_reserve(fields, message_field_size(size) + bytes_size(command.range_end.size)) < 0:
        return -1
    at = pair_write(fields.data + fields.size, number, &command.kv, size)
    at = bytes_write(at, RANGE_END_FIELD, command.range_end.data, command.range_end.size)
    fields.size = at - fields.data
    return 0
