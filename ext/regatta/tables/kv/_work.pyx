from cpython.bytes cimport PyBytes_AS_STRING
from libc.stdint cimport uint8_t

from regatta.base.wire._command cimport (
    COMMAND_DELETE, COMMAND_ETCD_TXN, COMMAND_PUT, COMMAND_REVOKE_LEASE, COMMAND_TXN,
    TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, Command, Comparison, Operation, command_decode,
    comparison_decode, next_message, operation_decode,
)

cdef enum:
    BATCH_BYTES_A_US = 64       # bytes of Kafka records or staged keys applied per microsecond


cdef int64_t txn_work_us(Slice message, uint32_t first_field) noexcept nogil:
    cdef int64_t found = WORK_SINGLE_US
    cdef uint32_t number
    cdef Slice rest, part
    cdef Comparison comparison
    cdef Operation operation
    cdef bint ranged
    for number in range(TXN_COMPARE_FIELD, TXN_FAILURE_FIELD + 1):
        rest = message
        while next_message(&rest, number - TXN_COMPARE_FIELD + first_field, &part) == 1:
            if number == TXN_COMPARE_FIELD:
                ranged = comparison_decode(part, &comparison) == 0 and comparison.range_end.size > 0
            else:
                ranged = operation_decode(part, &operation) == 0 and operation.range_end.size > 0
            found += WORK_RANGE_US if ranged else WORK_SINGLE_US
    return found


def command_work_us(bytes command not None):
    """Estimate the time that the data thread needs for an encoded Command, in microseconds."""
    cdef Command decoded
    cdef Slice message
    message.data, message.size = <const uint8_t *>PyBytes_AS_STRING(command), len(command)
    if command_decode(message, &decoded) < 0 or decoded.type == COMMAND_PUT:
        return WORK_SINGLE_US
    if decoded.type == COMMAND_DELETE:
        return WORK_RANGE_US if decoded.range_end.size else WORK_SINGLE_US
    if decoded.type == COMMAND_REVOKE_LEASE or decoded.type == COMMAND_ETCD_TXN and decoded.pairs_max:
        return WORK_RANGE_US
    if decoded.type == COMMAND_TXN and not decoded.has_restore:     # which has only single keys
        return txn_work_us(decoded.txn, TXN_COMPARE_FIELD)
    return WORK_SINGLE_US + len(command) // BATCH_BYTES_A_US
