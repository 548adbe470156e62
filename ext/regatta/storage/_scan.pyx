from libc.errno cimport ENOMEM
from libc.string cimport memcmp, memcpy, memset

from regatta.base.wire._buffer cimport buffer_reserve
from regatta.base.wire._varint cimport varint_size, varint_write
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, cursor_txn
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_NEXT, MDB_NOTFOUND, MDB_SET_KEY, MDB_SET_RANGE,
)
from regatta.storage._page cimport CACHE_LINE_BYTES, NODE_HEAD, prefetch
from regatta.storage._record cimport (
    LEASE_PREFIX_SIZE, STORED_KEY_MAX, TABLE_ID_SIZE, is_lease_record, number_read, plain_size, record_verify,
    stored_key,
)
from regatta.storage._undo cimport PAST_WALKING, UNDO_DAMAGED, past_begin, past_step, tombstone_open
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, record_restore

from regatta.base import limits

cdef enum:
    PREFETCH_BYTES_MAX = 512    # the processor prefetches longer records by itself

cdef size_t page_bytes_max = limits.page_bytes_max


cdef inline void prefetch_ahead(const MDB_val *key, const MDB_val *value) noexcept nogil:
    """Prefetch the record after the next one.

    LMDB fills a page from its end, so that records written in key order are at descending
    addresses, which processors don't prefetch well. For keys written in another order, this
    prefetches some other record of the page, which the range most likely needs as well. A wrong
    guess is harmless: unmapped memory is ignored.
    """
    cdef size_t size = NODE_HEAD + key.mv_size + value.mv_size
    cdef const uint8_t *start = <const uint8_t *>key.mv_data - 2 * size
    cdef size_t offset = 0
    if size > PREFETCH_BYTES_MAX:
        return
    while offset < size:
        prefetch(start + offset)
        offset += CACHE_LINE_BYTES


cdef void scan_begin(Scan *scan, const Query *query, uint64_t table, MDB_cursor *cursor) noexcept nogil:
    memset(scan, 0, sizeof(Scan))
    scan.query = query[0]
    scan.table = table
    scan.cursor = cursor
    scan.visits_left = <size_t>-1


cdef void scan_look_back(Scan *scan, const Past *past) noexcept nogil:
    scan.merge.past = past[0]


cdef void scan_end(Scan *scan) noexcept nogil:
    if scan.merge.tombstones != NULL:
        cursor_close(scan.merge.tombstones)
        scan.merge.tombstones = NULL


cdef void scan_next_page(Scan *scan) noexcept nogil:
    scan.count = 0
    scan.page_size = 0


cdef int work_count_pair(Work *work, size_t read_bytes) noexcept nogil:
    if work == NULL:
        return 0
    if work.cancelled != NULL and work.cancelled[0]:
        return WORK_CANCELLED
    if work.pairs_left == 0 or work.bytes_left < read_bytes:
        return WORK_EXHAUSTED
    work.pairs_left -= 1
    work.bytes_left -= read_bytes
    return 0


cdef int work_count_pairs(Work *work, uint64_t pairs) noexcept nogil:
    if work.pairs_left < pairs:
        return WORK_EXHAUSTED
    work.pairs_left -= pairs
    return 0


cdef int work_count_freed(Work *work, size_t freed_bytes) noexcept nogil:
    if work == NULL:
        return 0
    if work.freed_left < freed_bytes:
        return WORK_EXHAUSTED
    work.freed_left -= freed_bytes
    return 0


cdef int compare_bytes(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept nogil:
    cdef int order = memcmp(a, b, min(a_size, b_size)) if a_size and b_size else 0  # may be NULL
    if order != 0:
        return order
    return (a_size > b_size) - (a_size < b_size)


cdef bint key_in_range(const MDB_val *key, uint64_t table, const Query *query) noexcept nogil:
    cdef const uint8_t *user_key = <const uint8_t *>key.mv_data + TABLE_ID_SIZE
    if number_read(<const uint8_t *>key.mv_data) != table:
        return False
    if query.range_end.size == 1 and query.range_end.data[0] == 0:
        return True
    return compare_bytes(user_key, key.mv_size - TABLE_ID_SIZE,
                         query.range_end.data, query.range_end.size) < 0


cdef int pass_leases(MDB_cursor *cursor, const Query *query, int code, MDB_val *key, MDB_val *value) noexcept nogil:
    cdef uint8_t[TABLE_ID_SIZE + LEASE_PREFIX_SIZE] end
    if code != 0 or key.mv_size <= TABLE_ID_SIZE or not is_lease_record(key) or query.with_leases:
        return code
    memcpy(end, key.mv_data, sizeof(end))
    end[sizeof(end) - 1] += 1
    key[0] = MDB_val(sizeof(end), &end[0])
    return cursor_get(cursor, key, value, MDB_SET_RANGE)


cdef inline int move(const Scan *scan, MDB_cursor *cursor, bint is_first, MDB_val *key,
                     MDB_val *value) noexcept nogil:
    """Go to the next record of the range. Returns an LMDB code, MDB_NOTFOUND at the end."""
    cdef uint8_t[STORED_KEY_MAX + 1] key_bytes      # a range may start just after the longest key
    cdef bint is_range = scan.query.range_end.size > 0
    cdef int code
    if is_first:
        stored_key(key_bytes, scan.table, scan.query.key, key)
        code = cursor_get(cursor, key, value, MDB_SET_RANGE if is_range else MDB_SET_KEY)
    else:
        code = cursor_get(cursor, key, value, MDB_NEXT) if is_range else MDB_NOTFOUND
    if code != 0 or not is_range:
        return code
    if key.mv_size <= TABLE_ID_SIZE:
        return MDB_CORRUPTED
    if is_lease_record(key):
        code = pass_leases(cursor, &scan.query, 0, key, value)
        if code != 0 or key.mv_size <= TABLE_ID_SIZE:
            return code or MDB_CORRUPTED
    if key_in_range(key, scan.table, &scan.query):
        return 0
    # Keys come in order: one before the range means that the page is damaged.
    return MDB_CORRUPTED if number_read(<const uint8_t *>key.mv_data) < scan.table else MDB_NOTFOUND


cdef int scan_next(Scan *scan) noexcept nogil:
    return next_record(scan)


cdef inline int next_record(Scan *scan) noexcept nogil:
    cdef bint is_first = not scan.started
    cdef const uint8_t *before
    cdef int code
    scan.started = True
    if scan.merge.past.revision:
        return next_version(scan, is_first)
    if scan.skips_values:
        before = <const uint8_t *>scan.key.mv_data
        code = move(scan, scan.cursor, is_first, &scan.key, NULL)
        prefetch(<const void *>(3 * <size_t>scan.key.mv_data - 2 * <size_t>before))     # as in prefetch_ahead
        return code
    code = move(scan, scan.cursor, is_first, &scan.key, &scan.value)
    if code == 0:
        prefetch_ahead(&scan.key, &scan.value)
    return code


cdef int next_version(Scan *scan, bint is_first) noexcept nogil:
    """Take one step of a scan of the past."""
    cdef Merge *merge = &scan.merge
    cdef uint64_t deleted = 0
    cdef int order, code
    if merge.is_walking:
        code = past_step(&merge.past, &scan.key, &scan.value)
    else:
        code = refill(scan, is_first)
        if code != 0:
            return code
        if merge.deleted_key.mv_data == NULL or merge.live_key.mv_data == NULL:
            if merge.deleted_key.mv_data == merge.live_key.mv_data:
                return MDB_NOTFOUND
            order = 1 if merge.live_key.mv_data == NULL else -1
        else:
            order = compare_bytes(<uint8_t *>merge.live_key.mv_data, merge.live_key.mv_size,
                                  <uint8_t *>merge.deleted_key.mv_data, merge.deleted_key.mv_size)
        if order >= 0:
            scan.key, scan.value, deleted = merge.deleted_key, MDB_val(0, NULL), merge.deleted
            merge.has_deleted = False
        if order <= 0:
            scan.key, scan.value, merge.has_live = merge.live_key, merge.live_value, False
            prefetch_ahead(&scan.key, &scan.value)
        code = past_begin(&merge.past, &scan.key, &scan.value, &deleted)
    merge.is_walking = code == PAST_WALKING
    return KEY_ABSENT if code == MDB_NOTFOUND else code


cdef inline int refill(Scan *scan, bint is_first) noexcept nogil:
    """Load the next record and the next tombstone, if the previous ones are consumed."""
    cdef Merge *merge = &scan.merge
    cdef MDB_val value
    cdef int code = 0
    if not merge.has_live:
        code = move(scan, scan.cursor, is_first, &merge.live_key, &merge.live_value)
        merge.has_live = True
        if code == MDB_NOTFOUND:
            merge.live_key.mv_data, code = NULL, 0
    if code == 0 and is_first:
        code = cursor_open(merge.past.txn, merge.past.history, &merge.tombstones)
    if code == 0 and not merge.has_deleted:
        code = (move(scan, merge.tombstones, is_first, &merge.deleted_key, &value)
                or tombstone_open(&merge.deleted_key, &value, &merge.deleted))
        merge.has_deleted = True
        if code == MDB_NOTFOUND:
            merge.deleted_key.mv_data, code = NULL, 0
    return code


cdef int write_pair(Buffer *out, uint32_t number, const MDB_val *key, const Record *record, bint keys_only) noexcept nogil:
    cdef size_t key_size = key.mv_size - TABLE_ID_SIZE
    cdef size_t tail_size = record.revisions_size if keys_only else record.tail.size
    cdef size_t size = 1 + varint_size(key_size) + key_size + tail_size
    cdef uint8_t *at
    if buffer_reserve(out, 15 + size) < 0:
        return -1
    at = varint_write(out.data + out.size, <uint64_t>number << 3 | 2)
    at = varint_write(at, size)
    at[0] = 0x0A
    at = varint_write(at + 1, key_size)
    memcpy(at, <const uint8_t *>key.mv_data + TABLE_ID_SIZE, key_size)
    memcpy(at + key_size, record.tail.data, tail_size)
    out.size = at + key_size + tail_size - out.data
    return 0


cdef int scan_step(Scan *scan, Buffer *out, uint32_t number, size_t pairs_max, size_t bytes_max) noexcept nogil:
    cdef Query *query = &scan.query
    cdef const MDB_val *key = &scan.key
    cdef Record record
    cdef size_t before = out.size
    cdef size_t pair_size, _looked_at
    cdef int code, found
    # Counting without a filter doesn't need the records.
    cdef bint open_records = not query.count_only or has_filter(query)
    if not open_records:
        scan_skip_values(scan)
    for _looked_at in range(pairs_max):
        if out.size - before >= bytes_max:
            return SCAN_PAUSED
        code = found = 0 if scan.pending else next_record(scan)
        scan.pending = False
        if found == MDB_NOTFOUND:
            return SCAN_END
        if found == 0 or found == KEY_ABSENT or found == PAST_WALKING:
            code = work_count_pair(scan.work, plain_size(&scan.value) if open_records else 0)
        if code != 0:
            scan.error = code
            return SCAN_DAMAGED if code == UNDO_DAMAGED else SCAN_FAILED
        if found == PAST_WALKING:
            continue
        if scan.visits_left == 0:
            scan.pending = found == 0
            return SCAN_PAGE
        scan.visits_left -= 1
        if found == KEY_ABSENT:
            continue
        if open_records:
            if record_verify(key, &scan.value, &record) < 0:
                return SCAN_DAMAGED
            if not passes(query, &record):
                continue
        if query.limit > 0 and scan.taken == query.limit:
            scan.more = True
            return SCAN_END
        if not query.count_only:
            pair_size = key.mv_size - TABLE_ID_SIZE + (0 if query.keys_only else record.value.size)
            if scan.count > 0 and scan.page_size + pair_size >= page_bytes_max:
                scan.pending = True
                return SCAN_PAGE
            pair_size = out.size
            if record.frame.data != NULL and not query.keys_only:
                code = record_restore(cursor_txn(scan.cursor), key, &record, FIRST_VALUE)
            if code != 0 or write_pair(out, number, key, &record, query.keys_only) < 0:
                scan.error = code or ENOMEM
                return SCAN_DAMAGED if code == RECORD_DAMAGED else SCAN_FAILED
            scan.page_size += out.size - pair_size
        scan.taken += 1
        scan.count += 1
    return SCAN_PAUSED
