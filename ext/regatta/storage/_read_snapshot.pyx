cimport cython
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_free
from regatta.base.wire._bytes cimport bytes_of
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport CLUSTER_ID_SIZE, ROLE_FOLLOWED, TableMeta
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, FIRST_TABLE_GROUP, INCARNATION_SIZE, NAME_SIZE_MAX, TABLE_DAMAGED, Counters,
    Group, counters_load, group_load, group_parse, members_key, role_key, table_load,
)
from regatta.storage._damage cimport damage_covers
from regatta.storage._dictionaries cimport DICTIONARY_DAMAGED
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open, error_text, get, txn_check
from regatta.storage._last_backup cimport last_backup_key
from regatta.storage._lmdb_h cimport (
    MDB_BAD_TXN, MDB_CORRUPTED, MDB_CURSOR_FULL, MDB_INCOMPATIBLE, MDB_INVALID,
    MDB_LAST, MDB_NEXT, MDB_NOTFOUND, MDB_PAGE_NOTFOUND, MDB_PREV, MDB_READERS_FULL, MDB_SET_RANGE,
    MDB_cursor, MDB_val,
)
from regatta.storage._load_queue cimport LoadQueue
from regatta.storage._outcomes cimport DELETED_KEYS, MARKS, SWAP, History, history_load, outcomes_between
from regatta.storage._positions cimport SourcePosition, position_parse, positions_first
from regatta.storage._record cimport TABLE_ID_SIZE, number_write
from regatta.storage._restoring cimport RESTORE_ID_SIZE, Restoring, in_slot, restoring_load
from regatta.storage._scan cimport (
    SCAN_DAMAGED, SCAN_END, SCAN_FAILED, SCAN_PAGE, SCAN_PAUSED, Query, Scan, scan_begin, scan_end,
    scan_look_back, scan_next_page, scan_step,
)
from regatta.storage._staging cimport staging_encode
from regatta.storage._table_sizes cimport COMPRESSION_NONE
from regatta.storage._undo cimport UNDO_DAMAGED, Past, user_key
from regatta.storage._undo_points cimport undo_points_key
from regatta.storage._values cimport RECORD_DAMAGED

from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import DataLoss, Internal, Reason, ResourceExhausted
from regatta.storage import eras, table_meta

cdef int64_t FOREVER_NS = 1 << 62
cdef size_t slice_pairs = limits.slice_pairs_max
cdef size_t slice_bytes = limits.slice_bytes_max


class TableState(NamedTuple):
    """The state of a table in one snapshot. The catalogue's own group has no name."""

    name: bytes
    group: int
    applied_index: int
    applied_term: int
    table_id: int
    key_count: int
    byte_count: int
    membership: bytes = b""
    first_index: int = 1
    closed_index: int = 0
    incarnation: bytes = b""
    meta: table_meta.TableMeta = table_meta.DEFAULT
    era: eras.Era = eras.Era()
    hold: int = 0
    has_live_copy: bool = False
    logical_bytes: int = 0
    is_size_estimated: bool = False
    last_write: table_meta.LastWrite = table_meta.LastWrite()
    inherited_write: table_meta.LastWrite = table_meta.LastWrite()
    stored_bytes: int = 0
    has_dictionary: bool = False

    @property
    def has_estimated_bytes(self):
        return self.is_size_estimated and self.has_dictionary

    @property
    def charged_bytes(self):
        return self.byte_count if self.meta.has_stored_size_quota else self.logical_bytes

    @property
    def local_revision(self):
        return self.applied_index + self.meta.revision_offset


class Position(NamedTuple):
    """How far the records of a topic's partition are imported into a table."""

    topic: str
    partition: int
    next: int
    applied: int
    skipped: int
    topic_id: bytes
    leader_epoch: int = -1
    complete_ms: int = 0
    ttl_ms: int = 0
    settings: int = 0
    decoding: int = 0
    source_table: int = 0
    gap_revision: int = 0
    gap_end: int = 0
    loss_revision: int = 0
    needs_refill: bool = False


class RestoreState(NamedTuple):
    """The progress of a table's restore."""

    id: bytes
    position: int
    key_count: int
    table_id: int = 0
    purpose: int = 0
    revision_floor: int = 0
    byte_count: int = 0


class HistoryState(NamedTuple):
    """The indexes after which a table's log entries have known effects. See the stub."""

    outcomes_after: int
    changes_after: int


@cython.no_gc                   # see BatchReader
@cython.final
cdef class ReadSnapshot:
    """A separate read transaction, for reads that outlast one iteration of the event loop.

    It ends with `close`, or when the last reference to it is gone. Use it from one thread at a
    time.
    """

    def __cinit__(self, Environment environment not None, LoadQueue loader=None):
        self.environment, self.loader = environment, loader
        check(environment.begin_reading(&self.txn))
        if loader is not None:
            txn_check(self.txn, &loader.check)

    def __dealloc__(self):
        self.end()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.end()

    def close(self):
        """End the transaction now, which frees its reader slot and its pages."""
        self.end()

    cdef void end(self) noexcept:
        cdef MDB_txn *txn = self.txn
        self.txn = NULL
        if txn != NULL:
            self.environment.end_reading(txn)

    def cancel(self):
        """Cancel a long read on another thread; its result will be unusable."""
        self.cancelled = True

    cdef int check_open(self) except -1:
        if self.txn == NULL:
            raise ResourceExhausted("snapshot expired", reason=Reason.SNAPSHOT_EXPIRED)
        return 0

    def find(self, bytes name not None, *, bint hidden=False):
        """Return the TableState of a table, or None if there is none of that name.

        A hidden table is only returned with *hidden*. Raises DataLoss if its pages are damaged.
        """
        cdef Slice wanted
        cdef Group group
        cdef int code
        self.check_open()
        if not 1 <= len(name) <= NAME_SIZE_MAX:
            return None
        wanted.data, wanted.size = <const uint8_t *><char *>name, len(name)
        code = table_load(self.txn, self.environment.meta, wanted, &group)
        if code == 0 and group.meta.is_hidden and not hidden:
            code = MDB_NOTFOUND
        if code == MDB_NOTFOUND:
            group.table.id = <uint64_t>-1   # as in BatchReader.find
        if ((code == 0 or code == MDB_NOTFOUND)
                and damage_covers(self.environment.damage.words, group.table.id)):
            code = TABLE_DAMAGED
        if code == MDB_NOTFOUND:
            return None
        check(code)
        return _table_state(&group)

    def table_meta(self, uint64_t group_id):
        cdef Group group
        self.check_open()
        cdef int code = group_load(self.txn, self.environment.meta, group_id, &group)
        if code == MDB_NOTFOUND:
            return table_meta.DEFAULT
        check(code)
        return _table_meta(&group.meta)

    def was_created(self, uint64_t group):
        """Return whether a table with that group was ever created, even if it is deleted now."""
        cdef Counters counters
        self.check_open()
        check(counters_load(self.txn, self.environment.meta, &counters))
        return FIRST_TABLE_GROUP <= group < counters.next_group

    def groups(self, count_max=None, *, bint hidden=False):
        """Return the TableState of every group that has a record, the catalogue's included.

        With *count_max*, return at most that many, starting with the lowest ids. Hidden tables are
        only returned with *hidden*.
        """
        cdef MDB_cursor *cursor = NULL
        cdef MDB_val key, value
        cdef Group group
        cdef int code
        found = []
        self.check_open()
        check(cursor_open(self.txn, self.environment.meta, &cursor))
        key.mv_data, key.mv_size = <char *>b"g", 1
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while code == 0 and (count_max is None or len(found) < count_max):
            code = group_parse(&key, &value, &group)
            if code == 0:
                if hidden or not group.meta.is_hidden:
                    found.append(_table_state(&group))
                code = cursor_get(cursor, &key, &value, MDB_NEXT)
        cursor_close(cursor)
        if code != MDB_NOTFOUND:
            check(code)
        return found

    def positions(self, uint64_t group_id):
        """Return the Positions of a table's group, sorted by topic and partition.

        Raises DataLoss if one of them is damaged.
        """
        cdef MDB_cursor *cursor = NULL
        cdef MDB_val key, value
        cdef SourcePosition position
        cdef int code
        found = []
        self.check_open()
        check(cursor_open(self.txn, self.environment.meta, &cursor))
        code = positions_first(cursor, group_id, &key, &value)
        while code == 0:
            code = position_parse(&key, &value, group_id, &position)
            if code == 0:
                found.append(_position(&position))
                code = cursor_get(cursor, &key, &value, MDB_NEXT)
        cursor_close(cursor)
        if code != MDB_NOTFOUND:
            check(code)
        return sorted(found)

    def counters(self):
        cdef Counters counters
        self.check_open()
        check(counters_load(self.txn, self.environment.meta, &counters))
        return counters.next_group, counters.deleted_index

    def members(self):
        cdef MDB_val key
        members_key(&key)
        return _record(self, &key)

    def cluster_role(self):
        cdef MDB_val key
        role_key(&key)
        return _record(self, &key)

    def last_backup(self):
        cdef MDB_val key
        last_backup_key(&key)
        return _record(self, &key)

    def undo_points(self):
        cdef MDB_val key
        undo_points_key(&key)
        return _record(self, &key)

    def marks(self, uint64_t group_id, uint64_t index):
        self.check_open()
        return outcomes_between(self.txn, self.environment.meta, MARKS, group_id, index, index).get(index, b"")

    def restoring(self, uint64_t group_id, uint64_t slot=0):
        cdef Restoring found
        self.check_open()
        cdef int code = restoring_load(self.txn, self.environment.meta, in_slot(group_id, slot), &found)
        if code == MDB_NOTFOUND:
            return None
        check(code)
        return RestoreState(found.id[:RESTORE_ID_SIZE], found.position, found.table.key_count, found.table.id,
                            found.purpose, found.revision_floor, found.table.byte_count)

    def staged_state(self, uint64_t group_id):
        cdef Buffer state = [NULL, 0, 0]
        self.check_open()
        try:
            check(staging_encode(self.txn, self.environment.meta, group_id, &state))
            return PyBytes_FromStringAndSize(<char *>state.data, state.size)
        finally:
            buffer_free(&state)

    def last_restored_key(self, uint64_t group_id):
        cdef uint8_t[TABLE_ID_SIZE] scratch
        cdef MDB_cursor *cursor = NULL
        cdef MDB_val key, value
        cdef Restoring found
        self.check_open()
        check(restoring_load(self.txn, self.environment.meta, group_id, &found))
        if found.table.key_count == 0:
            return b""
        number_write(scratch, found.table.id + 1)
        key.mv_data, key.mv_size = scratch, TABLE_ID_SIZE
        check(cursor_open(self.txn, self.environment.data, &cursor))
        cdef int code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        if code == 0 or code == MDB_NOTFOUND:
            code = cursor_get(cursor, &key, &value, MDB_PREV if code == 0 else MDB_LAST)
        cursor_close(cursor)
        check(code)
        return (<char *>key.mv_data)[TABLE_ID_SIZE:key.mv_size]

    def deleted_keys(self, uint64_t group_id, uint64_t first, uint64_t last):
        self.check_open()
        return outcomes_between(self.txn, self.environment.meta, DELETED_KEYS, group_id, first, last)

    def history(self, uint64_t group_id):
        cdef History found
        self.check_open()
        check(history_load(self.txn, self.environment.meta, group_id, &found))
        return HistoryState(found.outcomes_after, found.changes_after)

    def compacted_revision(self, uint64_t group_id):
        cdef History found
        self.check_open()
        check(history_load(self.txn, self.environment.meta, group_id, &found))
        return found.compacted_revision

    def swap(self, uint64_t group_id, uint64_t index):
        self.check_open()
        return outcomes_between(self.txn, self.environment.meta, SWAP, group_id, index, index).get(index, b"")

    def check_intact(self, uint64_t table_id):
        check(TABLE_DAMAGED if damage_covers(self.environment.damage.words, table_id) else 0)

    def scan(self, uint64_t table_id, query not None, uint32_t number=3, uint64_t revision=0,
             bint with_leases=False):
        """Return a RangeScan; *query* has the fields of a validated RangeRequest.

        *number* is the field number of each KeyValue in the pages.
        """
        return RangeScan(self, table_id, query, number, revision, with_leases)

    def transact(self, uint64_t table_id, bytes message not None):
        """Run a ReadTxn to completion and return its result."""
        from regatta.storage._reads import ReadTxn  # imported here, since it imports this module
        read = ReadTxn(self, table_id, message)
        read.work(FOREVER_NS)
        return read.result()

    def hash(self):
        """Run a HashScan to completion and return its result."""
        from regatta.storage._reads import HashScan
        read = HashScan(self)
        read.work(FOREVER_NS)
        return read.result()


def stored_table(bytes key not None, bytes record not None):
    """Return the TableState in a group's record. Raises DataLoss if there is none."""
    cdef MDB_val stored_key, stored
    cdef Group group
    stored_key.mv_data, stored_key.mv_size = <char *>key, len(key)
    stored.mv_data, stored.mv_size = <char *>record, len(record)
    check(group_parse(&stored_key, &stored, &group))
    return _table_state(&group)


cdef object _table_state(const Group *group):
    name = PyBytes_FromStringAndSize(<char *>group.name, group.name_size)
    return TableState(name, group.id, group.applied_index, group.applied_term,
                      group.table.id, group.table.key_count, group.table.byte_count,
                      PyBytes_FromStringAndSize(<char *>group.membership, group.membership_size),
                      group.first_index, group.closed_index, group.incarnation[:INCARNATION_SIZE],
                      _table_meta(&group.meta), era_state(&group.local.era), group.local.hold,
                      bool(group.local.has_live_copy), group.table.logical_bytes,
                      group.table.is_estimate,
                      table_meta.LastWrite(group.last_write.revision, group.last_write.written_ms), table_meta.LastWrite(group.inherited_write.revision, group.inherited_write.written_ms),
                      group.table.stored_bytes, group.table.compression != COMPRESSION_NONE)


cdef bytes _record(ReadSnapshot snapshot, MDB_val *key):
    cdef MDB_val value
    snapshot.check_open()
    cdef int code = get(snapshot.txn, snapshot.environment.meta, key, &value)
    if code == MDB_NOTFOUND:
        return b""
    check(code)
    return PyBytes_FromStringAndSize(<char *>value.mv_data, <Py_ssize_t>value.mv_size)


cdef object era_state(const Era *era):
    return eras.Era(era.floor, era.floor_ms, era.changed, era.changed_ms, era.byte_count)


cdef object _table_meta(const TableMeta *meta):
    if not (meta.role or meta.promotion.revision or meta.revision_offset or meta.quota_keys
            or meta.options.history_retention_ms or meta.options.quota_bytes or meta.key_space.changed
            or meta.is_hidden or meta.has_logical_quota):
        return table_meta.DEFAULT
    upstream = promotion = None
    if meta.role == ROLE_FOLLOWED:
        upstream = table_meta.Upstream(
            meta.upstream.cluster[:CLUSTER_ID_SIZE] if meta.upstream.revision else b"",
            meta.upstream.revision, meta.upstream.checksum, <bint>meta.upstream.has_diverged,
            <bint>meta.upstream.was_own, <bint>meta.upstream.is_held, <bint>meta.upstream.needs_copy)
    if meta.promotion.revision:
        promotion = table_meta.Promotion(meta.promotion.revision, meta.promotion.last_index,
                                         meta.promotion.floor)
    options = table_meta.TableOptions(meta.options.history_retention_ms, meta.options.quota_bytes, meta.quota_keys)
    return table_meta.TableMeta(meta.role, upstream, promotion, meta.revision_offset, options,
                                table_meta.KeySpaceState(meta.key_space.changed, meta.key_space.compacted),
                                <bint>meta.is_hidden, <bint>meta.has_logical_quota)


cdef object _position(const SourcePosition *position):
    topic = PyBytes_FromStringAndSize(<char *>position.topic, position.topic_size)
    topic_id = PyBytes_FromStringAndSize(<char *>position.topic_id, position.topic_id_size)
    return Position(topic.decode("ascii"), position.partition, position.next, position.applied,
                    position.skipped, topic_id, position.leader_epoch, position.complete_ms,
                    position.ttl_ms, position.settings, position.decoding, position.source_table,
                    position.gap_revision, position.gap_end, position.loss_revision, position.needs_refill)


@cython.final
cdef class RangeScan:
    """Reads a range from one snapshot page by page, in time slices."""

    cdef readonly ReadSnapshot snapshot
    cdef object query_bytes     # keeps the bytes alive that the C query points into
    cdef Scan scan
    cdef Buffer page
    cdef bytes encoded          # the page, if a thread has completed it
    cdef uint32_t number
    cdef int state

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id, query, uint32_t number,
                  uint64_t revision, bint with_leases=False):
        cdef Past past = Past(snapshot.txn, snapshot.environment.history, table_id, revision, 0)
        cdef Query asked
        cdef MDB_cursor *cursor = NULL
        cdef bytes key = query.key
        cdef bytes range_end = query.range_end
        self.snapshot = snapshot
        self.query_bytes = key, range_end
        self.number = number
        asked.key.data, asked.key.size = <const uint8_t *><char *>key, len(key)
        asked.range_end.data, asked.range_end.size = <const uint8_t *><char *>range_end, len(range_end)
        asked.limit = query.limit
        asked.keys_only, asked.count_only = query.keys_only, query.count_only
        asked.min_mod_revision, asked.max_mod_revision = query.min_mod_revision, query.max_mod_revision
        asked.min_create_revision = query.min_create_revision
        asked.max_create_revision, asked.with_leases = query.max_create_revision, with_leases
        snapshot.check_open()
        check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
        scan_begin(&self.scan, &asked, table_id, cursor)
        scan_look_back(&self.scan, &past)

    def __dealloc__(self):
        scan_end(&self.scan)
        if self.scan.cursor != NULL:
            cursor_close(self.scan.cursor)
        buffer_free(&self.page)

    def end_page_after(self, size_t visits):
        """End the page once it has visited that many keys, even if it is not full."""
        self.scan.visits_left = visits

    def step(self):
        """Continue the page for one slice of the event loop. Returns True when it is complete."""
        self.snapshot.check_open()
        self.state = scan_step(&self.scan, &self.page, self.number, slice_pairs, slice_bytes)
        return self._page_complete()

    def finish_page(self):
        """Complete the page, without the GIL; for other threads."""
        return self.work(FOREVER_NS)

    def work(self, int64_t slice_ns):
        """Continue the page for *slice_ns*, without the GIL. Returns True when it is complete.

        It also returns True when the snapshot is cancelled.
        """
        cdef int64_t until_ns
        self.snapshot.check_open()
        with nogil:
            until_ns = now_ns() + slice_ns
            while not self.snapshot.cancelled:
                self.state = scan_step(&self.scan, &self.page, self.number, slice_pairs, slice_bytes)
                if self.state != SCAN_PAUSED or now_ns() >= until_ns:
                    break
        if not self._page_complete():
            return self.snapshot.cancelled
        self.encoded = bytes_of(&self.page)
        return True

    def take_page(self):
        """Return (encoded KeyValues, their count, whether more exist) and start the next page."""
        encoded, self.encoded = self.encoded or bytes_of(&self.page), None
        count = self.scan.count
        self.page.size = 0
        scan_next_page(&self.scan)
        return encoded, count, self.state == SCAN_PAGE or bool(self.scan.more)

    @property
    def exhausted(self):
        """Whether the page taken last was the last one of the range."""
        return self.state == SCAN_END

    @property
    def next_key(self):
        """The key at which the next page begins, unless the range is exhausted."""
        self.snapshot.check_open()
        if self.state != SCAN_PAGE:
            return None
        cdef Slice key = user_key(&self.scan.key)
        return key.data[:key.size]

    def _page_complete(self):
        if self.state == SCAN_DAMAGED:
            check(CATALOGUE_DAMAGED)
        if self.state == SCAN_FAILED:
            check(self.scan.error)
        return self.state != SCAN_PAUSED


cdef bint indicates_damage(int code) noexcept nogil:
    # After a damaged page, all further calls in the same transaction fail.
    return code in (MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_CURSOR_FULL, MDB_BAD_TXN,
                    MDB_INCOMPATIBLE, MDB_INVALID)


cdef int check(int code) except -1:
    if code == 0:
        return 0
    if code == MDB_READERS_FULL:
        raise ResourceExhausted("too many concurrent reads: retry later", reason=Reason.OVERLOADED)
    if code in (CATALOGUE_DAMAGED, RECORD_DAMAGED, UNDO_DAMAGED):
        raise DataLoss("a stored record is damaged")
    if code == DICTIONARY_DAMAGED:
        raise DataLoss("the table's compression dictionary is damaged: delete all its keys, or restore the node "
                       "from a backup")
    if indicates_damage(code):
        raise DataLoss("a page of the database is damaged")
    if code == TABLE_DAMAGED:
        raise DataLoss("pages of this table are damaged: delete all its keys, or restore the node "
                       "from a backup")
    raise Internal(f"read failed: {error_text(code).decode()}")
