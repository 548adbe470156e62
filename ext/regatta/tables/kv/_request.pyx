from libc.stdint cimport int64_t
from libc.string cimport memset

from regatta.base.wire._command cimport OP_RANGE, Operation, next_message, operation_decode
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, Slice, field_next
from regatta.storage._record cimport is_lease_key

cdef enum:                      # fields of TxnRequest
    TXN_TABLE = 1
    TXN_SUCCESS = 3
    TXN_SERIALIZABLE = 100

cdef enum:                      # fields of RangeRequest
    RANGE_REVISION = 100
    RANGE_TIME = 101
    RANGE_HOLD = 102


cdef bint keys_decode(Slice message, KeysRequest *request) noexcept nogil:
    cdef Field field
    memset(request, 0, sizeof(KeysRequest))
    request.linearizable = True
    while message.size > 0:
        if field_next(&message, &field) < 0:
            return False
        if field.kind == KIND_BYTES and field.number == TXN_TABLE:
            request.table = field.bytes
        elif field.kind == KIND_BYTES and field.number == TXN_SUCCESS and reads_key(field.bytes):
            request.count += 1
        elif field.kind == KIND_VARINT and field.number == TXN_SERIALIZABLE:
            request.linearizable = field.value == 0
        else:
            return False
    return request.table.size > 0 and request.count > 0


cdef bint reads_key(Slice message) noexcept nogil:
    """Return whether a RequestOp is a valid read of one key."""
    cdef Operation operation
    return (operation_decode(message, &operation) == 0 and operation.type == OP_RANGE
            and 1 <= operation.key.size <= USER_KEY_MAX and operation.range_end.size == 0
            and not is_lease_key(operation.key)
            and operation.limit >= 0 and not (operation.keys_only and operation.count_only))


cdef bint keys_next(Slice *rest, Query *query) noexcept nogil:
    cdef Slice message
    cdef Operation operation
    if next_message(rest, TXN_SUCCESS, &message) != 1:
        return False
    operation_decode(message, &operation)
    memset(query, 0, sizeof(Query))
    query.key = operation.key
    query.keys_only, query.count_only = operation.keys_only, operation.count_only
    return True


cdef int request_decode(Slice message, Request *request) noexcept nogil:
    cdef Field field
    cdef int code
    memset(request, 0, sizeof(Request))
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_BYTES:
            if field.number == 1:
                request.table = field.bytes
            elif field.number == 2:
                request.query.key = field.bytes
            elif field.number == 3:
                request.query.range_end = field.bytes
        elif field.kind == KIND_VARINT and field.number == 5:
            request.linearizable = field.value != 0
        elif field.kind == KIND_VARINT and field.number == RANGE_REVISION:
            request.revision = field.value
        elif field.kind == KIND_VARINT and (field.number == RANGE_TIME or field.number == RANGE_HOLD):
            request.needs_node |= field.value != 0
        elif field.kind == KIND_VARINT:
            set_number(&request.query, field.number, <int64_t>field.value)


cdef inline void set_number(Query *query, int number, int64_t value) noexcept nogil:
    if number == 4:
        query.limit = value
    elif number == 6:
        query.keys_only = value != 0
    elif number == 7:
        query.count_only = value != 0
    elif number == 8:
        query.min_mod_revision = value
    elif number == 9:
        query.max_mod_revision = value
    elif number == 10:
        query.min_create_revision = value
    elif number == 11:
        query.max_create_revision = value
