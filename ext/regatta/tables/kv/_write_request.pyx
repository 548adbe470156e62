"""Decodes and validates write requests, and converts them to commands."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport uint8_t, uint32_t
from libc.string cimport memcpy, memset

from regatta.base.wire._command cimport (
    COMMAND_ADD_TTL, COMMAND_ANSWER_BYTES_MAX_FIELD, COMMAND_BY_FIELD, COMMAND_CHANGE_ID_FIELD, COMMAND_DELETE,
    COMMAND_INCREMENT, COMMAND_INCREMENT_WITH_TTL, COMMAND_PAIRS_MAX_FIELD, COMMAND_PUT,
    COMMAND_TIME_FIELD, COMMAND_TOUCH, COMMAND_TXN, COMPARE_EQUAL, COMPARE_NOT_EQUAL,
    EXPIRY_FIELD, OP_DELETE, OP_NONE, OP_PUT, OP_RANGE, TARGET_CREATE_REVISION,
    TARGET_MOD_REVISION, TARGET_VALUE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, Comparison, Operation,
    comparison_decode, next_message, operation_decode,
)
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, field_next
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, far_number_size, far_number_write, head_write, message_field_size,
    number_size, number_write,
)
from regatta.base.wire._stamps cimport stamp_size, stamp_write
from regatta.storage._record cimport USER_KEY_MAX, is_lease_key

from regatta.base import limits
from regatta.base.errors import KEY_IS_RESERVED, InvalidArgument, Reason, too_long

cdef enum:
    TTL_FIELD = 100             # fields of write requests
    KEEP_TTL_FIELD = 101
    CREATE_REVISION_FIELD = 101     # in TouchRequest
    ADD_TTL_FIELD = 102         # in TouchRequest
    SERIALIZABLE_FIELD = 100    # in TxnRequest, like the next two
    REVISION_FIELD = 101
    TIME_FIELD = 102
    FORWARDED_FOR_FIELD = 120
    FORWARDED_BY_FIELD = 121
    CHANGE_ID_FIELD = 122       # in DeleteRangeRequest, TouchRequest and TxnRequest

cdef size_t value_bytes_max = limits.value_bytes_max
cdef uint64_t ttl_ms_max = limits.ttl_ms_max
KINDS = {"Put": WRITE_PUT, "DeleteRange": WRITE_DELETE, "Touch": WRITE_TOUCH,
         "Increment": WRITE_INCREMENT}


cdef Slice slice_of(bytes data) noexcept:
    cdef Slice found
    found.data, found.size = <const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data)
    return found


cdef bytes bytes_of(Slice content):
    return PyBytes_FromStringAndSize(<const char *>content.data, content.size)


cdef int write_decode(Slice message, int kind, Write *write) noexcept nogil:
    memset(write, 0, sizeof(Write))
    write.kind = kind
    if kind == WRITE_TXN:
        return _txn_decode(message, write)
    write.adds_data = kind == WRITE_PUT or kind >= WRITE_INCREMENT
    return _single_decode(message, write)


cdef int _single_decode(Slice message, Write *write) noexcept nogil:
    cdef bint deletes = write.kind == WRITE_DELETE
    cdef Field field
    cdef int code
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            write.has_ttl = write.ttl_ms > 0 or write.add_ttl_ms > 0
            write.adds_ttl = write.add_ttl_ms > 0 or write.has_ttl and write.kind >= WRITE_INCREMENT
            write.is_new = write.has_ttl or write.keeps_ttl or write.kind >= WRITE_TOUCH
            return code
        if field.kind == KIND_BYTES:
            if field.number == 1:
                write.table = field.bytes
            elif field.number == 2:
                write.key = field.bytes
            elif field.number == 3 and (deletes or write.kind == WRITE_TOUCH):
                write.range_end = field.bytes
            elif field.number == 3 and write.kind == WRITE_PUT:
                write.value = field.bytes
            else:
                _take_forwarding(&field, write)
        elif field.kind == KIND_VARINT and write.kind >= WRITE_TOUCH:
            if field.number == 3:
                write.by = <int64_t>field.value
            elif field.number == TTL_FIELD:
                write.ttl_ms = field.value
            elif field.number == ADD_TTL_FIELD and write.kind == WRITE_TOUCH:
                write.add_ttl_ms = field.value
            elif field.number == CREATE_REVISION_FIELD and write.kind == WRITE_TOUCH:
                write.create_revision = field.value
            elif field.number == CHANGE_ID_FIELD and write.kind == WRITE_TOUCH:
                write.change_id = field.value
        elif field.kind == KIND_VARINT:
            if field.number == 4:
                write.returns_pairs = field.value != 0
            elif field.number == 5 and deletes:
                write.count = field.value != 0
            elif field.number == TTL_FIELD and not deletes:
                write.ttl_ms = field.value
            elif field.number == KEEP_TTL_FIELD and not deletes:
                write.keeps_ttl = field.value != 0
            elif field.number == CHANGE_ID_FIELD and deletes:
                write.change_id = field.value


cdef inline void _take_forwarding(const Field *field, Write *write) noexcept nogil:
    if field.number == FORWARDED_FOR_FIELD:
        write.forwarded_for = field.bytes
    elif field.number == FORWARDED_BY_FIELD:
        write.forwarded_by = field.bytes


cdef int _txn_decode(Slice message, Write *write) noexcept nogil:
    """Store the table, the size of the Txn, and what its operations may do.

    Field n of a TxnRequest is field n - 1 of a Txn.
    """
    cdef Slice rest = message
    cdef Field field
    cdef int code
    write.message = message
    write.reads_only = True
    while True:
        code = field_next(&rest, &field)
        if code <= 0:
            return code
        if field.kind == KIND_VARINT and field.number == SERIALIZABLE_FIELD:
            write.serializable = field.value != 0
        elif field.kind == KIND_VARINT and field.number == REVISION_FIELD:
            write.read_revision = field.value
        elif field.kind == KIND_VARINT and field.number == TIME_FIELD:
            write.read_time_ms = <int64_t>field.value
        elif field.kind == KIND_VARINT and field.number == CHANGE_ID_FIELD:
            write.change_id = field.value
        if field.kind != KIND_BYTES:
            continue
        if field.number == 1:
            write.table = field.bytes
        elif TXN_COMPARE_FIELD <= field.number - 1 <= TXN_FAILURE_FIELD:
            write.txn_size += message_field_size(field.bytes.size)
            write.operations += 1
            if field.number - 1 == TXN_COMPARE_FIELD:
                _add_comparison(field.bytes, write)
            elif _add_operation(field.bytes, write) < 0:
                return -1
        else:
            _take_forwarding(&field, write)


cdef void _add_comparison(Slice message, Write *write) noexcept nogil:
    cdef Comparison comparison
    if comparison_decode(message, &comparison) == 0 and comparison.target != TARGET_VALUE:
        write.is_new = True


cdef int _add_operation(Slice message, Write *write) noexcept nogil:
    """Record in *write* what an operation of the success or failure list may do."""
    cdef Operation operation
    if operation_decode(message, &operation) < 0:
        return -1
    if operation.type == OP_PUT:
        write.adds_data = True
        write.has_ttl = write.has_ttl or operation.ttl_ms > 0
        write.is_new = write.is_new or operation.ttl_ms > 0 or operation.keeps_expiry
    if operation.type == OP_RANGE or operation.prev_kv:
        write.returns_pairs = True
    if operation.type != OP_RANGE:
        write.reads_only = False
    if operation.type != OP_NONE and operation.type != OP_RANGE:
        write.changes = True
    return 0


cdef bint write_is_sound(const Write *write) noexcept nogil:
    cdef int _value
    if write.kind == WRITE_TXN:
        return (write.table.size > 0 and write.changes and not (write.read_revision or write.read_time_ms)
                and _txn_is_sound(write.message))
    return fault_of_write(write, &_value) == SOUND


cdef Fault fault_of_write(const Write *write, int *value) noexcept nogil:
    if write.table.size == 0:
        return NO_TABLE
    if write.key.size == 0:
        return NO_KEY
    if write.key.size > USER_KEY_MAX:
        value[0] = <int>write.key.size
        return LONG_KEY
    if write.range_end.size == 0 and is_lease_key(write.key):
        return RESERVED_KEY
    if write.range_end.size > USER_KEY_MAX and write.kind == WRITE_TOUCH:
        value[0] = <int>write.range_end.size
        return LONG_RANGE_END
    if write.kind == WRITE_TOUCH and not write.has_ttl:
        return NO_TTL
    if write.ttl_ms and write.add_ttl_ms:
        return TWO_TOUCH_TTLS
    value[0] = <int>write.value.size
    if write.value.size > value_bytes_max:
        return LONG_VALUE
    return fault_of_ttl(write.ttl_ms or write.add_ttl_ms, write.keeps_ttl)


cdef Fault fault_of_ttl(uint64_t ttl_ms, bint keeps_ttl) noexcept nogil:
    if ttl_ms > ttl_ms_max:
        return LONG_TTL
    return TWO_TTLS if ttl_ms and keeps_ttl else SOUND


cdef bint _txn_is_sound(Slice rest) noexcept nogil:
    cdef Field field
    cdef int _value
    while field_next(&rest, &field) == 1:
        if field.kind != KIND_BYTES or field.number == 1:
            continue
        if field.number - 1 == TXN_COMPARE_FIELD:
            if fault_of_comparison(field.bytes, &_value) != SOUND:
                return False
        elif (field.number - 1 <= TXN_FAILURE_FIELD
              and fault_of_operation(field.bytes, &_value) != SOUND):
            return False
    return True


cdef Fault fault_of_comparison(Slice message, int *value) noexcept nogil:
    cdef Comparison comparison
    if comparison_decode(message, &comparison) < 0:
        return MALFORMED
    if comparison.key.size == 0:
        return NO_KEY
    if comparison.key.size > USER_KEY_MAX or comparison.range_end.size > USER_KEY_MAX:
        return _long_key(comparison.key, comparison.range_end, value)
    if comparison.range_end.size == 0 and is_lease_key(comparison.key):
        return RESERVED_KEY
    if not COMPARE_EQUAL <= comparison.result <= COMPARE_NOT_EQUAL:
        value[0] = comparison.result
        return BAD_RESULT
    value[0] = comparison.target
    if comparison.target in (TARGET_VALUE, TARGET_CREATE_REVISION, TARGET_MOD_REVISION):
        return SOUND
    return BAD_TARGET


cdef Fault _long_key(Slice key, Slice range_end, int *value) noexcept nogil:
    """Return LONG_KEY or LONG_RANGE_END, depending on which is too long."""
    cdef bint is_key = key.size > USER_KEY_MAX
    value[0] = <int>(key.size if is_key else range_end.size)
    return LONG_KEY if is_key else LONG_RANGE_END


cdef Fault fault_of_operation(Slice message, int *value) noexcept nogil:
    cdef Operation operation
    if operation_decode(message, &operation) < 0:
        return MALFORMED
    if operation.type == OP_NONE:
        return SOUND
    if operation.limit < 0:
        return BAD_LIMIT
    if operation.keys_only and operation.count_only:
        return KEYS_AND_COUNT_ONLY
    if operation.key.size == 0:
        return NO_KEY
    if operation.key.size > USER_KEY_MAX or (
            operation.type != OP_DELETE and operation.range_end.size > USER_KEY_MAX):
        return _long_key(operation.key, operation.range_end, value)
    if operation.range_end.size == 0 and is_lease_key(operation.key):
        return RESERVED_KEY
    value[0] = <int>operation.value.size
    if operation.value.size > value_bytes_max:
        return LONG_VALUE
    return fault_of_ttl(operation.ttl_ms, operation.keeps_expiry)


cdef object error_of(Fault fault, int value):
    if fault == NO_TABLE:
        return InvalidArgument("table must be set")
    if fault == RESERVED_KEY:
        return InvalidArgument(KEY_IS_RESERVED)
    if fault == LONG_KEY:
        return too_long("key", value)
    if fault == LONG_RANGE_END:
        return too_long("range_end", value)
    if fault == LONG_VALUE:
        return too_long("value", value)
    if fault == NO_KEY:
        return InvalidArgument("key must be set")
    if fault == BAD_RESULT:
        return InvalidArgument(f"compare.result {value} is not known")
    if fault == BAD_TARGET:
        return InvalidArgument(f"compare.target {value} is not known", reason=Reason.UNKNOWN_COMPARISON)
    if fault == BAD_LIMIT:
        return InvalidArgument("limit must be a positive number")
    if fault == KEYS_AND_COUNT_ONLY:
        return InvalidArgument("keys_only and count_only must not be set at the same time")
    if fault == NO_TTL:
        return InvalidArgument("ttl_ms must be set", reason=Reason.TTL_REQUIRED)
    if fault == LONG_TTL:
        return InvalidArgument(f"ttl_ms must be at most {ttl_ms_max} (100 years)")
    if fault == TWO_TTLS:
        return InvalidArgument("ttl_ms and keep_ttl must not be set at the same time")
    if fault == TWO_TOUCH_TTLS:
        return InvalidArgument("ttl_ms and add_ttl_ms must not be set at the same time")
    return InvalidArgument("cannot decode a part of the request")


cdef bytes encode_command(const Write *write):
    cdef size_t size = bytes_size(write.table.size) + far_number_size(write.change_id)
    cdef bytes command
    cdef uint8_t *at
    if write.kind == WRITE_TXN:
        size += number_size(COMMAND_TXN) + message_field_size(write.txn_size)
        size += far_number_size(write.response_bytes_max) + far_number_size(txn_time(write))
    else:
        size += _single_size(write)
    command = PyBytes_FromStringAndSize(NULL, size + stamp_size(write.written_ms, write.author))
    at = <uint8_t *>PyBytes_AS_STRING(command)
    stamp_write(at + size, write.written_ms, write.author)
    at = bytes_write(at, 1, write.table.data, write.table.size)
    if write.kind == WRITE_TXN:
        at = number_write(at, 2, COMMAND_TXN)
        at = head_write(at, 7, write.txn_size)
        _txn_write(at, write.message, write.txn_size)
        at = far_number_write(at + write.txn_size, COMMAND_ANSWER_BYTES_MAX_FIELD,
                              write.response_bytes_max)
        at = far_number_write(at, COMMAND_TIME_FIELD, txn_time(write))
        far_number_write(at, COMMAND_CHANGE_ID_FIELD, write.change_id)
    else:
        _single_write(at, write)
    return command


cdef bytes encode_txn(const Write *write):
    cdef bytes txn = PyBytes_FromStringAndSize(NULL, write.txn_size)
    _txn_write(<uint8_t *>PyBytes_AS_STRING(txn), write.message, write.txn_size)
    return txn


cdef inline uint64_t txn_time(const Write *write) noexcept nogil:
    return write.time_ms if write.has_ttl else 0


cdef uint64_t _expiry(const Write *write) noexcept nogil:
    """Return the value of the KeyValue's deadline_ms field (the expiry time)."""
    if write.keeps_ttl:
        return <uint64_t>-1
    return write.time_ms + (write.ttl_ms or write.add_ttl_ms) if write.has_ttl else 0


cdef size_t _pair_size(const Write *write) noexcept nogil:
    return (bytes_size(write.key.size) + number_size(write.create_revision)
            + bytes_size(write.value.size) + far_number_size(_expiry(write)))


cdef int _command_type(const Write *write) noexcept nogil:
    if write.kind == WRITE_PUT:
        return COMMAND_PUT
    if write.kind == WRITE_DELETE:
        return COMMAND_DELETE
    if write.kind == WRITE_TOUCH:
        return COMMAND_ADD_TTL if write.adds_ttl else COMMAND_TOUCH
    return COMMAND_INCREMENT_WITH_TTL if write.adds_ttl else COMMAND_INCREMENT


cdef inline uint64_t _counter_time(const Write *write) noexcept nogil:
    return write.time_ms if write.adds_ttl and write.kind >= WRITE_INCREMENT else 0


cdef size_t _single_size(const Write *write) noexcept nogil:
    cdef size_t size = message_field_size(_pair_size(write)) + number_size(write.returns_pairs)
    if write.kind == WRITE_PUT:
        return size
    # A delete always encodes range_end, even if it is empty.
    size += message_field_size(write.range_end.size) if write.kind == WRITE_DELETE else bytes_size(
        write.range_end.size)
    return (size + number_size(_command_type(write)) + number_size(write.count)
            + far_number_size(write.pairs_max) + far_number_size(_counter_time(write))
            + far_number_size(<uint64_t>write.by))


cdef void _single_write(uint8_t *at, const Write *write) noexcept nogil:
    at = number_write(at, 2, _command_type(write))
    at = head_write(at, 3, _pair_size(write))
    at = bytes_write(at, 1, write.key.data, write.key.size)
    at = number_write(at, 2, write.create_revision)
    at = bytes_write(at, 4, write.value.data, write.value.size)
    at = far_number_write(at, EXPIRY_FIELD, _expiry(write))
    if write.kind == WRITE_DELETE and write.range_end.size == 0:
        at = head_write(at, 8, 0)   # an optional field that is set to an empty value
    else:
        at = bytes_write(at, 8, write.range_end.data, write.range_end.size)
    at = number_write(at, 9, write.returns_pairs)
    at = number_write(at, 11, write.count)
    at = far_number_write(at, COMMAND_PAIRS_MAX_FIELD, write.pairs_max)
    at = far_number_write(at, COMMAND_TIME_FIELD, _counter_time(write))
    at = far_number_write(at, COMMAND_BY_FIELD, <uint64_t>write.by)
    far_number_write(at, COMMAND_CHANGE_ID_FIELD, write.change_id)


cdef void _txn_write(uint8_t *at, Slice message, size_t txn_size) noexcept nogil:
    cdef const uint8_t *end = at + txn_size
    cdef uint32_t number
    cdef Slice rest, part
    for number in range(TXN_COMPARE_FIELD, TXN_FAILURE_FIELD + 1):
        rest = message
        while at < end and next_message(&rest, number + 1, &part) == 1:
            at = head_write(at, number, part.size)
            memcpy(at, part.data, part.size)
            at += part.size


@cython.final
cdef class SingleWrite:
    """A write request other than a transaction. See the .pyi stub for documentation."""

    cdef bytes message
    cdef Write write

    def __cinit__(self, str method not None, bytes message not None):
        self.message = message
        if write_decode(slice_of(message), KINDS[method], &self.write) < 0:
            raise ValueError("malformed")
        if self.write.range_end.size > 0 and self.write.kind == WRITE_TOUCH:
            self.write.pairs_max = limits.touch_step_pairs_max
        elif self.write.range_end.size > 0 and not self.empties:
            self.write.pairs_max = limits.delete_step_pairs_max

    @property
    def is_new(self):
        return self.write.is_new

    @property
    def adds_ttl(self):
        return self.write.adds_ttl

    @property
    def adds_data(self):
        return self.write.adds_data

    @property
    def empties(self):
        return (not self.write.returns_pairs and is_zero(self.write.key)
                and is_zero(self.write.range_end))

    def check(self):
        cdef int value = 0
        cdef Fault fault = fault_of_write(&self.write, &value)
        if fault != SOUND:
            raise error_of(fault, value)

    def limit_step(self, uint64_t pairs_max):
        self.write.pairs_max = pairs_max

    def command(self, uint64_t time_ms):
        self.write.time_ms = time_ms
        return encode_command(&self.write)


cdef bint is_zero(Slice key) noexcept nogil:
    return key.size == 1 and key.data[0] == 0
