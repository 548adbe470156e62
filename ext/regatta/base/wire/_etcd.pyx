from libc.stdint cimport uint32_t
from libc.string cimport memset

from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, field_next

cdef enum:
    OPERAND_FIELD = 4           # of a Compare, plus its target


cdef int etcd_operation_decode(Slice message, EtcdOperation *operation) noexcept nogil:
    cdef Field field
    cdef int count = 0
    cdef int code = field_next(&message, &field)
    memset(operation, 0, sizeof(EtcdOperation))
    while code > 0:
        count += 1
        if (field.kind == KIND_BYTES and field.number <= ETCD_TXN
                and etcd_request_decode(<int>field.number, field.bytes, operation) < 0):
            return -1
        code = field_next(&message, &field)
    operation.is_unusual |= count > 1
    return code


cdef int etcd_request_decode(int type, Slice message, EtcdOperation *operation) noexcept nogil:
    cdef Field field
    cdef int code
    memset(operation, 0, sizeof(EtcdOperation))
    operation.type = type
    if type == ETCD_TXN:
        operation.txn = message
        return 0
    while True:
        code = field_next(&message, &field)
        if code <= 0:
            return code
        if field.kind == KIND_BYTES and field.number == 1:
            operation.key = field.bytes
        elif field.kind == KIND_BYTES and field.number == 2 and type == ETCD_PUT:
            operation.value = field.bytes
        elif field.kind == KIND_BYTES and field.number == 2:
            operation.range_end = field.bytes
        elif field.kind != KIND_VARINT:
            operation.is_unusual = True
        elif type == ETCD_RANGE:
            _set_range_option(operation, field.number, field.value)
        elif type == ETCD_PUT:
            _set_put_option(operation, field.number, field.value)
        elif field.number == 3:
            operation.prev_kv = field.value != 0
        else:
            operation.is_unusual = True


cdef inline void _set_range_option(EtcdOperation *operation, uint32_t number, uint64_t value) noexcept nogil:
    if number == 3:
        operation.limit = <int64_t>value
    elif number == 4:
        operation.revision = <int64_t>value
    elif number == 5:
        operation.sort_order = value
    elif number == 6:
        operation.sort_target = value
    elif number == 7:
        operation.serializable = value != 0
    elif number == 8:
        operation.keys_only = value != 0
    elif number == 9:
        operation.count_only = value != 0
    elif 10 <= number <= 13:
        operation.bounds[number - 10] = <int64_t>value
    else:
        operation.is_unusual = True


cdef inline void _set_put_option(EtcdOperation *operation, uint32_t number, uint64_t value) noexcept nogil:
    if number == 3:
        operation.lease = value
    elif number == 4:
        operation.prev_kv = value != 0
    elif number == 5:
        operation.ignore_value = value != 0
    elif number == 6:
        operation.ignore_lease = value != 0
    else:
        operation.is_unusual = True


cdef int etcd_comparison_decode(Slice message, EtcdComparison *comparison) noexcept nogil:
    cdef Field field, operand
    cdef int code = field_next(&message, &field)
    memset(comparison, 0, sizeof(EtcdComparison))
    memset(&operand, 0, sizeof(operand))
    while code > 0:
        if field.kind == KIND_VARINT and field.number == 1:
            comparison.result = field.value
        elif field.kind == KIND_VARINT and field.number == 2:
            comparison.target = field.value
        elif field.kind == KIND_BYTES and field.number == 3:
            comparison.key = field.bytes
        elif field.kind == KIND_BYTES and field.number == 64:
            comparison.range_end = field.bytes
        elif OPERAND_FIELD <= field.number <= OPERAND_FIELD + ETCD_LEASE and (
                field.kind == (KIND_BYTES if field.number == OPERAND_FIELD + ETCD_VALUE else KIND_VARINT)):
            operand = field     # the last field of a oneof wins
        else:
            comparison.is_unusual = True
        code = field_next(&message, &field)
    if operand.number == OPERAND_FIELD + comparison.target:
        comparison.number, comparison.value = <int64_t>operand.value, operand.bytes
    return code
