from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t, uint32_t
from libc.string cimport memset

from regatta.base.wire._command cimport (
    COMPARE_EQUAL, COMPARE_GREATER, COMPARE_LESS, COMPARE_NOT_EQUAL, TXN_COMPARE_FIELD,
    TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD, next_message,
)
from regatta.base.wire._etcd cimport (
    ETCD_CREATE, ETCD_HEADER_FIELD, ETCD_LEASE, ETCD_MOD, ETCD_PUT, ETCD_RANGE,
    ETCD_RESPONSES_FIELD, ETCD_SUCCEEDED_FIELD, ETCD_TXN, ETCD_VALUE, ETCD_VERSION, EtcdComparison,
    etcd_comparison_decode, etcd_operation_decode,
)
from regatta.base.wire._writer cimport message_begin, message_end, write_varint
from regatta.storage._deletions cimport deletions_add, deletions_look
from regatta.storage._env cimport cursor_close, cursor_open, get
from regatta.storage._etcd_range cimport (
    ETCD_KVS_FIELD, RANGE_PAUSED, etcd_range_begin, etcd_range_end, etcd_range_step,
)
from regatta.storage._lease_index cimport ATTACHED_KEY_COST, attached_size
from regatta.storage._leases cimport lease_find
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_val
from regatta.storage._pairs cimport pair_put, pairs_delete, status_from_code
from regatta.storage._record cimport (
    STORED_KEY_MAX, USER_KEY_MAX, Record, plain_size, record_parse, record_verify, stored_key, version_of,
)
from regatta.storage._scan cimport Query, Scan, compare_bytes, scan_begin, scan_next, work_count_pair
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, record_restore

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import ETCD_RESPONSE_TOO_LARGE, Code, Reason

cdef enum:
    REJECTED = -28              # distinct from LMDB's codes: run.status has the error
    HEADER_REVISION_FIELD = 3
    PUT_PREVIOUS_FIELD = 2
    DELETED_FIELD = 2           # fields of DeleteRangeResponse
    DELETE_PREVIOUS_FIELD = 3

ctypedef int (*Visit)(EtcdRun *run, const EtcdOperation *operation) noexcept nogil

cdef int INTERNAL = Code.INTERNAL
cdef int INVALID_ARGUMENT = rejection(Code.INVALID_ARGUMENT, Reason.KEY_NOT_FOUND)
cdef int NOT_FOUND = rejection(Code.NOT_FOUND)
cdef int COMPACTED = rejection(Code.OUT_OF_RANGE, Reason.REVISION_COMPACTED)
cdef int FUTURE_REVISION = rejection(Code.OUT_OF_RANGE, Reason.FUTURE_REVISION)
cdef int RESPONSE_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.RESPONSE_TOO_LARGE)
cdef int RESOURCE_EXHAUSTED = rejection(Code.RESOURCE_EXHAUSTED)
cdef uint64_t lease_bytes_max = limits.lease_keys_bytes_max

cdef bytes too_large = ETCD_RESPONSE_TOO_LARGE.encode()
cdef const char *TOO_LARGE = too_large
cdef const char *LEASE_IS_FULL = (
    b"the keys of the lease would exceed 2 MiB, and nothing was changed: use several leases")


cdef int etcd_transact(EtcdRun *run, Slice request) noexcept nogil:
    cdef int code = _choose(run, request, 0)
    run.position = 0
    code = code or _visit(run, request, _check)
    run.position = 0
    code = code or _execute(run, request)
    return 0 if code == REJECTED else status_from_code(code, &run.work, run.status)


cdef int _reject(EtcdRun *run, int code, const char *text) noexcept nogil:
    run.status.code, run.status.text = code, text
    return REJECTED


cdef inline int _malformed(EtcdRun *run) noexcept nogil:
    return _reject(run, INTERNAL, b"malformed transaction in the log")


cdef inline bint _is_key(Slice key) noexcept nogil:
    return 1 <= key.size <= USER_KEY_MAX


# Choosing the path.

cdef int _choose(EtcdRun *run, Slice request, int depth) noexcept nogil:
    """Add the branches of a transaction and its nested ones to the path, and validate them."""
    cdef Path *path = &run.path
    cdef EtcdComparison comparison
    cdef EtcdOperation operation
    cdef Slice rest = request, part
    cdef bint holds = True
    cdef int code = 0, found
    if depth == TXN_DEPTH_MAX or path.count == 8 * PATH_BYTES_MAX:
        return _malformed(run)
    while code == 0 and holds and next_message(&rest, TXN_COMPARE_FIELD, &part) > 0:
        if etcd_comparison_decode(part, &comparison) < 0 or not _is_key(comparison.key):
            return _malformed(run)
        code = _compare(run, &comparison, &holds)
    path.bits[path.count // 8] |= (not holds) << path.count % 8
    path.count += 1
    while code == 0:
        found = next_message(&request, TXN_SUCCESS_FIELD if holds else TXN_FAILURE_FIELD, &part)
        if found <= 0:
            return _malformed(run) if found < 0 else 0
        if etcd_operation_decode(part, &operation) < 0 or operation.type != ETCD_TXN and not _is_key(operation.key):
            return _malformed(run)
        if operation.type == ETCD_TXN:
            code = _choose(run, operation.txn, depth + 1)
    return code


cdef int _compare(EtcdRun *run, const EtcdComparison *comparison, bint *holds) noexcept nogil:
    """Evaluate a comparison. A missing key or an empty range has 0 for all numbers, and no value."""
    cdef MDB_cursor *cursor = NULL
    cdef Query query
    cdef Record record
    cdef Scan scan
    cdef int code = cursor_open(run.txn, run.data, &cursor)
    if code != 0:
        return code
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = comparison.key, comparison.range_end
    scan_begin(&scan, &query, run.table.id, cursor)
    holds[0] = comparison.target != ETCD_VALUE and _holds(comparison, NULL)
    while code == 0:
        code = scan_next(&scan) or work_count_pair(&run.work, plain_size(&scan.value))
        if code == 0 and record_verify(&scan.key, &scan.value, &record) < 0:
            code = RECORD_DAMAGED
        if code == 0 and comparison.target == ETCD_VALUE:
            code = record_restore(run.txn, &scan.key, &record, FIRST_VALUE)
        if code == 0:
            holds[0] = _holds(comparison, &record)
            if not holds[0]:
                break
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef bint _holds(const EtcdComparison *comparison, const Record *record) noexcept nogil:
    """Compare a record, or with NULL a missing key. As in etcd, an unknown target compares equal."""
    cdef int64_t found = 0 if record == NULL else _number_of(record, comparison.target)
    cdef int order = (found > comparison.number) - (found < comparison.number)
    if comparison.target == ETCD_VALUE:
        order = compare_bytes(record.value.data, record.value.size, comparison.value.data, comparison.value.size)
    if comparison.result == COMPARE_EQUAL:
        return order == 0
    if comparison.result == COMPARE_GREATER:
        return order > 0
    if comparison.result == COMPARE_LESS:
        return order < 0
    return order != 0 or comparison.result != COMPARE_NOT_EQUAL


cdef inline int64_t _number_of(const Record *record, uint64_t target) noexcept nogil:
    if target == ETCD_VERSION:
        return <int64_t>version_of(record)
    if target == ETCD_CREATE:
        return <int64_t>record.create_revision
    if target == ETCD_MOD:
        return <int64_t>record.mod_revision
    return <int64_t>record.lease if target == ETCD_LEASE else 0


cdef inline uint32_t _next_branch(EtcdRun *run) noexcept nogil:
    """Return the field with the operations of the next transaction on the path."""
    run.position += 1
    return TXN_FAILURE_FIELD if takes_failure(run.path.bits, PATH_BYTES_MAX, run.position - 1) else TXN_SUCCESS_FIELD


# Checking the operations.

cdef int _visit(EtcdRun *run, Slice rest, Visit visit) noexcept nogil:
    cdef uint32_t branch = _next_branch(run)
    cdef EtcdOperation operation
    cdef Slice part
    cdef int code = 0
    while code == 0 and next_message(&rest, branch, &part) > 0:
        etcd_operation_decode(part, &operation)
        code = _visit(run, operation.txn, visit) if operation.type == ETCD_TXN else visit(run, &operation)
    return code


cdef int _check(EtcdRun *run, const EtcdOperation *operation) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val key, value
    cdef Record record
    cdef bint is_missing, is_attached
    cdef int code
    if operation.type == ETCD_RANGE:
        # The proposer leaves a revision in the request only if it could not read it.
        if operation.revision < 0:
            return _reject(run, COMPACTED, b"etcdserver: mvcc: required revision has been compacted")
        if operation.revision > 0:
            return _reject(run, FUTURE_REVISION, b"etcdserver: mvcc: required revision is a future revision")
        return 0
    if run.recorder == NULL:
        return _malformed(run)
    if not (operation.lease or operation.ignore_value or operation.ignore_lease):
        return 0
    stored_key(scratch, run.table.id, operation.key, &key)
    code = get(run.txn, run.data, &key, &value)
    if code != 0 and code != MDB_NOTFOUND:
        return code
    # Likewise, it leaves ignore_value in the request only if the key is missing.
    is_missing = operation.ignore_value or operation.ignore_lease and code != 0
    is_attached = code == 0 and record_parse(&value, &record) == 0 and record.lease == operation.lease
    code = 0 if operation.lease == 0 or is_attached else _check_lease(run, operation)
    if code == 0 and is_missing:
        return _reject(run, INVALID_ARGUMENT, b"etcdserver: key not found")
    return code


cdef int _check_lease(EtcdRun *run, const EtcdOperation *put) noexcept nogil:
    """Reject a put unless its lease exists and has room for another key."""
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t size = 0
    cdef int code = lease_find(run.txn, run.data, run.table.id, put.lease)
    if code == MDB_NOTFOUND:
        return _reject(run, NOT_FOUND, b"etcdserver: requested lease not found")
    code = code or cursor_open(run.txn, run.data, &cursor)
    if code != 0:
        return code
    code = attached_size(cursor, run.table.id, put.lease, &size)
    cursor_close(cursor)
    if code == 0 and size + put.key.size + ATTACHED_KEY_COST > lease_bytes_max:
        return _reject(run, RESOURCE_EXHAUSTED, LEASE_IS_FULL)
    return code


# Running the operations.

cdef int _execute(EtcdRun *run, Slice rest) noexcept nogil:
    cdef uint32_t branch = _next_branch(run)
    cdef EtcdOperation operation
    cdef Slice part
    cdef int code = ENOMEM if write_varint(run.out, ETCD_SUCCEEDED_FIELD, branch == TXN_SUCCESS_FIELD) < 0 else 0
    while code == 0 and next_message(&rest, branch, &part) > 0:
        etcd_operation_decode(part, &operation)
        code = _operate(run, &operation)
    return code


cdef int _operate(EtcdRun *run, const EtcdOperation *operation) noexcept nogil:
    """Run one operation, and append its ResponseOp."""
    cdef Buffer *out = run.out
    cdef size_t response, body, header
    cdef int code
    if message_begin(out, ETCD_RESPONSES_FIELD, &response) < 0 or message_begin(out, operation.type, &body) < 0:
        return ENOMEM
    if operation.type == ETCD_TXN:
        code = _execute(run, operation.txn)
    elif operation.type == ETCD_RANGE:
        code = _read(run, operation, ETCD_KVS_FIELD)
    elif operation.type == ETCD_PUT:
        code = _put(run, operation)
    else:
        code = _delete(run, operation)
    if code == 0 and (message_begin(out, ETCD_HEADER_FIELD, &header) < 0
                      or write_varint(out, HEADER_REVISION_FIELD, 0 if operation.type == ETCD_TXN else run.changed) < 0
                      or message_end(out, header) < 0 or message_end(out, body) < 0
                      or message_end(out, response) < 0):
        return ENOMEM
    return code


cdef int _read(EtcdRun *run, const EtcdOperation *operation, uint32_t number) noexcept nogil:
    """Append the keys of a range, or the previous values of a write, as field *number*."""
    cdef MDB_cursor *cursor = NULL
    cdef Scan scan
    cdef int code = cursor_open(run.txn, run.data, &cursor)
    if code != 0:
        return code
    etcd_range_begin(&scan, operation, run.table.id, cursor)
    scan.work = &run.work
    code = etcd_range_step(&scan, run.out, number, True, <size_t>-1, run.size_max)
    cursor_close(cursor)
    if code == RANGE_PAUSED:
        return _reject(run, RESPONSE_TOO_LARGE, TOO_LARGE)
    return ENOMEM if code == 0 and operation.type == ETCD_RANGE and etcd_range_end(&scan, run.out) < 0 else code


cdef int _put(EtcdRun *run, const EtcdOperation *operation) noexcept nogil:
    cdef Pair pair = etcd_pair_of(operation)
    cdef int code = _read(run, operation, PUT_PREVIOUS_FIELD) if operation.prev_kv else 0
    if code != 0:
        return code
    run.has_written, run.changed = True, run.recorder.revision
    return pair_put(run.txn, run.data, run.table, run.recorder, &pair, run.changed, NULL, 0, &run.work)


cdef int _delete(EtcdRun *run, const EtcdOperation *operation) noexcept nogil:
    cdef uint64_t deleted = 0, pairs_left = run.work.pairs_left
    cdef Query query
    cdef int code = _read(run, operation, DELETE_PREVIOUS_FIELD) if operation.prev_kv else 0
    if code != 0:
        return code
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = operation.key, operation.range_end
    run.has_written, run.work.pairs_left = True, pairs_left     # each key counts once
    code = (deletions_look(run.deletions, run.txn, run.data, run.table.id, &query)
            or pairs_delete(run.txn, run.data, run.table, run.recorder, &query, NULL, 0, &run.work, NULL, &deleted))
    if deleted:
        run.changed = run.recorder.revision
    if code == 0 and (deletions_add(run.deletions, &query, deleted) < 0
                      or write_varint(run.out, DELETED_FIELD, deleted) < 0):
        return ENOMEM
    return code
