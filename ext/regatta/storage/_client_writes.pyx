"""Finds the writes of clients among the undo records of an era. See the .pyi stub for documentation."""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport (
    MDB_LAST, MDB_NEXT, MDB_NOTFOUND, MDB_PREV, MDB_SET_RANGE, MDB_cursor, MDB_val,
)
from regatta.storage._lock_keys cimport is_stored_lock, named_lease
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport STORED_KEY_MAX, TABLE_ID_SIZE, number_read, plain_size, stored_key
from regatta.storage._scan cimport compare_bytes
from regatta.storage._scouting cimport get_scattered
from regatta.storage._undo cimport (
    UNDO_DAMAGED, UNDO_DELETED, UNDO_EXPIRED, UNDO_IN_TOMBSTONE, UNDO_KEY_MAX, Past, Undo, past_find,
    tombstone_open, undo_key, undo_key_parse, undo_open, undo_parse,
)

cdef enum:
    VERSIONS_MAX = 1000         # of one key, that are read to learn whether it has outlived its revision
    # The steps of range writes before format 16, which have no change id.
    OLD_DELETE_STEP = 150_000   # keys; each counts once more for each page that it fills
    OLD_PAGE_BYTES = 4096
    OLD_TOUCH_STEP = 10_000
    OLD_PAUSE_MS_MAX = 60_000   # between two steps
    NEIGHBOURS_MAX = 256        # tombstones among which the end of the previous step is sought


@cython.final
cdef class ClientWrites:
    """Reads the undo records of one table id."""

    cdef ReadSnapshot snapshot
    cdef MDB_cursor *cursor
    cdef uint64_t table
    cdef dict old_firsts        # by revision: the first revision of its change, or 0 unless it is a full step
    cdef MDB_val stored, value  # the record at the cursor

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id):
        self.snapshot, self.table, self.old_firsts = snapshot, table_id, {}
        snapshot.check_open()
        check(cursor_open(snapshot.txn, snapshot.environment.history, &self.cursor))

    def __dealloc__(self):
        if self.cursor != NULL:
            cursor_close(self.cursor)

    def find(self, bytes key not None, bytes range_end not None, uint64_t after, uint64_t up_to,
             uint64_t change_id, size_t visits):
        cdef bytes end = range_end or key + b"\0"
        cdef Slice low = Slice(<const uint8_t *><char *>key, len(key))
        cdef Slice high = Slice(<const uint8_t *><char *>end, 0 if range_end == b"\0" else len(end))
        cdef int code
        self.snapshot.check_open()
        with nogil:
            code = self._find(low, high, after, &up_to, change_id, visits)
        check(0 if code == MDB_NOTFOUND else code)
        return up_to, code == 0

    def describe(self, uint64_t revision):
        cdef Slice key
        cdef Undo undo
        self.snapshot.check_open()
        cdef int code = self._open(revision, &key, &undo)
        check(UNDO_DAMAGED if code == MDB_NOTFOUND else code)
        first = first_of(revision, &undo) if undo.step else self._old_first(revision, key, &undo)
        return first, undo.step != 0, undo.author.data[:undo.author.size]

    cdef int _find(self, Slice low, Slice high, uint64_t after, uint64_t *up_to, uint64_t change_id,
                   size_t visits) noexcept nogil:
        """Lower *up_to* to the next write. MDB_NOTFOUND at *after*, or between revisions after *visits*."""
        cdef uint8_t[UNDO_KEY_MAX] scratch
        cdef uint64_t revision, skipped = 0
        cdef size_t count = 0
        cdef Slice key
        cdef Undo undo
        undo_key(scratch, self.table, up_to[0] + 1, Slice(NULL, 0), &self.stored)
        cdef int code = self._seek_before()
        while code == 0 and undo_key_parse(&self.stored, self.table, &revision, &key) and revision > after:
            if revision < up_to[0]:
                up_to[0] = revision
                if count >= visits:
                    return MDB_NOTFOUND
            count += 1
            if revision != skipped and is_between(key, low, high):
                code = undo_open(&self.stored, &self.value, &undo)
                if code != 0:
                    return code
                if undo.flags & UNDO_EXPIRED or change_id and change_id != first_of(revision, &undo):
                    skipped = revision
                elif not self._is_ignored(revision, key, &undo, &count):
                    return 0
            code = cursor_get(self.cursor, &self.stored, &self.value, MDB_PREV)
        up_to[0] = after
        return code or MDB_NOTFOUND

    cdef bint _is_ignored(self, uint64_t revision, Slice key, const Undo *undo, size_t *count) noexcept nogil:
        """Return whether a key is known to be missing or that of a lock, before and after a revision."""
        cdef Past past = Past(self.snapshot.txn, self.snapshot.environment.history, self.table, revision, 0)
        cdef uint8_t[STORED_KEY_MAX] scratch
        cdef uint64_t steps = VERSIONS_MAX
        cdef MDB_val stored, value
        if not (is_stored_lock(key, &undo.old) if undo.old.mv_size
                else undo.flags & UNDO_DELETED != 0 or named_lease(key) != 0):
            return False
        stored_key(scratch, self.table, key, &stored)
        cdef int code = get_scattered(past.txn, self.snapshot.environment.data, &stored, &value)
        if code == MDB_NOTFOUND:
            value.mv_data, code = NULL, 0
        code = code or past_find(&past, &stored, &value, &steps)
        count[0] += VERSIONS_MAX - steps
        return code == MDB_NOTFOUND or code == 0 and is_stored_lock(key, &value)

    cdef int _seek_before(self) noexcept nogil:
        """Move to the last record before the key *stored*."""
        cdef int code = cursor_get(self.cursor, &self.stored, &self.value, MDB_SET_RANGE)
        if code != 0 and code != MDB_NOTFOUND:
            return code
        return cursor_get(self.cursor, &self.stored, &self.value, MDB_PREV if code == 0 else MDB_LAST)

    cdef int _open(self, uint64_t revision, Slice *key, Undo *undo) noexcept nogil:
        """Move to the first undo record of a revision."""
        cdef uint8_t[UNDO_KEY_MAX] scratch
        undo_key(scratch, self.table, revision, Slice(NULL, 0), &self.stored)
        cdef int code = cursor_get(self.cursor, &self.stored, &self.value, MDB_SET_RANGE)
        if code == 0 and not self._is_in(revision, key):
            return MDB_NOTFOUND
        return code or undo_open(&self.stored, &self.value, undo)

    cdef bint _is_in(self, uint64_t revision, Slice *key) noexcept nogil:
        cdef uint64_t found
        return undo_key_parse(&self.stored, self.table, &found, key) and found == revision

    # Range writes without a change id. A step begins right after the last key of a full step.

    cdef object _old_first(self, uint64_t revision, Slice key, const Undo *undo):
        """Return the first revision of a change, given the first undo record of one of its revisions."""
        cdef uint64_t previous = 0
        cdef bint is_full = False
        cdef Undo earlier
        cdef int code
        if not undo.flags & UNDO_IN_TOMBSTONE or undo.flags & UNDO_EXPIRED:
            return revision
        code = self._neighbour(revision, key, &previous) or self._open(previous, &key, &earlier)
        check(0 if code == MDB_NOTFOUND else code)
        if code != 0 or not may_continue(undo, &earlier):
            return revision
        if previous not in self.old_firsts:
            with nogil:
                code = self._measure(previous, earlier.flags, &is_full)
            check(code)
            self.old_firsts[previous] = self._old_first(previous, key, &earlier) if is_full else 0
        return self.old_firsts[previous] or revision

    cdef int _neighbour(self, uint64_t revision, Slice key, uint64_t *previous) noexcept nogil:
        """Find the last earlier revision in the tombstones just before *key*."""
        cdef uint8_t[STORED_KEY_MAX] scratch
        cdef uint64_t found = 0
        cdef int left = NEIGHBOURS_MAX
        stored_key(scratch, self.table, key, &self.stored)
        cdef int code = self._seek_before()
        while (code == 0 and left and self.stored.mv_size > TABLE_ID_SIZE
               and number_read(<const uint8_t *>self.stored.mv_data) == self.table):
            left -= 1
            code = (tombstone_open(&self.stored, &self.value, &found)
                    or cursor_get(self.cursor, &self.stored, &self.value, MDB_PREV))
            if previous[0] < found < revision:
                previous[0] = found
        return 0 if code == MDB_NOTFOUND else code

    cdef int _measure(self, uint64_t revision, int flags, bint *is_full) noexcept nogil:
        """Find whether the revision that begins at the cursor is as large as a step can be."""
        cdef size_t count = 0
        cdef Slice key
        cdef Undo undo
        cdef int code = 0
        while code == 0 and self._is_in(revision, &key):
            code = undo_parse(&self.value, &undo)
            if code != 0 or undo.flags != flags:
                return code
            count += 1
            if flags & UNDO_DELETED:
                count += (TABLE_ID_SIZE + key.size + plain_size(&undo.old)) // OLD_PAGE_BYTES
            code = cursor_get(self.cursor, &self.stored, &self.value, MDB_NEXT)
        is_full[0] = count >= <size_t>(OLD_DELETE_STEP if flags & UNDO_DELETED else OLD_TOUCH_STEP)
        return 0 if code == MDB_NOTFOUND else code


cdef inline uint64_t first_of(uint64_t revision, const Undo *undo) noexcept nogil:
    return revision + 1 - undo.step if undo.step else revision


cdef inline bint is_between(Slice key, Slice low, Slice high) noexcept nogil:
    """Return whether a key is in a range, which has no end if *high* is empty."""
    return compare_bytes(key.data, key.size, low.data, low.size) >= 0 and (
        high.size == 0 or compare_bytes(key.data, key.size, high.data, high.size) < 0)


cdef inline bint may_continue(const Undo *later, const Undo *earlier) noexcept nogil:
    return (earlier.step == 0 and earlier.flags == later.flags
            and later.time_ms <= earlier.time_ms + OLD_PAUSE_MS_MAX
            and compare_bytes(later.author.data, later.author.size, earlier.author.data, earlier.author.size) == 0)
