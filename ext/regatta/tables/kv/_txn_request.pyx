"""Checks a TxnRequest without decoding it into objects, and encodes responses to writes.

Decoding 10,000 operations into Python objects would block the event loop for 100 ms.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._command cimport (
    OP_DELETE, OP_PUT, OP_RANGE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD, Comparison,
    Operation, comparison_decode, next_message, operation_decode,
)
from regatta.base.wire._reader cimport (
    KIND_BYTES, KIND_GROUP, KIND_GROUP_END, Field, Slice, field_next, fields_left, read_field,
)
from regatta.tables.kv._work cimport txn_work_us
from regatta.tables.kv._write_request cimport (
    NO_TABLE, SOUND, WRITE_TXN, Fault, Write, bytes_of, encode_command, encode_txn, error_of,
    fault_of_comparison, fault_of_operation, slice_of, write_decode,
)

from regatta.base import limits
from regatta.base.errors import InvalidArgument, Reason

cdef enum:
    # Offsets between the field numbers of a result and those of its response.
    RESPONSES_MOVE = 2          # from CommandResult to TxnResponse
    DELETION_MOVE = 1           # from ResponseOp.DeleteRange to DeleteRangeResponse

    TOO_MANY_FIELDS = 3         # result of exceeded_list that is not an index into LISTS
    FIELDS_EACH = 16            # fields allowed per operation; ten are defined

cdef (const char *)[3] LISTS
LISTS[:] = ["compare", "success", "failure"]

cdef uint64_t page_bytes_max = limits.page_bytes_max
cdef uint64_t pair_bytes_max = limits.key_bytes_max + limits.value_bytes_max
cdef uint64_t response_bytes_max = limits.txn_response_bytes_max
cdef int64_t fields_max = limits.request_fields_max


cdef int exceeded_list(Slice message, size_t operations_max, int *lists) noexcept nogil:
    """Return the index of the list in which the count exceeds *operations_max*, or -1.

    Returns TOO_MANY_FIELDS if the message has far more fields than that many operations can have.
    Malformed messages are not rejected here. *lists* gets a bit for the field of each list in a Txn.
    """
    cdef Field field, part
    cdef size_t count = 0
    cdef int depth = 0          # nesting of protobuf groups, whose field numbers are unrelated
    cdef int64_t left = fields_max + FIELDS_EACH * <int64_t>operations_max
    while message.size > 0 and read_field(&message, &field) == 0:
        left -= 1
        depth += (field.kind == KIND_GROUP) - (field.kind == KIND_GROUP_END)
        if (field.kind == KIND_BYTES and depth == 0
                and TXN_COMPARE_FIELD <= field.number - 1 <= TXN_FAILURE_FIELD):
            count += 1
            lists[0] |= 1 << (field.number - 1)
            if count > operations_max:
                return field.number - 1 - TXN_COMPARE_FIELD
            # Operations have one more level of messages.
            while left >= 0 and field.bytes.size > 0 and read_field(&field.bytes, &part) == 0:
                left -= 1
                if part.kind == KIND_BYTES and field.number - 1 != TXN_COMPARE_FIELD:
                    left = fields_left(part.bytes, left)
        if left < 0:
            return TOO_MANY_FIELDS
    return -1


cdef object too_many_fields():
    return InvalidArgument("the request has too many unknown or duplicate fields")


def check_fields(bytes message not None, int64_t more=0):
    if fields_left(slice_of(message), fields_max + more) < 0:
        raise too_many_fields()


@cython.final
cdef class TxnBytes:
    """An encoded TxnRequest. See the .pyi stub for documentation."""

    cdef readonly bytes message
    cdef readonly int64_t work_us
    cdef Write write
    cdef Fault fault            # the first validation error
    cdef int fault_value
    cdef int lists              # those that are not empty; each needs a pass over the whole message

    def __cinit__(self, bytes message not None, size_t operations_max=limits.txn_operations_max):
        cdef Slice encoded = slice_of(message)
        cdef int list_index = -1
        cdef bint is_decoded = False
        with nogil:
            list_index = exceeded_list(encoded, operations_max, &self.lists)
            is_decoded = list_index < 0 and self.decode(encoded)
        if list_index == TOO_MANY_FIELDS:
            raise too_many_fields()
        if list_index >= 0:
            raise InvalidArgument(
                f"{LISTS[list_index].decode()}: the transaction has more comparisons and operations "
                f"than --txn.max-operations allows ({operations_max})", reason=Reason.TXN_TOO_LARGE)
        if not is_decoded:
            raise ValueError("malformed")
        self.message = message

    cdef bint decode(self, Slice encoded) noexcept nogil:
        cdef int number
        if write_decode(encoded, WRITE_TXN, &self.write) < 0 or not self.compares_decode():
            return False
        self.fault = SOUND if self.write.table.size else NO_TABLE
        for number in range(TXN_COMPARE_FIELD, TXN_FAILURE_FIELD + 1):
            if self.fault == SOUND:
                self.fault = self.fault_of(number, &self.fault_value)
        self.work_us = txn_work_us(encoded, TXN_COMPARE_FIELD + 1)
        return True

    cdef bint compares_decode(self) noexcept nogil:
        cdef Slice rest = self.write.message, part
        cdef Comparison comparison
        while self.lists >> TXN_COMPARE_FIELD & 1 and next_message(&rest, TXN_COMPARE_FIELD + 1, &part) == 1:
            if comparison_decode(part, &comparison) < 0:
                return False
        return True

    @property
    def table(self):
        return self.write.table.data[:self.write.table.size]

    @property
    def size(self):
        return PyBytes_GET_SIZE(self.message)

    @property
    def reads_only(self):
        return self.write.reads_only

    @property
    def serializable(self):
        return self.write.serializable

    @property
    def revision(self):
        return self.write.read_revision

    @property
    def time_ms(self):
        return self.write.read_time_ms

    @property
    def forwarded_for(self):
        return bytes_of(self.write.forwarded_for)

    @property
    def forwarded_by(self):
        return bytes_of(self.write.forwarded_by)

    @property
    def adds_data(self):
        return self.write.adds_data

    @property
    def response_bytes_max(self):
        cdef uint64_t success
        if not self.write.returns_pairs:
            return 0
        success = self.response_bytes(TXN_COMPARE_FIELD + 2)
        return min(max(success, self.response_bytes(TXN_FAILURE_FIELD + 1)), response_bytes_max)

    cdef uint64_t response_bytes(self, uint64_t number) noexcept:
        cdef Slice rest = self.write.message, part
        cdef Operation operation
        cdef uint64_t found = 0
        while next_message(&rest, number, &part) == 1:
            operation_decode(part, &operation)
            if operation.type == OP_PUT:
                found += pair_bytes_max if operation.prev_kv else 0
            elif operation.prev_kv if operation.type == OP_DELETE else (operation.type == OP_RANGE
                                                                        and not operation.count_only):
                found += page_bytes_max if operation.range_end.size else pair_bytes_max
        return found

    def check(self):
        if self.fault != SOUND:
            raise error_of(self.fault, self.fault_value)

    def without_plain_writes(self):
        cdef Slice rest = self.write.message
        cdef const uint8_t *begin = rest.data
        cdef Operation operation
        cdef Field field
        cdef list others = []
        while field_next(&rest, &field) == 1:
            if field.kind != KIND_BYTES or not TXN_COMPARE_FIELD <= field.number - 1 <= TXN_FAILURE_FIELD:
                others.append(begin[:rest.data - begin])
            elif (field.number - 1 != TXN_SUCCESS_FIELD or operation_decode(field.bytes, &operation) < 0
                  or operation.type not in (OP_PUT, OP_DELETE) or operation.range_end.size or operation.prev_kv
                  or operation.keeps_expiry):
                return None
            begin = rest.data
        return b"".join(others)

    cdef Fault fault_of(self, int number, int *value) noexcept nogil:
        """Return the first validation error in one of the transaction's lists."""
        cdef Slice rest = self.write.message, part
        cdef Fault fault
        while self.lists >> number & 1 and next_message(&rest, number + 1, &part) == 1:
            if number == TXN_COMPARE_FIELD:
                fault = fault_of_comparison(part, value)
            else:
                fault = fault_of_operation(part, value)
            if fault != SOUND:
                return fault
        return SOUND

    def command(self, uint64_t time_ms):
        self.write.time_ms = time_ms
        return encode_command(&self.write)

    @property
    def is_new(self):
        return self.write.is_new

    def limit_response(self, uint64_t bytes_max):
        if self.write.returns_pairs:
            self.write.response_bytes_max = bytes_max

    def txn(self):
        return encode_txn(&self.write)


def txn_response(bytes head not None, bytes result not None):
    cdef Slice responses = slice_of(result)
    return with_renumbered_fields(head, responses, RESPONSES_MOVE, 1)


def delete_response(bytes head not None, bytes result not None):
    cdef Slice rest = slice_of(result), response, deletion
    if (next_message(&rest, 1, &response) == 1
            and next_message(&response, OP_DELETE, &deletion) == 1):
        return with_renumbered_fields(head, deletion, DELETION_MOVE, 2)
    return head


cdef bytes with_renumbered_fields(bytes head, Slice message, int by, uint64_t number_max):
    """Return *head* and the fields up to *number_max*, with *by* added to their numbers."""
    cdef Py_ssize_t head_size = PyBytes_GET_SIZE(head)
    cdef bytes response = PyBytes_FromStringAndSize(NULL, head_size + message.size)
    cdef uint8_t *start = <uint8_t *>PyBytes_AS_STRING(response)
    cdef uint8_t *end
    memcpy(start, PyBytes_AS_STRING(head), head_size)
    with nogil:
        end = fields_move(start + head_size, message, by, number_max)
    return response if end - start == PyBytes_GET_SIZE(response) else response[:end - start]


cdef uint8_t *fields_move(uint8_t *at, Slice rest, int by, uint64_t number_max) noexcept nogil:
    cdef Field field
    cdef const uint8_t *begin = rest.data
    while field_next(&rest, &field) == 1:
        if field.number <= number_max:
            # Both the old and the new tag fit in one byte.
            memcpy(at, begin, rest.data - begin)
            at[0] = <uint8_t>(at[0] + (by << 3))
            at += rest.data - begin
        begin = rest.data
    return at
