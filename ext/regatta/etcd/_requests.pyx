from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcmp, memcpy

from regatta.base.http2._header_pairs cimport Span
from regatta.base.http2._headers cimport find_header
from regatta.base.http2._stream cimport stream_text
from regatta.base.wire._command cimport COMPARE_NOT_EQUAL, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD
from regatta.base.wire._etcd cimport (
    ETCD_LEASE, ETCD_PUT, ETCD_RANGE, ETCD_TXN, EtcdComparison, etcd_comparison_decode,
    etcd_operation_decode, etcd_request_decode,
)
from regatta.base.wire._reader cimport KIND_BYTES, Field, field_next
from regatta.storage._etcd_txn cimport TXN_DEPTH_MAX
from regatta.storage._record cimport USER_KEY_MAX, is_lease_key
from regatta.tables.kv._permissions cimport READ, WRITE, Permissions

cdef enum:
    OPERATIONS_MAX = 16         # comparisons and operations of a transaction, in all
    TOKEN_SIZE_MAX = 256
    SCHEME_SIZE = 7
    ASCEND = 1
    DESCEND = 2
    SORT_TARGET_MAX = 4

cdef struct Written:            # the keys that the branches of a transaction write
    size_t count
    Slice[OPERATIONS_MAX] keys
    uint32_t[OPERATIONS_MAX] branches


cdef bint identify(Access access, const Reply *reply, Permit *permit) noexcept nogil:
    cdef uint8_t[SCHEME_SIZE + TOKEN_SIZE_MAX] scratch
    cdef Reply bearer
    cdef Span header
    cdef Slice token
    permit.permissions = NULL
    if access is None:
        return True
    bearer, header = reply[0], find_header(&reply.stream.headers, b"token")
    token = (Slice(stream_text(reply.stream, header), header.size) if header.size
             else Slice(reply.authorization, reply.authorization_size))
    if token.size > SCHEME_SIZE and memcmp(token.data, b"Bearer ", SCHEME_SIZE) == 0:
        token = Slice(token.data + SCHEME_SIZE, token.size - SCHEME_SIZE)
    if token.size > TOKEN_SIZE_MAX:
        return False
    if token.size:
        memcpy(scratch, b"Bearer ", SCHEME_SIZE)
        memcpy(scratch + SCHEME_SIZE, token.data, token.size)
        bearer.authorization, bearer.authorization_size = scratch, SCHEME_SIZE + token.size
    permit.permissions = access.permissions_of(&bearer)
    return permit.permissions != NULL


cdef inline bint _allows(const Permit *permit, int permission, Slice key,
                         Slice range_end) noexcept nogil:
    """Return whether a key or range is ordinary, and the client has a permission on it."""
    return (1 <= key.size <= USER_KEY_MAX and range_end.size <= USER_KEY_MAX and not is_lease_key(key)
            and (permit.permissions == NULL or (<Permissions>permit.permissions).allow(permission, permit.table, key, range_end)))


cdef bint is_plain_range(const EtcdOperation *request, const Permit *permit) noexcept nogil:
    cdef bint is_in_order = request.sort_target == 0 and request.sort_order <= ASCEND
    return (request.sort_order <= DESCEND and request.sort_target <= SORT_TARGET_MAX
            and (is_in_order or request.range_end.size == 0 and not request.keys_only)
            and _allows(permit, READ, request.key, request.range_end))


cdef bint is_plain_write(int type, Slice message, const Permit *permit, WriteShape *shape) noexcept nogil:
    cdef EtcdOperation operation
    if type == ETCD_TXN:
        return _is_plain_txn(message, permit, shape)
    shape.operation_count = 1
    return etcd_request_decode(type, message, &operation) == 0 and _is_plain(&operation, permit, shape)


cdef bint _is_plain(const EtcdOperation *operation, const Permit *permit, WriteShape *shape) noexcept nogil:
    if operation.is_unusual or operation.range_end.size:
        return False
    if operation.type == ETCD_RANGE:
        return operation.revision == 0 and is_plain_range(operation, permit)
    # A put needs permission on all keys of its lease, which only the router can list.
    if operation.lease and not _allows(permit, WRITE, Slice(<const uint8_t *>b"\0", 1), Slice(<const uint8_t *>b"\0", 1)):
        return False
    shape.has_put |= operation.type == ETCD_PUT
    return (not (operation.ignore_value or operation.ignore_lease and operation.lease)
            and _allows(permit, WRITE, operation.key, operation.range_end)
            and (not operation.prev_kv or _allows(permit, READ, operation.key, operation.range_end)))


cdef bint _is_plain_txn(Slice message, const Permit *permit, WriteShape *shape) noexcept nogil:
    cdef EtcdComparison comparison
    cdef EtcdOperation operation
    cdef Written written
    cdef Field field
    cdef int code = field_next(&message, &field)
    written.count = 0
    while code > 0:
        shape.operation_count += 1
        if field.kind != KIND_BYTES or field.number > TXN_FAILURE_FIELD or shape.operation_count > OPERATIONS_MAX:
            return False
        if field.number == TXN_COMPARE_FIELD:
            if (etcd_comparison_decode(field.bytes, &comparison) < 0 or comparison.is_unusual
                    or comparison.result > COMPARE_NOT_EQUAL or comparison.target > ETCD_LEASE
                    or comparison.range_end.size or not _allows(permit, READ, comparison.key, comparison.range_end)):
                return False
        elif (etcd_operation_decode(field.bytes, &operation) < 0 or not _is_plain(&operation, permit, shape)
              or operation.type != ETCD_RANGE and not _is_first_write(&written, field.number, operation.key)):
            return False
        code = field_next(&message, &field)
    return code == 0 and written.count > 0


cdef bint _is_first_write(Written *written, uint32_t branch, Slice key) noexcept nogil:
    cdef size_t i
    for i in range(written.count):
        if (written.branches[i] == branch and written.keys[i].size == key.size
                and memcmp(written.keys[i].data, key.data, key.size) == 0):
            return False
    written.keys[written.count], written.branches[written.count] = key, branch
    written.count += 1
    return True


def has_few_operations(bytes message not None, int64_t count_max):
    return _count(Slice(<const uint8_t *><char *>message, len(message)), count_max, 0) >= 0


cdef int64_t _count(Slice txn, int64_t left, int depth) noexcept nogil:
    """Subtract the fields of a TxnRequest and of its nested ones from *left*. Stops below 0."""
    cdef Field field, request
    if depth == TXN_DEPTH_MAX:
        return -1
    while left >= 0 and field_next(&txn, &field) > 0:
        left -= 1
        if field.kind != KIND_BYTES or field.number != TXN_SUCCESS_FIELD and field.number != TXN_FAILURE_FIELD:
            continue
        while left >= 0 and field_next(&field.bytes, &request) > 0:
            left -= field.bytes.size > 0        # a further request, which replaces this one
            if request.kind == KIND_BYTES and request.number == ETCD_TXN:
                left = _count(request.bytes, left, depth + 1)
    return left
