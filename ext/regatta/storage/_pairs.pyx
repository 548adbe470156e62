from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t
from libc.string cimport memcpy, memset

from regatta.base._scheduling cimport share_processor
from regatta.base.wire._buffer cimport buffer_append, buffer_free
from regatta.base.wire._command cimport COMMAND_BATCH_FIELD, NEXT_VERSION, next_message, pair_decode, plain_pair
from regatta.storage._dictionaries cimport DICTIONARY_DAMAGED
from regatta.storage._env cimport (
    cursor_close, cursor_delete, cursor_get, cursor_open, cursor_put, cursor_txn, leaves_drop,
)
from regatta.storage._expiry_index cimport expiry_add, expiry_first, expiry_remove
from regatta.storage._lease_index cimport attached_add, attached_any, attached_remove
from regatta.storage._lmdb_h cimport (
    MDB_CURRENT, MDB_KEYEXIST, MDB_NEXT, MDB_NOOVERWRITE, MDB_NOTFOUND, MDB_RESERVE, MDB_SET_KEY,
    MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._put_notes cimport PutNote, put_notes_add
from regatta.storage._read_ahead cimport read_heads_only
from regatta.storage._record cimport (
    STORED_KEY_MAX, TABLE_ID_SIZE, new_record, number_read, number_write, plain_size, record_parse, record_size,
    record_verify, record_write, stored_key, version_of,
)
from regatta.storage._recorder cimport is_recording, key_space_change, record_change, record_loss
from regatta.storage._scan cimport (
    SCAN_DAMAGED, SCAN_END, SCAN_PAGE, SCAN_PAUSED, WORK_CANCELLED, WORK_EXHAUSTED, Scan,
    key_in_range, pass_leases, scan_begin, scan_step, work_count_freed, work_count_pairs,
    work_count_pair, write_pair,
)
from regatta.storage._scouting cimport scout_deletes
from regatta.storage._table_sizes cimport (
    COMPRESSION_NONE, count_added, count_record, count_removed, empty_table, logical_size,
)
from regatta.storage._undo cimport UNDO_DELETED, UNDO_TTL_ADDED
from regatta.storage._values cimport COMPRESSION_EFFORT, RECORD_DAMAGED, record_compress, record_open

from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef int CANCELLED = Code.CANCELLED
cdef int DATA_LOSS = Code.DATA_LOSS
cdef int RESPONSE_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.RESPONSE_TOO_LARGE)
cdef int TXN_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.TXN_TOO_LARGE)


cdef int pair_put(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Pair *pair,
                  uint64_t revision, Buffer *previous, uint32_t number, Work *work) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef int code = cursor_open(txn, dbi, &cursor)
    if code != 0:
        return code
    code = pair_put_at(cursor, table, recorder, pair, revision, previous, number, work)
    cursor_close(cursor)
    return code


cdef int pair_put_at(MDB_cursor *cursor, Table *table, Recorder *recorder, const Pair *pair,
                     uint64_t revision, Buffer *previous, uint32_t number, Work *work) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef MDB_val stored, slot
    cdef Record record = _record_of(pair, revision, NULL)
    cdef int code = record_compress(cursor_txn(cursor), table, &record)
    if code != 0:
        return code
    stored_key(key_bytes, table.id, pair.key, &stored)
    share_processor(pair.value.size if record.frame.data == NULL else COMPRESSION_EFFORT * pair.value.size)
    # Try an insert first, so that a new key takes only one search.
    slot.mv_data = NULL
    slot.mv_size = record_size(&record)
    code = cursor_put(cursor, &stored, &slot, MDB_NOOVERWRITE | MDB_RESERVE)
    if code == MDB_KEYEXIST:
        code = work_count_freed(work, plain_size(&slot))
        if code != 0:
            return code
        return _replace(cursor, table, recorder, &stored, &slot, pair, record.frame, revision,
                        previous, number)
    if code != 0:
        return code
    record_write(&stored, &slot, &record)
    count_record(table, &stored, &slot, &record)
    return _record_put(recorder, &stored, NULL, &record, False) or pair_index(cursor, table.id, pair.key, &record)


cdef inline Record _record_of(const Pair *pair, uint64_t revision, const Record *old) noexcept nogil:
    """Return the record that a put stores. *old* is the one that it replaces, or NULL."""
    cdef Record record = new_record(revision if old == NULL else old.create_revision, revision, pair.value)
    record.deadline_ms, record.lease = pair.deadline_ms, pair.lease
    if pair.keeps_expiry and old != NULL:
        record.deadline_ms, record.lease = old.deadline_ms, old.lease
    if pair.version == NEXT_VERSION:
        record.version = 1 if old == NULL else version_of(old) + 1
        if 0 < pair.create_revision == pair.mod_revision <= revision:   # a change in a backup
            record.mod_revision = max(pair.mod_revision, 0 if old == NULL else old.mod_revision)
            record.create_revision = pair.mod_revision if old == NULL else old.create_revision
    elif pair.version > 0:
        record.version = pair.version
        if 0 < pair.create_revision <= pair.mod_revision <= revision:
            record.create_revision, record.mod_revision = pair.create_revision, pair.mod_revision
    return record


cdef inline int _record_put(Recorder *recorder, const MDB_val *key, const MDB_val *old, const Record *record,
                            bint keeps_expiry) noexcept nogil:
    if recorder == NULL:
        return 0
    if put_notes_add(&recorder.notes, PutNote(record.mod_revision, record.create_revision,
                                              record.deadline_ms if keeps_expiry else 0,
                                              record.version, record.lease)) < 0:
        return ENOMEM
    return record_change(recorder, key, old, 0)


cdef int _replace(MDB_cursor *cursor, Table *table, Recorder *recorder, MDB_val *stored,
                  const MDB_val *old, const Pair *pair, Slice frame, uint64_t revision, Buffer *previous,
                  uint32_t number) noexcept nogil:
    """Replace the record *old*, which is at the cursor. *frame* is that of the new value."""
    cdef MDB_val slot
    cdef Record before, record
    cdef size_t old_size = old.mv_size, old_plain_size = plain_size(old)
    cdef int code
    if previous != NULL:
        code = record_open(cursor_txn(cursor), stored, old, &before)
        if code != 0:
            return code
        if write_pair(previous, number, stored, &before, False) < 0:
            return ENOMEM
    # A damaged record may be overwritten, which repairs it.
    if record_parse(old, &before) < 0:
        before = new_record(revision, revision, Slice(NULL, old_size))
        table.is_estimate = True
    record = _record_of(pair, revision, &before)
    record.frame = frame
    code = _record_put(recorder, stored, old, &record, pair.keeps_expiry)
    if code != 0:
        return code
    slot.mv_data = NULL
    slot.mv_size = record_size(&record)
    code = cursor_put(cursor, stored, &slot, MDB_CURRENT | MDB_RESERVE)
    if code != 0:
        return code
    record_write(stored, &slot, &record)
    table.byte_count += plain_size(&slot) - old_plain_size
    table.stored_bytes += slot.mv_size - old_size
    table.logical_bytes += logical_size(pair.key.size, record.value.size)
    table.logical_bytes -= min(table.logical_bytes, logical_size(pair.key.size, before.value.size))
    return (_move_expiry(cursor, table, pair.key, before.deadline_ms, record.deadline_ms)
            or _move_lease(cursor, table, pair.key, before.lease, record.lease))


cdef int pair_index(MDB_cursor *cursor, uint64_t table, Slice key, const Record *record) noexcept nogil:
    return ((expiry_add(cursor, table, record.deadline_ms, key) if record.deadline_ms else 0)
            or (attached_add(cursor, table, record.lease, key) if record.lease else 0))


cdef inline int _unindex(MDB_cursor *cursor, const Table *table, Slice key, const Record *record) noexcept nogil:
    return (_move_expiry(cursor, table, key, record.deadline_ms, 0)
            or _move_lease(cursor, table, key, record.lease, 0))


cdef inline int _move_lease(MDB_cursor *cursor, const Table *table, Slice key, uint64_t before,
                            uint64_t after) noexcept nogil:
    if before == after:
        return 0
    return ((attached_remove(cursor, table.id, before, key) if before else 0)
            or (attached_add(cursor, table.id, after, key) if after else 0))


cdef int _move_expiry(MDB_cursor *cursor, const Table *table, Slice key, uint64_t before_ms,
                      uint64_t after_ms) noexcept nogil:
    cdef int code = 0
    if before_ms == after_ms:
        return 0
    if before_ms:
        code = expiry_remove(cursor, table.id, before_ms, key)
    if code == 0 and after_ms:
        code = expiry_add(cursor, table.id, after_ms, key)
    return code


cdef int _touch(MDB_cursor *cursor, Table *table, Recorder *recorder, const Pair *renewal, bint adds_ttl,
                Buffer *scratch, Touched *touched) noexcept nogil:
    """Extend the expiry time of one key, and count it in *touched*. *scratch* is scratch space."""
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef MDB_val stored, value
    cdef Record record
    cdef uint64_t before_ms, deadline_ms = renewal.deadline_ms
    cdef int code
    stored_key(key_bytes, table.id, renewal.key, &stored)
    code = cursor_get(cursor, &stored, &value, MDB_SET_KEY)
    # A damaged record is left alone: rewriting it would give it a valid checksum.
    if not (code == 0 and record_verify(&stored, &value, &record) == 0 and (adds_ttl or record.deadline_ms)
            and renewal.create_revision in (0, record.create_revision)):
        return 0 if code == MDB_NOTFOUND else code
    before_ms = record.deadline_ms
    touched.count += 1
    if before_ms >= deadline_ms:
        return 0
    touched.added += before_ms == 0
    # Copy the value, since it lies on the page that is about to be written.
    cdef Slice *content = &record.value if record.frame.data == NULL else &record.frame
    scratch.size = 0
    if buffer_append(scratch, content.data, content.size) < 0:
        return ENOMEM
    content.data = scratch.data
    stored_key(key_bytes, table.id, renewal.key, &stored)
    if before_ms == 0 and recorder != NULL:
        code = record_change(recorder, &stored, &value, UNDO_TTL_ADDED)
        if code != 0:
            return code
    table.byte_count -= plain_size(&value)
    table.stored_bytes -= value.mv_size
    record.deadline_ms = deadline_ms
    value = MDB_val(record_size(&record), NULL)
    code = cursor_put(cursor, &stored, &value, MDB_CURRENT | MDB_RESERVE)
    if code != 0:
        return code
    record_write(&stored, &value, &record)
    table.byte_count += plain_size(&value)
    table.stored_bytes += value.mv_size
    return _move_expiry(cursor, table, renewal.key, before_ms, deadline_ms)


cdef int pairs_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Query *query,
                     const Pair *renewal, bint adds_ttl, Step *step, Touched *touched) noexcept nogil:
    cdef Buffer scratch = [NULL, 0, 0]
    cdef MDB_cursor *cursor = NULL
    cdef int code = cursor_open(txn, dbi, &cursor)
    touched[0] = Touched(0, 0)
    if code != 0:
        return code
    if query.range_end.size:
        code = _touch_range(cursor, table, recorder, query, renewal.deadline_ms, adds_ttl, step,
                            &scratch, touched)
    else:
        code = _touch(cursor, table, recorder, renewal, adds_ttl, &scratch, touched)
    buffer_free(&scratch)
    cursor_close(cursor)
    return code


cdef int _touch_range(MDB_cursor *cursor, Table *table, Recorder *recorder, const Query *query,
                      uint64_t deadline_ms, bint adds_ttl, Step *step, Buffer *scratch,
                      Touched *touched) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef MDB_val key, value
    cdef Record record
    cdef Pair renewal = plain_pair(query.key, Slice(NULL, 0))
    cdef int code
    renewal.deadline_ms = deadline_ms
    stored_key(key_bytes, table.id, query.key, &key)
    code = pass_leases(cursor, query, cursor_get(cursor, &key, &value, MDB_SET_RANGE), &key, &value)
    while code == 0 and key_in_range(&key, table.id, query):
        if step != NULL:
            if step.left == 0:
                step.rest_size = key.mv_size - TABLE_ID_SIZE
                memcpy(step.rest, <uint8_t *>key.mv_data + TABLE_ID_SIZE, step.rest_size)
                return 0
            step.left -= 1
        if record_parse(&value, &record) == 0 and (adds_ttl or record.deadline_ms):
            memcpy(key_bytes, key.mv_data, key.mv_size)
            renewal.key.data = key_bytes + TABLE_ID_SIZE
            renewal.key.size = key.mv_size - TABLE_ID_SIZE
            code = _touch(cursor, table, recorder, &renewal, adds_ttl, scratch, touched)
            if code != 0:
                return code
            # The cursor may have moved to the expiry index.
            key.mv_data, key.mv_size = key_bytes, TABLE_ID_SIZE + renewal.key.size
            code = cursor_get(cursor, &key, &value, MDB_SET_KEY)
        if code == 0:
            code = pass_leases(cursor, query, cursor_get(cursor, &key, &value, MDB_NEXT), &key, &value)
    return 0 if code == MDB_NOTFOUND else code


cdef int batch_touch(MDB_txn *txn, MDB_dbi dbi, Table *table, Slice command, Touched *touched) noexcept nogil:
    cdef Buffer scratch = [NULL, 0, 0]
    cdef MDB_cursor *cursor = NULL
    cdef Slice message
    cdef Pair pair
    cdef int code = cursor_open(txn, dbi, &cursor)
    touched[0] = Touched(0, 0)
    if code != 0:
        return code
    while code == 0 and next_message(&command, COMMAND_BATCH_FIELD, &message) > 0:
        if pair_decode(message, &pair) == 0 and 1 <= pair.key.size <= USER_KEY_MAX:
            code = _touch(cursor, table, NULL, &pair, False, &scratch, touched)
    buffer_free(&scratch)
    cursor_close(cursor)
    return code


cdef int pair_expire(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t deadline_ms,
                     Slice key, bint *expired) noexcept nogil:
    return _delete_indexed(cursor, table, recorder, key, deadline_ms, 0, expired)


cdef int pair_release(MDB_cursor *cursor, Table *table, Recorder *recorder, uint64_t lease, Slice key,
                      bint *released) noexcept nogil:
    return _delete_indexed(cursor, table, recorder, key, 0, lease, released)


cdef int _delete_indexed(MDB_cursor *cursor, Table *table, Recorder *recorder, Slice key, uint64_t deadline_ms,
                         uint64_t lease, bint *is_deleted) noexcept nogil:
    """Remove a key's record from one of the indexes, and delete the key if it belongs to that record."""
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef MDB_val stored, value
    cdef Record record
    cdef Table removed = empty_table(table.id)
    stored_key(key_bytes, table.id, key, &stored)
    key.data = key_bytes + TABLE_ID_SIZE
    is_deleted[0] = False
    cdef int code = (attached_remove(cursor, table.id, lease, key) if lease
                     else expiry_remove(cursor, table.id, deadline_ms, key))
    if code == 0:
        code = cursor_get(cursor, &stored, &value, MDB_SET_KEY)
    if code != 0 or record_parse(&value, &record) < 0 or (
            record.lease != lease if lease else record.deadline_ms != deadline_ms):
        return 0 if code == MDB_NOTFOUND else code
    count_record(&removed, &stored, &value, &record)
    code = _delete_record(cursor, recorder, &stored, &value)
    if code != 0:
        return code
    is_deleted[0] = True
    count_removed(table, &removed)
    if lease:
        return _move_expiry(cursor, table, key, record.deadline_ms, 0)
    return _move_lease(cursor, table, key, record.lease, 0)


cdef void _count_dropped(void *removed, const MDB_val *key, const MDB_val *value) noexcept nogil:
    count_added(<Table *>removed, key, value)


cdef inline int _delete_record(MDB_cursor *cursor, Recorder *recorder, const MDB_val *key,
                               const MDB_val *value) noexcept nogil:
    """Delete the record at the cursor."""
    cdef int code = 0 if recorder == NULL else record_change(recorder, key, value, UNDO_DELETED)
    return code or cursor_delete(cursor)


cdef int pairs_delete(MDB_txn *txn, MDB_dbi dbi, Table *table, Recorder *recorder, const Query *query,
                      Buffer *previous, uint32_t number, Work *work, Step *step,
                      uint64_t *deleted) noexcept nogil:
    cdef Step everything
    cdef Work reading
    cdef uint64_t count
    cdef bint more
    cdef int code
    deleted[0] = 0
    if previous != NULL and step != NULL:
        memset(&reading, 0xFF, sizeof(reading))
        reading.pairs_left, reading.cancelled = step.left, NULL
        code = pairs_read(txn, dbi, table, query, previous, number, &reading, &count, &more)
        if code == WORK_EXHAUSTED:
            return PAIRS_TOO_MANY
        step = NULL
    elif previous != NULL:
        code = pairs_read(txn, dbi, table, query, previous, number, work, &count, &more)
    if previous != NULL:
        if code != 0:
            return code
        if more:
            return PAIRS_TOO_LARGE
    cdef MDB_cursor *cursor = NULL
    code = cursor_open(txn, dbi, &cursor)
    if code != 0:
        return code
    if step == NULL:
        everything.left, step = <size_t>-1, &everything
    step.rest_size = 0
    read_heads_only(not is_recording(recorder))
    code = _delete_with(cursor, table, recorder, query, work, step, deleted)
    read_heads_only(False)
    cursor_close(cursor)
    return code


cdef int _delete_with(MDB_cursor *cursor, Table *table, Recorder *recorder, const Query *query,
                      Work *work, Step *step, uint64_t *deleted) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef uint8_t[STORED_KEY_MAX] end_bytes
    cdef MDB_val key, value, end
    cdef Record record
    cdef Slice first
    cdef uint64_t deadline_ms
    cdef bint ranged = query.range_end.size > 0
    cdef bint is_parsed, is_indexed
    cdef bint has_indexes = False       # if so, each key must be visited: no leaves are dropped
    cdef Table removed
    cdef size_t dropped
    cdef Py_ssize_t scouted = 0
    cdef int code
    if ranged:
        _stored_end(end_bytes, table.id, query.range_end, &end)
        code = expiry_first(cursor, table.id, &deadline_ms, &first)
        if code == MDB_NOTFOUND:
            code = attached_any(cursor, table.id)
        if code != 0 and code != MDB_NOTFOUND:
            return code
        has_indexes = code == 0
    stored_key(key_bytes, table.id, query.key, &key)
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE if ranged else MDB_SET_KEY)
    if ranged:
        code = pass_leases(cursor, query, code, &key, &value)
    while code == 0 and (not ranged or key_in_range(&key, table.id, query)):
        removed = empty_table(table.id)
        if ranged:
            # A step must end at the same key on all nodes, although their pages differ.
            if step.left == 0:
                step.rest_size = key.mv_size - TABLE_ID_SIZE
                memcpy(step.rest, <uint8_t *>key.mv_data + TABLE_ID_SIZE, step.rest_size)
                return 0
            dropped, code = 0, scout_deletes(cursor, &key, &end, step.left, &scouted)
            # LMDB would weigh compressed records by their stored size.
            if code == 0 and not (has_indexes or is_recording(recorder)) and table.compression == COMPRESSION_NONE:
                code = leaves_drop(cursor, &end, &dropped, &step.left, _count_dropped, &removed)
            if code != 0:
                return code
            if dropped:
                if recorder != NULL:
                    record_loss(recorder)
                    key_space_change(recorder)
                deleted[0] += dropped
                scouted -= dropped
                count_removed(table, &removed)
                code = _account(work, dropped, removed.byte_count)
                if code == 0:
                    stored_key(key_bytes, table.id, query.key, &key)
                    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
                continue
        is_parsed = record_parse(&value, &record) == 0
        count_record(&removed, &key, &value, &record if is_parsed else NULL)
        is_indexed = is_parsed and (record.deadline_ms or record.lease)
        if is_indexed:
            memcpy(key_bytes, key.mv_data, key.mv_size)
            key.mv_data = key_bytes
        # A single key is not counted: the number of operations is limited.
        code = work_count_pair(work, 0) if ranged else 0
        if code == 0:
            code = work_count_freed(work, removed.byte_count)
        if code == 0:
            code = _delete_record(cursor, recorder, &key, &value)
        if code == 0 and is_indexed:
            first.data, first.size = key_bytes + TABLE_ID_SIZE, key.mv_size - TABLE_ID_SIZE
            code = _unindex(cursor, table, first, &record)
        if code != 0:
            return code
        deleted[0] += 1
        scouted -= 1
        count_removed(table, &removed)
        if not ranged:
            return 0
        step.left -= min(step.left, step_weight(removed.byte_count))
        # If the key was in an index, the cursor has moved there.
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE if is_indexed else MDB_NEXT)
        code = pass_leases(cursor, query, code, &key, &value)
    return 0 if code == MDB_NOTFOUND else code


cdef void _stored_end(uint8_t *end_bytes, uint64_t table, Slice range_end,
                      MDB_val *end) noexcept nogil:
    """Write the stored key at which a range ends. An overlong *range_end* is truncated."""
    cdef Slice shortened = range_end
    if range_end.size == 1 and range_end.data[0] == 0:
        number_write(end_bytes, table + 1)
        end.mv_data, end.mv_size = end_bytes, TABLE_ID_SIZE
        return
    shortened.size = min(range_end.size, <size_t>USER_KEY_MAX)
    stored_key(end_bytes, table, shortened, end)


cdef int _account(Work *work, size_t pairs, size_t freed_bytes) noexcept nogil:
    cdef int code = 0
    if work != NULL:
        code = work_count_pairs(work, pairs)
        if code == 0:
            code = work_count_freed(work, freed_bytes)
    return code


cdef int pairs_read(MDB_txn *txn, MDB_dbi dbi, const Table *table, const Query *query,
                    Buffer *out, uint32_t number, Work *work, uint64_t *count,
                    bint *more) noexcept nogil:
    cdef MDB_cursor *cursor = NULL
    cdef Scan scan
    cdef int state = SCAN_PAUSED
    cdef int code = cursor_open(txn, dbi, &cursor)
    if code != 0:
        return code
    scan_begin(&scan, query, table.id, cursor)
    scan.work = work
    while state == SCAN_PAUSED:
        state = scan_step(&scan, out, number, <size_t>-1, <size_t>-1)
    cursor_close(cursor)
    count[0] = <uint64_t>scan.count
    more[0] = scan.more or state == SCAN_PAGE
    if state == SCAN_PAGE or state == SCAN_END:
        return 0
    return RECORD_DAMAGED if state == SCAN_DAMAGED else scan.error


cdef int pairs_discard(MDB_txn *txn, MDB_dbi dbi, uint64_t table, size_t *pairs_left,
                       size_t *bytes_left) noexcept nogil:
    cdef uint8_t[TABLE_ID_SIZE] key_bytes
    cdef uint8_t[TABLE_ID_SIZE] end_bytes
    cdef MDB_cursor *cursor = NULL
    cdef MDB_val key, value, end = MDB_val(TABLE_ID_SIZE, &end_bytes[0])
    cdef Py_ssize_t scouted = 0
    cdef int code = cursor_open(txn, dbi, &cursor)
    if code != 0:
        return code
    number_write(key_bytes, table)
    number_write(end_bytes, table + 1)
    key.mv_data, key.mv_size = key_bytes, TABLE_ID_SIZE
    read_heads_only(True)
    code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
    while (code == 0 and pairs_left[0] > 0 and bytes_left[0] > 0
           and number_read(<const uint8_t *>key.mv_data) == table):
        code = scout_deletes(cursor, &key, &end, pairs_left[0], &scouted)
        pairs_left[0], scouted = pairs_left[0] - 1, scouted - 1
        bytes_left[0] -= min(bytes_left[0], key.mv_size + value.mv_size)
        code = code or cursor_delete(cursor) or cursor_get(cursor, &key, &value, MDB_NEXT)
    read_heads_only(False)
    cursor_close(cursor)
    return 0 if code == MDB_NOTFOUND else code


cdef int status_from_code(int code, const Work *work, CommandStatus *status) noexcept nogil:
    if code == PAIRS_TOO_LARGE:
        status.code = RESPONSE_TOO_LARGE
        status.text = b"the previous values exceed 4 MiB; nothing was changed"
        return 0
    if code == PAIRS_TOO_MANY:
        status.code = RESPONSE_TOO_LARGE
        status.text = b"there are more than 150,000 previous values; nothing was changed"
        return 0
    if code == RECORD_DAMAGED:
        status.code = DATA_LOSS
        status.text = b"a stored record is damaged; nothing was changed"
        return 0
    if code == DICTIONARY_DAMAGED:
        status.code = DATA_LOSS
        status.text = b"the table's compression dictionary is damaged; nothing was changed"
        return 0
    if code == WORK_EXHAUSTED:
        status.code, status.text = TXN_TOO_LARGE, work.text
        return 0
    if code == WORK_CANCELLED:
        status.code, status.text = CANCELLED, b"the transaction was cancelled"
        return 0
    return code
