from libc.stddef cimport size_t
from libc.stdint cimport uint8_t
from libc.stdlib cimport calloc, free

from regatta.base.wire._command cimport (
    COMMAND_BATCH_FIELD, COMMAND_DELETE, COMMAND_DELETE_BATCH, COMMAND_ETCD_TXN, COMMAND_EXPIRE,
    COMMAND_SEQUENCE_FIELD, OP_DELETE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD, Command,
    Comparison, Operation, Pair, command_decode, comparison_decode, next_message, operation_decode, pair_decode,
)
from regatta.base.wire._etcd cimport (
    ETCD_DELETE, ETCD_TXN, EtcdComparison, EtcdOperation, etcd_comparison_decode, etcd_operation_decode,
)
from regatta.storage._catalogue cimport META_GROUP, Group, group_load
from regatta.storage._env cimport cursor_close, cursor_open, get, txn_abort, txn_begin, txn_check
from regatta.storage._expiry_index cimport expiry_first, expiry_next
from regatta.storage._lanes cimport Lane, item_data
from regatta.storage._lmdb_h cimport MDB_RDONLY, MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._page_cache cimport (
    MISSING_MAX, CacheCheck, check_trust, check_update, extents_merge, pages_request, thread_is_cold,
)
from regatta.storage._record cimport STORED_KEY_MAX, USER_KEY_MAX, stored_key
from regatta.storage._restoring cimport Restoring, in_slot, restoring_load

from regatta.base import limits

cdef enum:
    ROUNDS_MAX = 6              # each loads one level of the tree, or the large values
    PROBED_KEYS = 8             # if these are cached and the thread is not cold, all are assumed to be
    # A shorter transaction or command has too few keys to be worth that test.
    PROBED_TXN_BYTES_MIN = 256
    PROBED_COMMAND_BYTES_MIN = 8 << 10
    ITEMS_MAX = 512
    ITEMS_BYTES_MAX = 512 << 10
    NESTING_MAX = 6
    REQUESTED_BYTES_MAX = 64 << 20

cdef struct Prefetch:
    MDB_txn *txn
    MDB_dbi data, meta, history
    uint64_t[2] tables          # ids that have the keys of the current command; 0 for none
    bint has_missed             # in this round
    bint is_over
    size_t key_count, requested_bytes
    CacheCheck check

cdef size_t expired_keys_max = limits.expiry_step_pairs_max


cdef void prefetch_items(Environment environment, Lanes *lanes, const Item *item, uint32_t kind) noexcept nogil:
    cdef const Item *items[ITEMS_MAX]
    cdef size_t count = 1, i
    cdef Prefetch *run
    if item.lane.prefetched:
        item.lane.prefetched -= 1
        return
    items[0] = item
    if thread_is_cold():
        count = add_queued(lanes, items)
    elif item.size < PROBED_COMMAND_BYTES_MIN:
        return
    run = begin(environment)
    for _ in range(ROUNDS_MAX if run != NULL else 0):
        for i in range(count):
            if items[i].kind == kind and items[i].entry_kind == 0 and items[i].group != META_GROUP:
                visit_entry(run, items[i])
        if not end_round(run):
            break
    end(run)


cdef void prefetch_txn(Environment environment, uint64_t table, Slice txn, bint is_etcd) noexcept nogil:
    cdef Prefetch *run = begin(environment) if txn.size >= PROBED_TXN_BYTES_MIN or thread_is_cold() else NULL
    for _ in range(ROUNDS_MAX if run != NULL else 0):
        run.tables[0] = table
        if is_etcd:
            visit_etcd_txn(run, txn, 0)
        else:
            visit_txn(run, txn)
        if not end_round(run):
            break
    end(run)


cdef size_t add_queued(Lanes *lanes, const Item **items) noexcept nogil:
    """Add items after the first one, from its own lane and then from others. Returns their total count."""
    cdef size_t count = 1, size = items[0].size, visited = 0
    cdef Lane *lane
    cdef int number
    add_lane(items[0].lane, items, &count, &size)
    for number in range(2):
        lane = lanes.others.first if number else lanes.fresh.first
        while lane != NULL and visited < ITEMS_MAX:
            if lane.prefetched == 0:
                add_lane(lane, items, &count, &size)
            lane, visited = lane.next_in_list, visited + 1
    return count


cdef void add_lane(Lane *lane, const Item **items, size_t *count, size_t *size) noexcept nogil:
    cdef const Item *item = lane.first
    while item != NULL and count[0] < ITEMS_MAX and size[0] + item.size <= ITEMS_BYTES_MAX:
        items[count[0]] = item
        count[0], size[0], item = count[0] + 1, size[0] + item.size, item.next
        lane.prefetched += 1


# Rounds.

cdef Prefetch *begin(Environment environment) noexcept nogil:
    cdef Prefetch *run = <Prefetch *>calloc(1, sizeof(Prefetch))
    if run == NULL or txn_begin(environment.env, NULL, MDB_RDONLY, &run.txn) != 0:
        free(run)
        return NULL
    run.data, run.meta, run.history = environment.data, environment.meta, environment.history
    check_update(&run.check)
    return run


cdef void end(Prefetch *run) noexcept nogil:
    if run != NULL:
        txn_abort(run.txn)
        free(run)


cdef bint end_round(Prefetch *run) noexcept nogil:
    """Request the missing pages, for which the next round waits. Returns whether there is one."""
    cdef bint has_missed
    request_missing(run)
    has_missed, run.has_missed = run.has_missed, False
    return has_missed and not run.is_over


cdef void request_missing(Prefetch *run) noexcept nogil:
    cdef CacheCheck *check = &run.check
    cdef size_t i
    for i in range(check.missing_count):
        check_trust(check, check.missing[i])
    for i in range(extents_merge(check.missing, check.missing_count)):
        if run.requested_bytes < REQUESTED_BYTES_MAX:
            run.requested_bytes += check.missing[i].size
            pages_request(check.missing[i])
    run.has_missed |= check.missing_count > 0
    run.is_over |= run.requested_bytes >= REQUESTED_BYTES_MAX
    check.missing_count = 0


cdef void look_up(Prefetch *run, MDB_dbi database, uint64_t table, Slice key) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    stored_key(scratch, table, key, &stored)
    run.check.is_active, run.check.samples_left = True, MISSING_MAX
    txn_check(run.txn, &run.check)
    get(run.txn, database, &stored, &value)
    txn_check(run.txn, NULL)
    if run.check.missing_count == MISSING_MAX:
        request_missing(run)


# Keys.

cdef void visit_key(Prefetch *run, Slice key, bint is_delete) noexcept nogil:
    if run.is_over or not 1 <= key.size <= USER_KEY_MAX:
        return
    look_up(run, run.data, run.tables[0], key)
    if run.tables[1]:
        look_up(run, run.data, run.tables[1], key)
    if is_delete:
        look_up(run, run.history, run.tables[0], key)     # its tombstone
    run.key_count += 1
    run.is_over |= run.key_count == PROBED_KEYS and not run.check.is_cold


cdef void visit_entry(Prefetch *run, const Item *item) noexcept nogil:
    cdef Group group
    if not run.is_over and group_load(run.txn, run.meta, item.group, &group) == 0:
        run.tables[0], run.tables[1] = group.table.id, 0
        visit_command(run, item.group, Slice(item_data(item), item.size), 0)


cdef void visit_command(Prefetch *run, uint64_t group, Slice message, int depth) noexcept nogil:
    cdef Slice rest = message, part
    cdef Restoring staged
    cdef Command command
    cdef Pair pair
    if depth == NESTING_MAX or command_decode(message, &command) < 0:
        return
    if command.has_restore:
        if restoring_load(run.txn, run.meta, in_slot(group, command.restore.slot), &staged) != 0:
            return
        run.tables[1] = staged.table.id
        if not command.is_replacement:      # which is compared with the table
            run.tables[0], run.tables[1] = staged.table.id, 0
    if command.type == COMMAND_EXPIRE:
        visit_expired(run, command.time_ms)
    elif command.type == COMMAND_ETCD_TXN:
        visit_etcd_txn(run, command.txn, 0)
    else:
        visit_key(run, command.kv.key, command.type == COMMAND_DELETE)
        visit_txn(run, command.txn)
    while not run.is_over and next_message(&rest, COMMAND_BATCH_FIELD, &part) > 0:
        if pair_decode(part, &pair) == 0:
            visit_key(run, pair.key, command.type == COMMAND_DELETE_BATCH)
    while not run.is_over and next_message(&message, COMMAND_SEQUENCE_FIELD, &part) > 0:
        visit_command(run, group, part, depth + 1)


cdef void visit_expired(Prefetch *run, uint64_t until_ms) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef uint64_t deadline_ms
    cdef size_t count = 0
    cdef Slice key
    if cursor_open(run.txn, run.data, &cursor) != 0:
        return
    cdef int code = expiry_first(cursor, run.tables[0], &deadline_ms, &key)
    while code == 0 and deadline_ms <= until_ms and count < expired_keys_max:
        visit_key(run, key, True)
        code, count = expiry_next(cursor, run.tables[0], &deadline_ms, &key), count + 1
    cursor_close(cursor)


cdef void visit_txn(Prefetch *run, Slice txn) noexcept nogil:
    cdef Slice rest = txn, part
    cdef Comparison comparison
    cdef Operation operation
    cdef uint32_t branch
    while not run.is_over and next_message(&rest, TXN_COMPARE_FIELD, &part) > 0:
        if comparison_decode(part, &comparison) == 0:
            visit_key(run, comparison.key, False)
    for branch in range(TXN_SUCCESS_FIELD, TXN_FAILURE_FIELD + 1):
        rest = txn
        while not run.is_over and next_message(&rest, branch, &part) > 0:
            if operation_decode(part, &operation) == 0:
                visit_key(run, operation.key, operation.type == OP_DELETE)


cdef void visit_etcd_txn(Prefetch *run, Slice txn, int depth) noexcept nogil:
    cdef Slice rest = txn, part
    cdef EtcdComparison comparison
    cdef EtcdOperation operation
    cdef uint32_t branch
    while not run.is_over and next_message(&rest, TXN_COMPARE_FIELD, &part) > 0:
        if etcd_comparison_decode(part, &comparison) == 0:
            visit_key(run, comparison.key, False)
    for branch in range(TXN_SUCCESS_FIELD, TXN_FAILURE_FIELD + 1):
        rest = txn
        while not run.is_over and next_message(&rest, branch, &part) > 0:
            if etcd_operation_decode(part, &operation) < 0:
                continue
            if operation.type != ETCD_TXN:
                visit_key(run, operation.key, operation.type == ETCD_DELETE)
            elif depth < NESTING_MAX:
                visit_etcd_txn(run, operation.txn, depth + 1)
