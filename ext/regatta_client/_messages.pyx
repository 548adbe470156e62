"""The functions of `regatta_client.messages` without protobuf objects. See the .pyi file."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint8_t

from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, Slice, field_next
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)

from regatta_client.errors import UNREADABLE, Internal
from regatta_client.values import Pair

cdef enum:                      # field numbers
    TABLE = 1                   # of requests
    RANGE_KEY = 2
    RANGE_LINEARIZABLE = 5
    TXN_SUCCESS = 3
    TXN_SERIALIZABLE = 100
    OP_RANGE = 1                # of RequestOp and ResponseOp
    OP_PUT = 2
    OP_DELETE = 3
    KEY = 1                     # of operations and KeyValue
    PUT_VALUE = 2
    DELETE_COUNT = 5
    RANGE_KVS = 3               # of responses
    TXN_RESPONSES = 3
    READ_REVISION = 100
    OP_KVS = 1
    CREATE_REVISION = 2         # of KeyValue
    MOD_REVISION = 3
    VALUE = 4
    DEADLINE_MS = 100

cdef object make_tuple = tuple.__new__


def encode_get(bytes table not None, bytes key not None, bint linearizable):
    cdef bytes made = PyBytes_FromStringAndSize(
        NULL, bytes_size(len(table)) + bytes_size(len(key)) + number_size(linearizable))
    cdef uint8_t *at = write(<uint8_t *>PyBytes_AS_STRING(made), TABLE, table)
    number_write(write(at, RANGE_KEY, key), RANGE_LINEARIZABLE, linearizable)
    return made


def encode_gets(bytes table not None, keys, bint linearizable):
    cdef tuple listed = tuple(keys)
    cdef size_t size = bytes_size(len(table)) + far_number_size(not linearizable)
    cdef bytes key, made
    cdef uint8_t *at
    for key in listed:
        size += operation_size(bytes_size(len(key)))
    made = PyBytes_FromStringAndSize(NULL, size)
    at = write(<uint8_t *>PyBytes_AS_STRING(made), TABLE, table)
    for key in listed:
        at = write(begin_operation(at, OP_RANGE, bytes_size(len(key))), KEY, key)
    far_number_write(at, TXN_SERIALIZABLE, not linearizable)
    return made


def encode_writes(bytes table not None, writes):
    cdef tuple listed = tuple(writes), pair
    cdef size_t size = bytes_size(len(table))
    cdef bytes key, value, made
    cdef uint8_t *at
    for pair in listed:
        key, value = pair
        size += operation_size(write_size(key, value))
    made = PyBytes_FromStringAndSize(NULL, size)
    at = write(<uint8_t *>PyBytes_AS_STRING(made), TABLE, table)
    for pair in listed:
        key, value = pair
        at = begin_operation(at, OP_DELETE if value is None else OP_PUT, write_size(key, value))
        at = write(at, KEY, key)
        at = number_write(at, DELETE_COUNT, 1) if value is None else write(at, PUT_VALUE, value)
    return made


def decode_pair(bytes response not None):
    return first_pair(slice_of(response), RANGE_KVS)


def decode_revision(bytes response not None):
    cdef Slice rest = slice_of(response)
    cdef Field field
    while next_field(&rest, &field):
        if field.number == READ_REVISION and field.kind == KIND_VARINT:
            return field.value
    return 0


def decode_pairs(bytes response not None):
    cdef Slice rest = slice_of(response), result, read
    cdef list pairs = []
    while next_message(&rest, TXN_RESPONSES, &result):
        pairs.append(first_pair(read, OP_KVS) if next_message(&result, OP_RANGE, &read) else None)
    return pairs


cdef inline uint8_t *write(uint8_t *at, int number, bytes data) noexcept:
    return bytes_write(at, number, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef inline Py_ssize_t write_size(bytes key, bytes value) except -1:
    return bytes_size(len(key)) + (number_size(1) if value is None else bytes_size(len(value)))


cdef inline size_t operation_size(size_t size) noexcept:
    """Return how many bytes an operation with *size* bytes of fields adds to a transaction."""
    return message_field_size(message_field_size(size))


cdef inline uint8_t *begin_operation(uint8_t *at, int kind, size_t size) noexcept:
    return head_write(head_write(at, TXN_SUCCESS, message_field_size(size)), kind, size)


cdef inline Slice slice_of(bytes data) noexcept:
    return Slice(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef int next_field(Slice *rest, Field *field) except -1:
    """Remove the next field from *rest*; return 0 at the end. Raises Internal."""
    cdef int found = field_next(rest, field)
    if found < 0:
        raise Internal(UNREADABLE)
    return found


cdef int next_message(Slice *rest, unsigned int number, Slice *message) except -1:
    """Remove fields from *rest* up to the next message with that number; return 0 at the end."""
    cdef Field field
    while next_field(rest, &field):
        if field.number == number and field.kind == KIND_BYTES:
            message[0] = field.bytes
            return 1
    return 0


cdef object first_pair(Slice message, unsigned int number):
    """Return the Pair in the first field with that number, or None."""
    cdef Slice rest
    cdef Field field
    cdef bytes key = b"", value = b""
    cdef int64_t create_revision = 0, mod_revision = 0, deadline_ms = 0
    if not next_message(&message, number, &rest):
        return None
    while next_field(&rest, &field):
        if field.kind == KIND_BYTES and field.number == KEY:
            key = field.bytes.data[:field.bytes.size]
        elif field.kind == KIND_BYTES and field.number == VALUE:
            value = field.bytes.data[:field.bytes.size]
        elif field.kind == KIND_VARINT and field.number == CREATE_REVISION:
            create_revision = <int64_t>field.value
        elif field.kind == KIND_VARINT and field.number == MOD_REVISION:
            mod_revision = <int64_t>field.value
        elif field.kind == KIND_VARINT and field.number == DEADLINE_MS:
            deadline_ms = <int64_t>field.value
    pair = make_tuple(Pair, (key, value, create_revision, mod_revision))
    if deadline_ms:
        pair.deadline_ms = deadline_ms
    return pair
