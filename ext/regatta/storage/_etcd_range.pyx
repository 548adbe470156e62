from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t

from regatta.base.wire._buffer cimport buffer_reserve
from regatta.base.wire._sized cimport (
    bytes_size, bytes_write, head_write, message_field_size, number_size, number_write,
)
from regatta.base.wire._writer cimport write_varint
from regatta.storage._env cimport cursor_txn
from regatta.storage._lmdb_h cimport MDB_NOTFOUND
from regatta.storage._record cimport plain_size, record_verify, version_of
from regatta.storage._scan cimport KEY_ABSENT, Query, passes, scan_begin, scan_next, scan_skip_values, work_count_pair
from regatta.storage._undo cimport PAST_WALKING, UNDO_DAMAGED, user_key
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, record_restore


cdef void etcd_range_begin(Scan *scan, const EtcdOperation *request, uint64_t table,
                           MDB_cursor *cursor) noexcept nogil:
    cdef Query query = Query(request.key, request.range_end, request.limit, request.keys_only, request.count_only,
                             request.bounds[0], request.bounds[1], request.bounds[2], request.bounds[3], False)
    scan_begin(scan, &query, table, cursor)


cdef int etcd_range_step(Scan *scan, Buffer *out, uint32_t number, bint counts_all, size_t steps,
                         size_t size_max) noexcept nogil:
    cdef const Query *query = &scan.query
    cdef bint is_wanted
    cdef Record record
    cdef int found, code
    for _ in range(steps):
        if query.count_only or scan.more:
            scan_skip_values(scan)
        found = scan_next(scan)
        if found != 0 and found != KEY_ABSENT and found != PAST_WALKING:
            return 0 if found == MDB_NOTFOUND else RECORD_DAMAGED if found == UNDO_DAMAGED else found
        is_wanted = found == 0 and not (query.count_only or scan.more)
        code = work_count_pair(scan.work, plain_size(&scan.value) if is_wanted else 0)
        if code != 0:
            return code
        scan.count += found == 0
        if not is_wanted:
            continue
        if record_verify(&scan.key, &scan.value, &record) < 0:
            return RECORD_DAMAGED
        if not passes(query, &record):
            continue
        if 0 < query.limit == scan.taken:
            scan.more = True
            if not counts_all:
                return 0
            continue
        scan.taken += 1
        if record.frame.data != NULL and not query.keys_only:
            code = record_restore(cursor_txn(scan.cursor), &scan.key, &record, FIRST_VALUE)
            if code != 0:
                return code
        if etcd_pair_write(out, number, user_key(&scan.key), &record, query.keys_only) < 0:
            return ENOMEM
        if out.size >= size_max:
            break
    return RANGE_PAUSED


cdef int etcd_pair_write(Buffer *out, uint32_t number, Slice key, const Record *record,
                         bint keys_only) noexcept nogil:
    cdef size_t value_size = 0 if keys_only else record.value.size
    cdef uint64_t lease = 0 if keys_only else record.lease, version = version_of(record)
    cdef size_t size = (bytes_size(key.size) + number_size(record.create_revision) + number_size(record.mod_revision)
                        + number_size(version) + bytes_size(value_size) + number_size(lease))
    cdef uint8_t *at
    if buffer_reserve(out, message_field_size(size)) < 0:
        return -1
    at = bytes_write(head_write(out.data + out.size, number, size), 1, key.data, key.size)
    at = number_write(number_write(at, 2, record.create_revision), 3, record.mod_revision)
    at = bytes_write(number_write(at, 4, version), 5, record.value.data, value_size)
    out.size = number_write(at, 6, lease) - out.data
    return 0


cdef int etcd_range_end(const Scan *scan, Buffer *out) noexcept nogil:
    return write_varint(out, ETCD_MORE_FIELD, scan.more) or write_varint(out, ETCD_COUNT_FIELD, <uint64_t>scan.count)
