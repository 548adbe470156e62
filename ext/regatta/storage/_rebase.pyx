from libc.errno cimport ENOMEM
from libc.stdint cimport uint8_t
from libc.string cimport memcpy, memset

from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._command cimport plain_pair
from regatta.storage._dictionaries cimport DICTIONARY_DAMAGED
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, cursor_put
from regatta.storage._lmdb_h cimport (
    MDB_APPEND, MDB_KEYEXIST, MDB_NEXT, MDB_NOOVERWRITE, MDB_NOTFOUND, MDB_RESERVE, MDB_SET_KEY, MDB_SET_RANGE, MDB_val,
)
from regatta.storage._pairs cimport pair_index, pairs_delete, step_weight
from regatta.storage._record cimport (
    STORED_KEY_MAX, new_record, plain_size, record_parse, record_size, record_verify, record_write, stored_key,
    version_of,
)
from regatta.storage._scan cimport Query, compare_bytes, key_in_range, pass_leases
from regatta.storage._table_sizes cimport count_record
from regatta.storage._undo cimport user_key
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, record_compress, record_decompress

cdef enum:
    NEIGHBOURS_MAX = 6          # about as many comparisons as a search within a page


cdef int rebase_open(Rebase *rebase, MDB_txn *txn, MDB_dbi data, const Group *group, Table *staged,
                     uint64_t revision) noexcept nogil:
    rebase[0] = Rebase(txn, data, group, staged, revision, False, NULL, False, NULL, False, False)
    return cursor_open(txn, data, &rebase.source) or cursor_open(txn, data, &rebase.target)


cdef void rebase_close(Rebase *rebase) noexcept nogil:
    if rebase.source != NULL:
        cursor_close(rebase.source)
    if rebase.target != NULL:
        cursor_close(rebase.target)


cdef int rebase_put(Rebase *rebase, const Pair *pair) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef Record old, record = new_record(rebase.revision, rebase.revision, pair.value)
    cdef bint has_versions = rebase.group.meta.key_space.changed != 0
    cdef MDB_val key, value
    cdef bint is_same
    cdef int code = MDB_NOTFOUND
    record.deadline_ms, record.lease, record.version = pair.deadline_ms, pair.lease, has_versions
    if rebase.group.table.key_count:
        stored_key(scratch, rebase.group.table.id, pair.key, &key)
        code = _find_old(rebase, &key, &value)
    if code != 0 and code != MDB_NOTFOUND:
        return code
    if code == 0 and record_parse(&value, &old) == 0 and pair.create_revision in (0, old.create_revision):
        record.create_revision = old.create_revision
        is_same = old.deadline_ms == pair.deadline_ms and old.lease == pair.lease and old.value.size == pair.value.size
        code = _decompress(rebase, rebase.group.table.id, &old) if is_same else 0
        if code != 0 and code != MDB_NOTFOUND:
            return code
        if is_same and code == 0 and compare_bytes(old.value.data, old.value.size, pair.value.data, pair.value.size) == 0:
            record.mod_revision, record.version = old.mod_revision, old.version
        elif has_versions:
            record.version = version_of(&old) + 1
    return _store(rebase, pair.key, &record)


cdef inline int _decompress(Rebase *rebase, uint64_t table, Record *record) noexcept nogil:
    """Decompress a record if necessary. Returns MDB_NOTFOUND if it is damaged."""
    cdef int code = 0 if record.frame.data == NULL else record_decompress(rebase.txn, table, record, FIRST_VALUE)
    return MDB_NOTFOUND if code in (RECORD_DAMAGED, DICTIONARY_DAMAGED) else code


cdef inline int _find_old(Rebase *rebase, MDB_val *key, MDB_val *value) noexcept nogil:
    """Find a record of the table. Keys usually arrive in order, so try the next ones first."""
    cdef int code, order, left = NEIGHBOURS_MAX if rebase.is_at_key else 0
    cdef MDB_val found
    while left and cursor_get(rebase.source, &found, value, MDB_NEXT) == 0:
        order = compare_bytes(<uint8_t *>found.mv_data, found.mv_size, <uint8_t *>key.mv_data, key.mv_size)
        if order == 0:
            return 0
        left = left - 1 if order < 0 else 0
    code = cursor_get(rebase.source, key, value, MDB_SET_KEY)
    rebase.is_at_key = code == 0
    return code


cdef int rebase_load(Rebase *rebase, const Pair *pair) noexcept nogil:
    cdef Record record = new_record(min(pair.create_revision, rebase.revision),
                                    min(pair.mod_revision, rebase.revision), pair.value)
    record.deadline_ms, record.lease, record.version = pair.deadline_ms, pair.lease, max(pair.version, 0)
    return _store(rebase, pair.key, &record)


cdef int _store(Rebase *rebase, Slice key, Record *record) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] key_bytes
    cdef int code = record_compress(rebase.txn, rebase.staged, record)
    if code != 0:
        return code
    cdef size_t size = record_size(record)
    cdef MDB_val stored, slot = MDB_val(size, NULL)
    stored_key(key_bytes, rebase.staged.id, key, &stored)
    # An append needs no search, and does not copy a full page to split it.
    code = (cursor_put(rebase.target, &stored, &slot, MDB_APPEND | MDB_RESERVE)
            if rebase.appends else MDB_KEYEXIST)
    if code == MDB_KEYEXIST:
        rebase.appends = False
        code = cursor_put(rebase.target, &stored, &slot, MDB_NOOVERWRITE | MDB_RESERVE)
    if code == MDB_KEYEXIST:
        slot = MDB_val(size, NULL)
        code = rebase_delete(rebase, key) or cursor_put(rebase.target, &stored, &slot, MDB_RESERVE)
    if code != 0:
        return code
    record_write(&stored, &slot, record)
    count_record(rebase.staged, &stored, &slot, record)
    if not rebase.has_stored:
        code = cursor_get(rebase.target, &stored, &slot, MDB_NEXT)
        rebase.has_stored, rebase.appends = True, code == MDB_NOTFOUND
    return (0 if rebase.appends else code) or pair_index(rebase.target, rebase.staged.id, key, record)


cdef int rebase_delete(Rebase *rebase, Slice key) noexcept nogil:
    cdef uint64_t deleted
    cdef Query query
    memset(&query, 0, sizeof(query))
    query.key = key
    return pairs_delete(rebase.txn, rebase.data, rebase.staged, NULL, &query, NULL, 0, NULL, NULL, &deleted)


cdef int rebase_find(Rebase *rebase, Slice key, Record *record) noexcept nogil:
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    stored_key(scratch, rebase.staged.id, key, &stored)
    cdef int code = cursor_get(rebase.target, &stored, &value, MDB_SET_KEY)
    return MDB_NOTFOUND if code == 0 and record_verify(&stored, &value, record) < 0 else code


cdef int rebase_range(Rebase *rebase, Slice key, Slice range_end, Step *step) noexcept nogil:
    cdef MDB_cursor *cursor = rebase.target
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef Query query
    step.rest_size = 0
    if range_end.size == 0:
        return _restage(rebase, key)
    memset(&query, 0, sizeof(query))
    query.key, query.range_end = key, range_end
    stored_key(scratch, rebase.staged.id, key, &stored)
    cdef int code = pass_leases(cursor, &query, cursor_get(cursor, &stored, &value, MDB_SET_RANGE), &stored, &value)
    while code == 0 and stored.mv_size <= STORED_KEY_MAX and key_in_range(&stored, rebase.staged.id, &query):
        stored.mv_data = memcpy(scratch, stored.mv_data, stored.mv_size)
        key = user_key(&stored)
        if step.left == 0:
            step.rest_size = key.size
            memcpy(step.rest, key.data, key.size)
            return 0
        step.left -= min(step.left, step_weight(stored.mv_size + plain_size(&value)))
        # The cursor may move to an index.
        code = (_restage(rebase, key) or cursor_get(cursor, &stored, &value, MDB_SET_KEY)
                or pass_leases(cursor, &query, cursor_get(cursor, &stored, &value, MDB_NEXT), &stored, &value))
    return 0 if code == MDB_NOTFOUND else code


cdef int _restage(Rebase *rebase, Slice key) noexcept nogil:
    cdef Buffer value = [NULL, 0, 0]
    cdef Record record
    cdef int code = rebase_find(rebase, key, &record) or _decompress(rebase, rebase.staged.id, &record)
    if code != 0:
        return 0 if code == MDB_NOTFOUND else code
    # Copy the value, since it lies on the page that is about to be written.
    if record.value.size:
        if buffer_append(&value, record.value.data, record.value.size) < 0:
            return ENOMEM
        record.value.data = value.data
    cdef Pair pair = plain_pair(key, record.value)
    pair.deadline_ms, pair.lease = record.deadline_ms, record.lease
    if rebase.keeps_new_keys and (record.deadline_ms or record.lease):
        pair.create_revision = record.create_revision
    code = rebase_put(rebase, &pair)
    buffer_free(&value)
    return code
