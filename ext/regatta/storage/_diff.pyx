"""Compares a range of keys at two revisions. See the .pyi stub for documentation."""
cimport cython
from libc.errno cimport ENOMEM
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memset

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_free
from regatta.base.wire._bytes cimport bytes_of
from regatta.base.wire._command cimport COMMAND_BATCH_FIELD, EXPIRY_FIELD, LEASE_FIELD
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._writer cimport message_begin, message_end, write_bytes, write_varint
from regatta.storage._dictionaries cimport DICTIONARY_DAMAGED
from regatta.storage._env cimport cursor_close, cursor_open
from regatta.storage._leases cimport lease_load
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor
from regatta.storage._lock_keys cimport is_lock
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport Record, is_lease_key, record_parse, record_verify
from regatta.storage._scan cimport (
    KEY_ABSENT, Query, Scan, compare_bytes, scan_begin, scan_end, scan_look_back, scan_next,
    write_pair,
)
from regatta.storage._table_sizes cimport logical_size
from regatta.storage._undo cimport PAST_WALKING, UNDO_DAMAGED, Past, user_key
from regatta.storage._values cimport FIRST_VALUE, RECORD_DAMAGED, SECOND_VALUE, record_restore

from regatta.base import limits

cdef enum:
    KEY_FIELD = 1               # fields of Difference
    BEFORE_FIELD = 2
    AFTER_FIELD = 3
    STEPS_PER_CHECK = 256       # between two looks at the clock

cdef enum SideState:
    SIDE_USED                   # its next key is not loaded
    SIDE_PRESENT                # it is at a key that exists
    SIDE_ABSENT                 # it is at a key that did not exist at its revision
    SIDE_ENDED

cdef struct Side:
    Scan scan
    SideState state

cdef uint64_t KEEP_TTL = <uint64_t>-1     # as the expiry time of a put
cdef uint64_t renewal_ms_max = 1000 * limits.rollback_renewal_s_max
cdef size_t page_bytes_max = limits.history_page_bytes


@cython.final
cdef class DiffScan:
    """Reads one page of the differences between two states of a table, in time slices."""

    cdef readonly ReadSnapshot snapshot
    cdef tuple bounds           # owns the bytes of the queries
    cdef Side before, after
    cdef bint keys_only
    cdef bint is_exact          # expiry times are compared, and written as they are
    cdef bint has_writes
    cdef bint has_ttls          # expiry times are compared, except for renewals
    cdef bint is_undelete
    cdef uint32_t number
    cdef size_t listed_left, changes_left, visits_left
    cdef uint64_t now_ms        # 0 unless the differences are for a rollback
    cdef uint64_t after_ms
    cdef Buffer listed_bytes, put_bytes, delete_bytes
    cdef Slice next_key         # where the next page begins; NULL data while this one is not full
    cdef readonly uint64_t created, changed, deleted, expired, unchanged, locks
    cdef readonly int64_t added_bytes
    cdef Slice first_key, last_key      # of those that differ

    def __cinit__(self, ReadSnapshot snapshot not None, tuple before not None, tuple after not None,
                  bytes key not None, bytes range_end not None, *, uint32_t number, size_t listed_max,
                  size_t changes_max, bint keys_only=False, uint64_t now_ms=0, bint is_exact=False,
                  bint with_writes=False, bint with_ttls=False, bint is_undelete=False, uint64_t after_ms=0):
        cdef Query query
        self.snapshot, self.bounds = snapshot, (key, range_end)
        self.keys_only, self.number, self.now_ms = keys_only, number, now_ms
        self.is_exact, self.has_writes = is_exact, with_writes or now_ms != 0
        self.after_ms, self.has_ttls = after_ms, with_ttls or now_ms != 0
        self.listed_left, self.changes_left = listed_max, changes_max
        self.visits_left = limits.scan_visits_max
        memset(&query, 0, sizeof(query))
        self.is_undelete = query.with_leases = is_undelete
        query.key = Slice(<const uint8_t *><char *>key, len(key))
        query.range_end = Slice(<const uint8_t *><char *>range_end, len(range_end))
        self._begin(&self.before.scan, &query, before[0], before[1])
        self._begin(&self.after.scan, &query, after[0], after[1])

    cdef int _begin(self, Scan *scan, const Query *query, uint64_t table, uint64_t revision) except -1:
        cdef Past past = Past(self.snapshot.txn, self.snapshot.environment.history, table, revision, 0)
        cdef MDB_cursor *cursor = NULL
        self.snapshot.check_open()
        check(cursor_open(self.snapshot.txn, self.snapshot.environment.data, &cursor))
        scan_begin(scan, query, table, cursor)
        scan_look_back(scan, &past)
        return 0

    def __dealloc__(self):
        end_side(&self.before)
        end_side(&self.after)
        buffer_free(&self.listed_bytes)
        buffer_free(&self.put_bytes)
        buffer_free(&self.delete_bytes)

    def work(self, int64_t slice_ns):
        cdef int64_t until_ns = now_ns() + slice_ns
        cdef size_t steps = 0
        cdef int code = 0
        self.snapshot.check_open()
        with nogil:
            while code == 0:
                code = self._step()
                steps += 1
                if steps % STEPS_PER_CHECK == 0 and (self.snapshot.cancelled or now_ns() >= until_ns):
                    break
        if code == ENOMEM:
            raise MemoryError
        check(0 if code == MDB_NOTFOUND else code)
        return code == MDB_NOTFOUND or self.snapshot.cancelled

    def take(self):
        self.snapshot.check_open()
        rest = None if self.next_key.data == NULL else self.next_key.data[:self.next_key.size]
        return bytes_of(&self.listed_bytes), bytes_of(&self.put_bytes), bytes_of(&self.delete_bytes), rest

    def changed_range(self):
        self.snapshot.check_open()
        if self.first_key.data == NULL:
            return None
        return self.first_key.data[:self.first_key.size], self.last_key.data[:self.last_key.size]

    cdef int _step(self) noexcept nogil:
        """Advance a side, or compare the next key. Returns MDB_NOTFOUND at the end of the page."""
        cdef Side *before = &self.before
        cdef Side *after = &self.after
        cdef Slice key
        cdef int order
        if before.state == SIDE_USED or after.state == SIDE_USED:
            return advance(before if before.state == SIDE_USED else after)
        if before.state == SIDE_ENDED and after.state == SIDE_ENDED:
            return MDB_NOTFOUND
        order = order_of(before, after)
        key = user_key(&before.scan.key if order <= 0 else &after.scan.key)
        if self._is_full():
            self.next_key = key
            return MDB_NOTFOUND
        self.visits_left -= 1
        return self._compare(key, consume(before) if order <= 0 else NULL,
                             consume(after) if order >= 0 else NULL)

    cdef inline bint _is_full(self) noexcept nogil:
        cdef size_t size = self.put_bytes.size + self.delete_bytes.size if self.has_writes else self.listed_bytes.size
        return self.visits_left == 0 or self.changes_left == 0 or size >= page_bytes_max

    cdef int _compare(self, Slice key, const Scan *before, const Scan *after) noexcept nogil:
        """Note a key's difference, if it has one. A side is NULL if it lacks the key."""
        cdef Record old, new
        if (before != NULL and after != NULL and before.value.mv_data == after.value.mv_data
                or before == after):
            return 0            # the same record, or none
        if (before != NULL and self._open_old(before, &old) < 0
                or after != NULL and record_verify(&after.key, &after.value, &new) < 0):
            return UNDO_DAMAGED
        cdef int code = self._decompress(before, &old, after, &new)
        if code != 0:
            return code
        if before != NULL and after != NULL and is_same(&old, &new) and not self._has_other_ttl(&old, &new):
            self.unchanged += 1
            return 0
        if not self.now_ms:
            return self._note(key, before, &old, after, &new)
        if self.is_undelete:
            return self._roll_back(key, before, &old, after, &new)
        if is_lock(key, &old if before != NULL else &new):
            self.locks += 1
            return 0
        # A put has taken the lease from a lock's key. It gets it back only if it has kept its place.
        if after != NULL and is_lock(key, &new) and old.create_revision != new.create_revision:
            after = NULL
        return self._roll_back(key, before, &old, after, &new)

    cdef inline int _open_old(self, const Scan *before, Record *old) noexcept nogil:
        """Parse a record of the first side. One that is only counted needs no verification."""
        if self.has_writes or self.listed_left:
            return record_verify(&before.key, &before.value, old)
        return record_parse(&before.value, old)

    cdef inline int _decompress(self, const Scan *before, Record *old, const Scan *after, Record *new) noexcept nogil:
        """Decompress both values. If the difference is only counted, their sizes may suffice."""
        cdef bint is_counted = not (self.has_writes or self.listed_left)
        if is_counted and (before == NULL or after == NULL or old.value.size != new.value.size):
            return 0
        cdef int code = 0 if before == NULL else record_restore(self.snapshot.txn, &before.key, old, FIRST_VALUE)
        if is_counted and code in (RECORD_DAMAGED, DICTIONARY_DAMAGED):
            return 0            # it counts as changed
        return code or (0 if after == NULL else record_restore(self.snapshot.txn, &after.key, new, SECOND_VALUE))

    cdef inline bint _has_other_ttl(self, const Record *old, const Record *new) noexcept nogil:
        """Return whether two expiry times count as different. A rollback does not undo renewals."""
        return old.deadline_ms != new.deadline_ms and (
            self.is_exact or self.has_ttls and old.mod_revision != new.mod_revision and not self._keeps_ttl(old, new))

    cdef inline bint _keeps_ttl(self, const Record *old, const Record *new) noexcept nogil:
        """Return whether the expiry time of *new* has passed, or could pass before an owner's next renewal.

        Records do not show renewals. But renewals never leave a key much more time than it had before.
        """
        return 0 < new.deadline_ms <= self.now_ms or (
            old.create_revision == new.create_revision
            and self.after_ms < new.deadline_ms < min(old.deadline_ms, self.now_ms + renewal_ms_max)
            and old.deadline_ms - self.now_ms <= 2 * (new.deadline_ms - self.after_ms))

    cdef int _roll_back(self, Slice key, const Scan *before, const Record *old, const Scan *after,
                        Record *new) noexcept nogil:
        """Note a key's return to the record *new*, unless that has expired."""
        cdef int code = self._find_lease(new.lease) if after != NULL and new.lease else 0
        if code == MDB_NOTFOUND:
            self.expired, after = self.expired + 1, NULL
        elif code != 0:
            return code
        if after != NULL and 0 < new.deadline_ms <= self.now_ms and not (before != NULL and old.deadline_ms):
            self.expired, after = self.expired + 1, NULL
        if before == after:
            return 0
        # A key with a TTL, such as a lock, is renewed by whoever created it. If that has changed, the
        # key is created again, so that its present owner loses it.
        cdef bint is_replaced = (before != NULL and after != NULL and can_expire(old) and can_expire(new)
                                 and old.create_revision != new.create_revision)
        if is_replaced and write_change(&self.delete_bytes, key, 0, NULL) < 0:
            return ENOMEM
        if before != NULL and after != NULL and self._keeps_ttl(old, new):
            new.deadline_ms = max(old.deadline_ms, self.now_ms + 1) if is_replaced else KEEP_TTL
        return self._note(key, before, old, after, new)

    cdef int _find_lease(self, uint64_t lease) noexcept nogil:
        """Return MDB_NOTFOUND if a lease has ended. That of a deleted table has ended once it is due."""
        cdef uint64_t table = self.after.scan.table if self.is_undelete else self.before.scan.table
        cdef Record record
        cdef int code = lease_load(self.snapshot.txn, self.snapshot.environment.data, table, lease, &record)
        return MDB_NOTFOUND if code == 0 and self.is_undelete and record.deadline_ms <= self.now_ms else code

    cdef int _note(self, Slice key, const Scan *before, const Record *old, const Scan *after,
                   const Record *new) noexcept nogil:
        self.created += before == NULL and not is_lease_key(key)
        self.deleted += after == NULL
        self.changed += before != NULL and after != NULL
        if after != NULL:
            self.added_bytes += <int64_t>logical_size(key.size, new.value.size)
        if before != NULL:
            self.added_bytes -= <int64_t>logical_size(key.size, old.value.size)
        self.changes_left -= 1
        self.last_key = key
        if self.first_key.data == NULL:
            self.first_key = key
        if self._list(key, before, old, after, new) < 0 or self.has_writes and self._write(
                key, old if before != NULL else NULL, after, new) < 0:
            return ENOMEM
        return 0

    cdef int _write(self, Slice key, const Record *old, const Scan *after, const Record *new) noexcept nogil:
        cdef uint64_t expected = 0
        if self.is_undelete and after != NULL:
            return write_pair(&self.put_bytes, COMMAND_BATCH_FIELD, &after.key, new, False)
        if self.now_ms and old != NULL and (not can_expire(old) or after != NULL and new.deadline_ms == KEEP_TTL):
            expected = old.mod_revision
        if after == NULL:
            return write_change(&self.delete_bytes, key, expected, NULL)
        return write_change(&self.put_bytes, key, expected, new)

    cdef int _list(self, Slice key, const Scan *before, const Record *old, const Scan *after,
                   const Record *new) noexcept nogil:
        cdef Buffer *out = &self.listed_bytes
        cdef size_t field
        if self.listed_left == 0 or out.size >= page_bytes_max:
            return 0
        self.listed_left -= 1
        if (message_begin(out, self.number, &field) < 0 or write_bytes(out, KEY_FIELD, key) < 0
                or before != NULL and write_pair(out, BEFORE_FIELD, &before.key, old, self.keys_only) < 0
                or after != NULL and write_pair(out, AFTER_FIELD, &after.key, new, self.keys_only) < 0):
            return -1
        return message_end(out, field)


cdef void end_side(Side *side) noexcept nogil:
    scan_end(&side.scan)
    if side.scan.cursor != NULL:
        cursor_close(side.scan.cursor)


cdef inline int advance(Side *side) noexcept nogil:
    cdef int code = scan_next(&side.scan)
    if code == 0 or code == KEY_ABSENT or code == MDB_NOTFOUND:
        side.state = SIDE_PRESENT if code == 0 else SIDE_ABSENT if code == KEY_ABSENT else SIDE_ENDED
        return 0
    return 0 if code == PAST_WALKING else code


cdef inline const Scan *consume(Side *side) noexcept nogil:
    """Use a side's key. Returns NULL if the key did not exist."""
    cdef bint is_present = side.state == SIDE_PRESENT
    side.state = SIDE_USED
    return &side.scan if is_present else NULL


cdef inline int order_of(const Side *before, const Side *after) noexcept nogil:
    cdef Slice a, b
    if before.state == SIDE_ENDED or after.state == SIDE_ENDED:
        return 1 if before.state == SIDE_ENDED else -1
    a, b = user_key(&before.scan.key), user_key(&after.scan.key)
    return compare_bytes(a.data, a.size, b.data, b.size)


cdef inline bint is_same(const Record *old, const Record *new) noexcept nogil:
    return ((old.deadline_ms == 0) == (new.deadline_ms == 0) and old.lease == new.lease
            and old.value.size == new.value.size and old.frame.data == NULL
            and compare_bytes(old.value.data, old.value.size, new.value.data, new.value.size) == 0)


cdef inline bint can_expire(const Record *record) noexcept nogil:
    return record.deadline_ms != 0 or record.lease != 0


cdef int write_change(Buffer *out, Slice key, uint64_t mod_revision, const Record *record) noexcept nogil:
    """Append a KeyValue of a command's batch. *record* is NULL for a delete."""
    cdef size_t field
    if (message_begin(out, COMMAND_BATCH_FIELD, &field) < 0 or write_bytes(out, 1, key) < 0
            or write_varint(out, 3, mod_revision) < 0):
        return -1
    if record != NULL and (write_bytes(out, 4, record.value) < 0
                           or write_varint(out, EXPIRY_FIELD, record.deadline_ms) < 0
                           or write_varint(out, LEASE_FIELD, record.lease) < 0):
        return -1
    return message_end(out, field)
