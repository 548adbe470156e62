from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t, uint32_t
from libc.string cimport memset

from regatta.base.wire._command cimport (
    COMPARE_EQUAL, COMPARE_GREATER, COMPARE_LESS, OP_DELETE, OP_NONE, OP_PUT, OP_RANGE,
    TARGET_CREATE_REVISION, TARGET_MOD_REVISION, TARGET_VALUE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD,
    TXN_SUCCESS_FIELD, Comparison, Operation, Pair, comparison_decode, next_message,
    operation_decode, pair_of,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._writer cimport message_begin, message_end, write_varint
from regatta.storage._deletions cimport deletions_add, deletions_look
from regatta.storage._env cimport cursor_close, cursor_open, txn_abort, txn_begin, txn_commit
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_val
from regatta.storage._pairs cimport pair_put_at, pairs_delete, pairs_read, status_from_code
from regatta.storage._record cimport USER_KEY_MAX, Record, plain_size, record_verify
from regatta.storage._recorder cimport RecorderMark, recorder_mark, recorder_undo
from regatta.storage._scan cimport (
    KEY_ABSENT, Query, Scan, Work, compare_bytes, scan_begin, scan_end, scan_look_back, scan_next,
    work_count_pair, work_count_pairs,
)
from regatta.storage._undo cimport PAST_WALKING, UNDO_DAMAGED
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, record_restore
from regatta.storage._writer_thread cimport ITEM_UNDONE

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef int INTERNAL = Code.INTERNAL
cdef int RESPONSE_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.RESPONSE_TOO_LARGE)
cdef size_t response_bytes_max = limits.txn_response_bytes_max
cdef uint64_t pairs_max = limits.txn_pairs_max
cdef uint64_t read_bytes_max = limits.txn_read_bytes_max
cdef uint64_t compare_pairs_max = limits.txn_compare_pairs_max
cdef uint64_t write_pairs_max = limits.txn_write_pairs_max
cdef uint64_t operation_pairs = limits.txn_operation_pairs
cdef uint64_t write_read_bytes_max = limits.txn_write_read_bytes_max
cdef uint64_t freed_bytes_max = limits.write_freed_bytes_max

cdef const char *READS_TOO_MUCH = (
    b"the transaction reads more than 1,000,000 keys or 256 MiB; nothing was changed")
cdef const char *COMPARES_TOO_MUCH = (
    b"the transaction's comparisons read more than 10,000 keys or 64 MiB; "
    b"nothing was changed")
cdef const char *RESPONSE_TOO_LONG = (
    b"the transaction's response exceeds 16 MiB; nothing was changed")
cdef const char *RESPONSE_TOO_LONG_FOR_CLIENTS = (
    b"the transaction's response exceeds 4 MiB, the default limit of many clients; "
    b"nothing was changed")
cdef const char *WRITES_TOO_MUCH = (
    b"the transaction visits more than 100,000 keys (each operation counts as 5), reads more "
    b"than 64 MiB, or deletes or replaces more than 1 GiB; nothing was changed")


cdef int transact(MDB_env *env, MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder,
                  const Command *command, uint64_t revision, bint nested, Buffer *result,
                  Deletions *deletions, CommandStatus *status) noexcept nogil:
    cdef MDB_txn *inner = txn
    cdef Table table_before = table[0]
    cdef RecorderMark recorder_before = recorder_mark(recorder)
    cdef size_t result_before = result.size
    cdef bint changed = False
    cdef MDB_cursor *puts = NULL
    cdef Work compares, work
    cdef int code
    writing_begin(&compares, compare_pairs_max, COMPARES_TOO_MUCH)
    writing_begin(&work, write_pairs_max, WRITES_TOO_MUCH)
    # Nest only if needed: a nested transaction takes megabytes and cannot spill pages to disk.
    if nested:
        code = txn_begin(env, txn, 0, &inner)
        if code != 0:
            return code
    code = _run(inner, dbi, &puts, table, recorder, command, revision, &compares, &work, &changed,
                result, deletions, status)
    _close(&puts)
    if nested:
        if code == 0 and status.code == 0:
            return txn_commit(inner)
        txn_abort(inner)
        changed = False
    if status.code != 0:
        table[0] = table_before
        recorder_undo(recorder, recorder_before)
        result.size = result_before
        if changed and code == 0:
            return ITEM_UNDONE
    return code


cdef void reading_begin(Work *work, const bint *cancelled) noexcept nogil:
    memset(work, 0, sizeof(Work))
    work.pairs_left, work.bytes_left = pairs_max, read_bytes_max
    work.text, work.cancelled = READS_TOO_MUCH, cancelled


cdef void writing_begin(Work *work, uint64_t pairs, const char *text) noexcept nogil:
    """Set the limits of a command that writes; all other writes wait for it."""
    memset(work, 0, sizeof(Work))
    work.pairs_left, work.bytes_left, work.freed_left = pairs, write_read_bytes_max, freed_bytes_max
    work.text = text


cdef inline void _close(MDB_cursor **cursor) noexcept nogil:
    if cursor[0] != NULL:
        cursor_close(cursor[0])
        cursor[0] = NULL


cdef int _run(MDB_txn *txn, MDB_dbi dbi, MDB_cursor **puts, Table *table, Recorder *recorder, const Command *command,
              uint64_t revision, Work *compares, Work *work, bint *changed, Buffer *result,
              Deletions *deletions, CommandStatus *status) noexcept nogil:
    """Run the transaction; *changed* becomes True before anything is changed.

    Consecutive puts share the cursor *puts*, which finds an adjacent key without a search.
    """
    cdef Slice rest = command.txn, part
    cdef Operation operation
    cdef size_t result_before = result.size
    cdef size_t bytes_max = command.response_bytes_max or response_bytes_max
    cdef bint holds
    cdef uint32_t branch
    cdef int more
    cdef int code = _comparisons_hold(txn, dbi, table, rest, compares, &holds)
    if code != 0:
        return status_from_code(code, compares, status)
    status.failure_branch = not holds
    branch = TXN_SUCCESS_FIELD if holds else TXN_FAILURE_FIELD
    while True:
        more = next_message(&rest, branch, &part)
        if more == 0:
            return 0
        if more < 0 or operation_decode(part, &operation) < 0:
            status.code, status.text = INTERNAL, b"malformed transaction in the log"
            return 0
        if operation.type == OP_NONE:
            continue
        # An operation costs about as much as visiting this many keys.
        code = work_count_pairs(work, operation_pairs)
        if code == 0:
            changed[0] = changed[0] or operation.type != OP_RANGE
            code = _operate(txn, dbi, puts, table, recorder, &operation, command, revision, work,
                            result, deletions)
        if code != 0:
            return status_from_code(code, work, status)
        if result.size - result_before > bytes_max:
            status.code, status.text = RESPONSE_TOO_LARGE, RESPONSE_TOO_LONG
            if command.response_bytes_max:
                status.text = RESPONSE_TOO_LONG_FOR_CLIENTS
            return 0


cdef int _operate(MDB_txn *txn, MDB_dbi dbi, MDB_cursor **puts, Table *table, Recorder *recorder,
                  const Operation *operation, const Command *command, uint64_t revision, Work *work,
                  Buffer *result, Deletions *deletions) noexcept nogil:
    """Run one operation and append its ResponseOp."""
    cdef size_t response, body
    cdef uint64_t deleted
    cdef int code
    cdef Query query
    cdef Pair pair
    if not 1 <= operation.key.size <= USER_KEY_MAX:
        return 0                # rejected before it was proposed
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = operation.key, operation.range_end
    # A ResponseOp uses the same field numbers as the RequestOp.
    if (message_begin(result, 1, &response) < 0
            or message_begin(result, <uint32_t>operation.type, &body) < 0):
        return ENOMEM
    if operation.type != OP_PUT:
        _close(puts)
    if operation.type == OP_PUT:
        pair = pair_of(operation, command)
        code = (cursor_open(txn, dbi, puts) if puts[0] == NULL else 0) or pair_put_at(
            puts[0], table, recorder, &pair, revision, result if operation.prev_kv else NULL, 1, work)
    elif operation.type == OP_DELETE:
        code = deletions_look(deletions, txn, dbi, table.id, &query)
        if code == 0:
            code = pairs_delete(txn, dbi, table, recorder, &query,
                                result if operation.prev_kv else NULL, 2, work, NULL, &deleted)
        if code == 0 and deletions_add(deletions, &query, deleted) < 0:
            return ENOMEM
        if code == 0 and (operation.count or operation.prev_kv):
            write_varint(result, 1, deleted)
    else:
        query.limit = operation.limit
        query.keys_only, query.count_only = operation.keys_only, operation.count_only
        code = _read(txn, dbi, table, &query, work, result)
    if code == 0 and (message_end(result, body) < 0 or message_end(result, response) < 0):
        return ENOMEM
    return code


cdef int _read(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Query *query,
               Work *work, Buffer *result) noexcept nogil:
    cdef uint64_t count
    cdef bint more
    cdef int code = pairs_read(txn, dbi, table, query, result, 1, work, &count, &more)
    if code == 0 and (write_varint(result, 2, more) < 0 or write_varint(result, 3, count) < 0):
        return ENOMEM
    return code


cdef int _comparisons_hold(MDB_txn *txn, MDB_dbi dbi, const Table *table, Slice message,
                           Work *work, bint *holds) noexcept nogil:
    cdef Slice part
    cdef Comparison comparison
    cdef int code
    holds[0] = True
    while holds[0] and next_message(&message, TXN_COMPARE_FIELD, &part) > 0:
        if comparison_decode(part, &comparison) < 0 or not 1 <= comparison.key.size <= USER_KEY_MAX:
            holds[0] = False
            return 0
        code = comparison_holds(txn, dbi, table, NULL, &comparison, work, holds)
        if code != 0:
            return code
    return 0


cdef int comparison_holds(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Past *past,
                          const Comparison *comparison, Work *work,
                          bint *holds) noexcept nogil:
    """Evaluate a comparison. A missing key or an empty range has revisions 0 and no value."""
    cdef MDB_cursor *cursor = NULL
    cdef Query query
    cdef Scan scan
    cdef bint ranged = comparison.range_end.size > 0
    cdef bint is_exact = comparison.has_value or comparison.target != TARGET_VALUE
    cdef int code = cursor_open(txn, dbi, &cursor)
    if code != 0:
        return code
    holds[0] = comparison.target != TARGET_VALUE and _revision_holds(0, comparison)
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = comparison.key, comparison.range_end
    scan_begin(&scan, &query, table.id, cursor)
    if past != NULL:
        scan_look_back(&scan, past)
    while code == 0:
        code = scan_next(&scan)
        if code == KEY_ABSENT or code == PAST_WALKING:
            code = work_count_pair(work, 0)
        elif code == 0:
            code = (work_count_pair(work, plain_size(&scan.value) if comparison.has_value else 0)
                    or _pair_compares(txn, &scan.key, &scan.value, comparison, holds))
            if not (holds[0] and ranged and is_exact):
                break
    scan_end(&scan)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else RECORD_DAMAGED if code == UNDO_DAMAGED else code


cdef int _pair_compares(MDB_txn *txn, const MDB_val *key, const MDB_val *value, const Comparison *comparison,
                        bint *holds) noexcept nogil:
    cdef Record record
    cdef int code = 0
    if comparison.target == TARGET_VALUE and not comparison.has_value:
        holds[0] = True
        return 0
    if record_verify(key, value, &record) < 0:
        return RECORD_DAMAGED
    if comparison.target == TARGET_CREATE_REVISION:
        holds[0] = _revision_holds(record.create_revision, comparison)
    elif comparison.target == TARGET_MOD_REVISION:
        holds[0] = _revision_holds(record.mod_revision, comparison)
    else:
        code = record_restore(txn, key, &record, FIRST_VALUE)
        holds[0] = code == 0 and _order_holds(
            compare_bytes(record.value.data, record.value.size, comparison.value.data, comparison.value.size),
            comparison)
    return code


cdef bint _revision_holds(uint64_t revision, const Comparison *comparison) noexcept nogil:
    cdef int64_t found = <int64_t>revision
    return _order_holds((found > comparison.revision) - (found < comparison.revision), comparison)


cdef bint _order_holds(int order, const Comparison *comparison) noexcept nogil:
    """Return whether a comparison holds for *order*, which is negative, 0 or positive."""
    if comparison.result == COMPARE_EQUAL:
        return order == 0
    if comparison.result == COMPARE_GREATER:
        return order > 0
    if comparison.result == COMPARE_LESS:
        return order < 0
    return order != 0
