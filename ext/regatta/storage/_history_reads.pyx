"""Reads eras and undo records from a read snapshot. See the .pyi stub for documentation."""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._buffer cimport Buffer, buffer_free
from regatta.base.wire._reader cimport Field, Slice, field_next
from regatta.storage._catalogue cimport NAME_SIZE_MAX, Group, table_load
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._eras cimport (
    EndedEra, ended_cost, ended_next_name, ended_seek, ended_seek_before, ended_step,
)
from regatta.storage._lmdb_h cimport (
    MDB_LAST, MDB_NEXT, MDB_NOTFOUND, MDB_PREV, MDB_SET_RANGE, MDB_cursor, MDB_dbi, MDB_txn, MDB_val,
)
from regatta.storage._read_snapshot cimport ReadSnapshot, check, era_state
from regatta.storage._record cimport STORED_KEY_MAX, USER_KEY_MAX, Record, number_read, record_verify, stored_key
from regatta.storage._recorder cimport REORDERED_MS_MAX
from regatta.storage._restoring cimport SLOT_SHIFT
from regatta.storage._scan cimport compare_bytes, write_pair
from regatta.storage._scouting cimport get_scattered
from regatta.storage._undo cimport (
    PAST_WALKING, UNDO_DAMAGED, UNDO_EXPIRED, UNDO_KEY_MAX, Era, Past, Undo, change_up_to,
    past_find, past_step, undo_key, undo_key_parse, undo_load, undo_open,
)
from regatta.storage._values cimport FIRST_VALUE, record_restore

from regatta.base import limits
from regatta.base.errors import Reason, ResourceExhausted
from regatta.storage import eras
from regatta.storage.table_meta import TableOptions

cdef uint64_t ENDLESS = <uint64_t>-1
cdef uint64_t large_table_bytes = limits.history_trim_bytes
reordered_ms_max = REORDERED_MS_MAX


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, <size_t>len(content))


@cython.final
cdef class OpenCursor:
    """A cursor that is closed with its last reference."""

    cdef MDB_cursor *cursor

    def __dealloc__(self):
        if self.cursor != NULL:
            cursor_close(self.cursor)


cdef OpenCursor cursor_on(ReadSnapshot snapshot, MDB_dbi database):
    cdef OpenCursor made = OpenCursor.__new__(OpenCursor)
    snapshot.check_open()
    check(cursor_open(snapshot.txn, database, &made.cursor))
    return made


# Ended eras.

cdef object ended_state(int code, const EndedEra *ended):
    if code == MDB_NOTFOUND:
        return None
    check(code)
    return eras.EndedEra(ended.table.id, era_state(&ended.era), ended.table.key_count, ended.last,
                         ended.end, ended.end_ms, ended.cause, ended.author[:ended.author_size],
                         TableOptions(ended.retention_ms, ended.quotas.byte_count, ended.quotas.key_count),
                         ended_cost(ended), <bint>ended.is_detached, ended.jumped_to)


def era_from(ReadSnapshot snapshot not None, bytes name not None, uint64_t revision, *, bint or_detached=False):
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.meta)
    cdef EndedEra ended
    if len(name) > NAME_SIZE_MAX:
        return None
    cdef int code = ended_seek(on.cursor, slice_of(name), revision, &ended)
    while code == 0 and ended.is_detached and not or_detached:
        code = ended_step(on.cursor, slice_of(name), False, &ended)
    return ended_state(code, &ended)


def era_before(ReadSnapshot snapshot not None, bytes name not None, uint64_t revision=ENDLESS,
               uint64_t time_ms=ENDLESS, *, bint or_detached=False):
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.meta)
    cdef EndedEra ended
    if len(name) > NAME_SIZE_MAX:
        return None
    cdef int code = ended_seek_before(on.cursor, slice_of(name), revision, &ended)
    while code == 0 and ended.era.floor_ms > time_ms:
        code = ended_step(on.cursor, slice_of(name), True, &ended)
    if code == 0 and ended.is_detached and not or_detached:     # so are all earlier ones
        return None
    return ended_state(code, &ended)


def names_with_ended_eras(ReadSnapshot snapshot not None):
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.meta)
    cdef Slice name = Slice(NULL, 0)
    cdef int code = ended_next_name(on.cursor, &name)
    names = []
    while code == 0:
        names.append(name.data[:name.size])
        code = ended_next_name(on.cursor, &name)
    check(0 if code == MDB_NOTFOUND else code)
    return names


def restoring_groups(ReadSnapshot snapshot not None):
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.meta)
    cdef MDB_val value, key = MDB_val(1, <char *>b"r")
    cdef int code = cursor_get(on.cursor, &key, &value, MDB_SET_RANGE)
    groups = []
    while code == 0 and key.mv_size == 9 and (<char *>key.mv_data)[0] == c'r':
        slot, group = divmod(number_read(<uint8_t *>key.mv_data + 1), <uint64_t>1 << SLOT_SHIFT)
        groups.append((group, slot))
        code = cursor_get(on.cursor, &key, &value, MDB_NEXT)
    check(0 if code == MDB_NOTFOUND else code)
    return groups


def history_usage(ReadSnapshot snapshot not None, bytes name not None, uint64_t first=0):
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.meta)
    cdef uint64_t total = 0, step = ENDLESS
    cdef EndedEra ended
    cdef Group group
    cdef int code = ended_seek(on.cursor, slice_of(name), first, &ended)
    oldest = None
    if code == 0:
        oldest = oldest_change(snapshot, ended.table.id, &ended.era) or (ended.end_ms, ended.last)
    while code == 0:
        if step == ENDLESS and ended.table.byte_count >= large_table_bytes:
            step = total + ended.era.byte_count + 1
        total += ended_cost(&ended)
        code = ended_step(on.cursor, slice_of(name), False, &ended)
    if code == MDB_NOTFOUND:
        code = table_load(snapshot.txn, snapshot.environment.meta, slice_of(name), &group)
    if code == 0 and group.local.era.byte_count:
        total += group.local.era.byte_count
        oldest = oldest or oldest_change(snapshot, group.table.id, &group.local.era)
    check(0 if code == MDB_NOTFOUND else code)
    return oldest and eras.HistoryUsage(total, *oldest, min(step, total))


cdef object oldest_change(ReadSnapshot snapshot, uint64_t table, const Era *era):
    """Return the time of an era's first undo record and the revision before it, or None."""
    cdef OpenCursor on = cursor_on(snapshot, snapshot.environment.history)
    cdef uint8_t[UNDO_KEY_MAX] scratch
    cdef MDB_val key, value
    cdef uint64_t revision
    cdef Slice changed_key
    cdef Undo undo
    undo_key(scratch, table, 0, Slice(NULL, 0), &key)
    cdef int code = cursor_get(on.cursor, &key, &value, MDB_SET_RANGE)
    if code == MDB_NOTFOUND or code == 0 and not undo_key_parse(&key, table, &revision, &changed_key):
        return None
    check(code or undo_open(&key, &value, &undo))
    if revision <= era.floor:
        return 0, 0
    return undo.time_ms, revision - 1


# Undo records.

def change_before(ReadSnapshot snapshot not None, uint64_t table_id, uint64_t end):
    cdef uint64_t revision = end - 1, time_ms
    snapshot.check_open()
    check(change_up_to(snapshot.txn, snapshot.environment.history, table_id, &revision, &time_ms))
    return revision, time_ms


def revision_at(ReadSnapshot snapshot not None, uint64_t table_id, era not None, uint64_t time_ms):
    cdef uint64_t low = era.floor, high = era.changed, found = low, middle, revision, changed_ms
    snapshot.check_open()
    while low < high:           # the revisions up to *low* are not later than the time
        revision = middle = high - (high - low) // 2
        check(change_up_to(snapshot.txn, snapshot.environment.history, table_id, &revision, &changed_ms))
        if revision > low and changed_ms > time_ms:
            high = revision - 1
        else:
            low, found = middle, max(found, revision)
    return found


cdef bytes encoded_pair(MDB_txn *txn, const MDB_val *key, const MDB_val *value, bint keys_only):
    """Return a stored record as an encoded KeyValue."""
    cdef Buffer out = [NULL, 0, 0]
    cdef Record record
    cdef Slice written
    cdef Field field
    check(UNDO_DAMAGED if record_verify(key, value, &record) < 0 else 0)
    check(0 if keys_only else record_restore(txn, key, &record, FIRST_VALUE))
    try:
        if write_pair(&out, 1, key, &record, keys_only) < 0:
            raise MemoryError
        written = Slice(out.data, out.size)
        field_next(&written, &field)
        return field.bytes.data[:field.bytes.size]
    finally:
        buffer_free(&out)


cdef int key_of(uint8_t *scratch, uint64_t table, bytes key, MDB_val *stored) except -1:
    if not 1 <= len(key) <= USER_KEY_MAX:
        raise ValueError(f"invalid key size: {len(key)} bytes")
    stored_key(scratch, table, slice_of(key), stored)
    return 0


def version_at(ReadSnapshot snapshot not None, uint64_t table_id, bytes key not None,
               uint64_t revision, bint keys_only):
    cdef Past past = Past(snapshot.txn, snapshot.environment.history, table_id, revision, 0)
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored, value
    cdef uint64_t steps = 0
    cdef Record record
    cdef int code
    snapshot.check_open()
    key_of(scratch, table_id, key, &stored)
    with nogil:
        code = get_scattered(snapshot.txn, snapshot.environment.data, &stored, &value)
        if code == MDB_NOTFOUND:
            value.mv_data, code = NULL, 0
        code = code or past_find(&past, &stored, &value, &steps)
        while code == PAST_WALKING and not snapshot.cancelled:
            code = past_step(&past, &stored, &value)
    if code == PAST_WALKING:
        raise ResourceExhausted("snapshot expired", reason=Reason.SNAPSHOT_EXPIRED)
    if code == MDB_NOTFOUND:
        return None, past.next
    check(code or (UNDO_DAMAGED if record_verify(&stored, &value, &record) < 0 else 0))
    changed = max(record.mod_revision, past.next if record.deadline_ms else 0)
    return encoded_pair(snapshot.txn, &stored, &value, keys_only), changed


def undo_record(ReadSnapshot snapshot not None, uint64_t table_id, uint64_t revision,
                bytes key not None, bint keys_only):
    cdef uint8_t[STORED_KEY_MAX] scratch
    cdef MDB_val stored
    cdef Undo undo
    snapshot.check_open()
    key_of(scratch, table_id, key, &stored)
    cdef int code = undo_load(snapshot.txn, snapshot.environment.history, table_id, revision,
                              slice_of(key), &undo)
    check(UNDO_DAMAGED if code == MDB_NOTFOUND else code)
    return (undo.time_ms, undo.author.data[:undo.author.size], bool(undo.flags & UNDO_EXPIRED),
            encoded_pair(snapshot.txn, &stored, &undo.old, keys_only) if undo.old.mv_size else None)


@cython.final
cdef class ChangedKeys:
    """Finds the changed keys of a range, newest revision first, and in key order within each."""

    cdef ReadSnapshot snapshot
    cdef OpenCursor on
    cdef bytes key, range_end   # own the bytes of *low* and *high*
    cdef Slice low, high
    cdef uint64_t table, after
    # The position: the changes of this revision from this key on are still to be read.
    cdef readonly uint64_t revision
    cdef uint8_t[UNDO_KEY_MAX] start
    cdef size_t start_size

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id, bytes key not None,
                  bytes range_end not None, uint64_t after, uint64_t revision, bytes start not None):
        if max(len(key), len(start)) > USER_KEY_MAX + 1:
            raise ValueError("the key is too long")
        self.snapshot, self.on = snapshot, cursor_on(snapshot, snapshot.environment.history)
        self.key, self.range_end = key, range_end
        self.low, self.high = slice_of(key), slice_of(range_end)
        self.table, self.after, self.revision = table_id, after, revision
        self._start_at(slice_of(start if start > key else key))

    @property
    def start_key(self):
        return self.start[:self.start_size]

    def next(self, size_t visits):
        cdef int code
        self.snapshot.check_open()
        with nogil:
            code = self._next(visits)
        if code == MDB_NOTFOUND:
            return None
        check(code)
        key = self.start_key
        self.start[self.start_size] = 0
        self.start_size += 1
        return key

    cdef void _start_at(self, Slice key) noexcept nogil:
        memcpy(self.start, key.data, key.size)
        self.start_size = key.size

    cdef bint _selects(self, Slice key) noexcept nogil:
        return compare_bytes(key.data, key.size, self.low.data, self.low.size) >= 0 and (
            self.high.size == 1 and self.high.data[0] == 0
            or compare_bytes(key.data, key.size, self.high.data, self.high.size) < 0)

    cdef int _next(self, size_t visits) noexcept nogil:
        """Move the position to the next change. MDB_NOTFOUND at the end, or after *visits*."""
        cdef uint8_t[UNDO_KEY_MAX] scratch
        cdef MDB_val stored, value
        cdef uint64_t revision
        cdef Slice key
        cdef int code
        while self.revision > self.after:
            undo_key(scratch, self.table, self.revision, Slice(&self.start[0], self.start_size),
                     &stored)
            code = cursor_get(self.on.cursor, &stored, &value, MDB_SET_RANGE)
            if (code == 0 and undo_key_parse(&stored, self.table, &revision, &key)
                    and revision == self.revision and self._selects(key)):
                self._start_at(key)
                return 0
            if code == 0 or code == MDB_NOTFOUND:
                code = self._go_back(&visits)
            if code != 0:
                return code
        return MDB_NOTFOUND

    cdef int _go_back(self, size_t *visits) noexcept nogil:
        """Move the position to the start of the next older revision that has changed the range."""
        cdef uint8_t[UNDO_KEY_MAX] scratch
        cdef MDB_val stored, value
        cdef Slice key
        undo_key(scratch, self.table, self.revision, Slice(NULL, 0), &stored)
        self._start_at(self.low)
        cdef int code = cursor_get(self.on.cursor, &stored, &value, MDB_SET_RANGE)
        if code == 0 or code == MDB_NOTFOUND:
            code = cursor_get(self.on.cursor, &stored, &value, MDB_PREV if code == 0 else MDB_LAST)
        while (code == 0 and undo_key_parse(&stored, self.table, &self.revision, &key)
               and self.revision > self.after):
            if self._selects(key):
                return 0
            if visits[0] == 0:
                return MDB_NOTFOUND
            visits[0] -= 1
            code = cursor_get(self.on.cursor, &stored, &value, MDB_PREV)
        self.revision = self.after
        return code or MDB_NOTFOUND
