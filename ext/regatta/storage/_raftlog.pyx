"""The durable log of all Raft groups of a node: a journal in front of an LMDB environment.

``data``: group id and index (8 bytes each, big-endian) -> checksum, kind, term, payload. ``meta``:
``s`` + group id -> the group's hard state and how far its log is compacted; ``journal`` -> the
journal's id, and the position from which to replay it.

Items are durable once they are in the journal. They are written to the environment later, without a
sync. A checkpoint of the environment frees the part of the journal before it.

An item is one change of one group's log, such as an entry, a hard state or a truncation. The items
of all groups form one sequence, so a count names a prefix of it, and serves as a ticket. Except
during `replay`:

    done <= durable.count <= queued

*queued* items were accepted, *durable.count* are synced in the journal, and *done* are also in the
environment.

Invariants:

- Items become durable in the order in which they were queued, across all groups. A crash keeps a
  prefix, which may end within the items of one Raft append. Callers rely on this order instead of
  waiting between two writes.
- An item is in the journal before it is in the environment.
- Each transaction stores *position*, the first item that it lacks. So every state of the
  environment, together with the journal from its position on, is the whole log.
- The journal is freed only up to the position in the last checkpoint, since a restart returns to
  that checkpoint.
- Reads see only the environment, which may still lack new entries or have replaced ones.
  `GroupLog.readable` says how far it is current, and `StableLog` keeps later entries in memory.
- `replay` runs at startup, on an object that is not used afterwards. It ends with a checkpoint that
  begins a new epoch, so the remains of a torn batch can never pass for new data.

Threads: the event loop queues items, and owns each GroupLog. The log thread writes the journal and
the environment, and owns *position*, *journal_batches* and the fields on late items. Checkpoints
run on a thread of their own, or on the log thread if the journal is full; *checkpointing* keeps the
two apart. Each read has its own transaction.
"""
cimport cython
from libc.errno cimport ENOSPC
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy, memset
from posix.unistd cimport usleep

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.raft._message cimport Entry, HardState, entry_new, entry_size, hard_state_new
from regatta.raft._stable cimport Backing
from regatta.storage._durable cimport DurableCount
from regatta.storage._env cimport (
    Environment, cursor_close, cursor_delete, cursor_get, cursor_open, cursor_put, delete, error_text,
    leaves_drop, put, txn_abort, txn_begin,
)
from regatta.storage._journal cimport JOURNAL_FULL, Journal
from regatta.storage._lanes cimport Item, item_data, item_size, lanes_add
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_LAST, MDB_NEXT, MDB_NOTFOUND, MDB_PAGE_NOTFOUND, MDB_PREV, MDB_RDONLY,
    MDB_RESERVE, MDB_SET_RANGE, MDB_cursor, MDB_txn, MDB_val,
)
from regatta.storage._log_reader cimport (
    ENTRY_DAMAGED, ENTRY_KEY_SIZE, ENTRY_MISSING, EntryHead, LogReader, StoredEntry, log_begin,
    log_end, log_next,
)
from regatta.storage._read_ahead cimport read_heads_only
from regatta.storage._record cimport number_read, number_write, stored_checksum, checksum_matches
from regatta.storage._scouting cimport scout_deletes
from regatta.storage._writer_thread cimport (
    ITEM_UNDONE, JOURNAL_GONE, RETRY_WAIT_US, BatchWriter, load_acquire, store_release, store_release_int,
)

import secrets
import threading
from pathlib import Path
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.raft._stable import DamagedEntry
from regatta.storage import journal as journals
from regatta.storage.checkpointer import transient_errnos

cdef enum:
    ITEM_ENTRY = 1
    ITEM_STATE = 2
    ITEM_TRUNCATE = 3
    ITEM_COMPACT = 4
    ITEM_RESET = 5
    ITEM_REMOVE = 6

cdef struct StateRecord:
    uint32_t checksum           # covers the key and everything after this field
    uint32_t reserved
    uint64_t term
    uint64_t vote               # node id, 0 for none
    uint64_t commit
    uint64_t compacted_index    # entries up to here are removed; 0 for none
    uint64_t compacted_term

cdef struct JournalRecord:      # the position from which to replay the journal
    uint32_t checksum           # covers the key and everything after this field
    uint32_t reserved
    uint8_t[16] identity        # id of the journal
    uint64_t epoch
    uint64_t page
    uint64_t done               # items of that page's batch that are already in the environment

cdef struct JournalBatch:       # a journal batch that is not yet completely in the environment
    uint64_t page               # where it begins
    uint64_t begin              # the number of items before it
    uint64_t end                # the number of items up to its end

cdef enum:
    STATE_KEY_SIZE = 9
    JOURNAL_KEY_SIZE = 7
    JOURNAL_BATCHES_MAX = 1024  # a power of two

cdef size_t late_bytes_max = limits.log_late_bytes_max
cdef int64_t late_ns_max = int(limits.log_late_s_max * 1e9)

cdef uint64_t NO_INDEX = <uint64_t>-1
cdef char *journal_key = "journal"
JOURNAL_KEY = <bytes>journal_key


class GroupState(NamedTuple):
    """The hard state of a group, and where its log begins."""

    term: int
    vote: int = 0
    commit: int = 0
    compacted_index: int = 0
    compacted_term: int = 0


class JournalPosition(NamedTuple):
    """The position from which to replay a journal. See the stub."""

    identity: bytes
    epoch: int
    page: int
    done: int


class LogItem(NamedTuple):
    """A change of a group's log in the journal. See the stub."""

    kind: int
    group: int
    entry_index: int
    term: int
    state: GroupState | None


ENTRY, STATE, TRUNCATE = ITEM_ENTRY, ITEM_STATE, ITEM_TRUNCATE
COMPACT, RESET, REMOVE = ITEM_COMPACT, ITEM_RESET, ITEM_REMOVE


cdef inline void entry_key(uint8_t *key, uint64_t group, uint64_t index) noexcept nogil:
    number_write(key, group)
    number_write(key + 8, index)


cdef inline void state_key(uint8_t *key, uint64_t group) noexcept nogil:
    key[0] = c's'
    number_write(key + 1, group)


cdef size_t whole_item(const uint8_t *data, size_t size) noexcept nogil:
    """Return the size of an item with its data, 0 if it is incomplete or malformed."""
    cdef const Item *item = <const Item *>data
    if size < sizeof(Item) or item.size > size - sizeof(Item) or item_size(item) > size:
        return 0
    if not ITEM_ENTRY <= item.kind <= ITEM_REMOVE or (
            item.kind in (ITEM_STATE, ITEM_COMPACT, ITEM_RESET) and item.size != sizeof(StateRecord)):
        return 0
    return item_size(item)


cdef object state_of(const void *data):
    cdef StateRecord record
    memcpy(&record, data, sizeof(record))
    return GroupState(record.term, record.vote, record.commit, record.compacted_index,
                      record.compacted_term)


def stored_state(bytes record not None):
    """Return the GroupState in a group's record, whose checksum was verified."""
    if len(record) != sizeof(StateRecord):
        raise ValueError(f"invalid group state size: {len(record)} bytes")
    return state_of(<const char *>record)


def stored_position(bytes record not None):
    """Return the JournalPosition in the record of a journal, whose checksum was verified."""
    cdef JournalRecord position
    if len(record) != sizeof(position):
        raise ValueError(f"invalid journal position size: {len(record)} bytes")
    memcpy(&position, <const char *>record, sizeof(position))
    return JournalPosition(position.identity[:16], position.epoch, position.page, position.done)


def items_of(bytes batch not None):
    """Return a LogItem for each item of a batch of the journal."""
    cdef const uint8_t *data = <const uint8_t *><char *>batch
    cdef const Item *item
    cdef size_t taken, offset = 0, size = len(batch)
    found = []
    while offset < size:
        item = <const Item *>(data + offset)
        taken = whole_item(data + offset, size - offset)
        if taken == 0:
            raise ValueError("malformed journal item")
        state = state_of(item_data(item)) if item.kind in (ITEM_STATE, ITEM_COMPACT, ITEM_RESET) else None
        found.append(LogItem(item.kind, item.group, item.index, item.term, state))
        offset += taken
    return found


@cython.final
cdef class RaftLog(BatchWriter):
    """The log of every group. See the stub."""

    cdef uint64_t kept_group    # group whose compacted entries stay on a damaged page, or 0
    cdef MDB_cursor *appending  # of the current transaction, or NULL; it saves the search for each entry
    cdef Journal journal
    cdef JournalRecord position  # the stored position from which to replay the journal
    # A ring of the batches numbered *journal_batches_done* to *journal_batches_count*.
    cdef JournalBatch journal_batches[JOURNAL_BATCHES_MAX]
    cdef uint64_t journal_batches_done, journal_batches_count
    cdef uint64_t journaled     # items written to the journal since startup
    cdef readonly DurableCount durable      # the same, for other threads
    # Items not yet in the environment: their total size, and the deadline for writing them.
    cdef size_t late_bytes
    cdef int64_t late_until_ns
    cdef uint64_t discarding_ticket     # *queued* after the last item that discards uncommitted entries
    cdef object checkpointing   # a lock

    def __cinit__(self, Environment environment not None, int wake_descriptor):
        self.in_one_lane = True     # so that one count identifies the durable items
        self.batch_ns_max = int(limits.log_batch_fill_s_max * 1e9)
        self.checkpointing = threading.Lock()
        self.durable = DurableCount()
        if not self._load_position():
            self.position.epoch = 1
            identity = secrets.token_bytes(sizeof(self.position.identity))
            memcpy(self.position.identity, <const char *>identity, sizeof(self.position.identity))
            journals.make(self._journal_path(), identity)
            self._store_position()
        self.journal = Journal(self._journal_path(), self.position.identity[:16], self.position.epoch,
                               environment.sync_time)

    def _journal_path(self):
        return Path(self.environment.path) / journals.file_name

    cdef bint _load_position(self) except -1:
        """Load *position*. Returns False if there is no journal yet."""
        cdef MDB_val key, value
        cdef bytes stored = self.environment.read_meta(JOURNAL_KEY)
        if stored is None:
            return False
        key.mv_data, key.mv_size = journal_key, JOURNAL_KEY_SIZE
        value.mv_data, value.mv_size = <char *>stored, len(stored)
        if value.mv_size != sizeof(self.position) or not checksum_matches(&key, &value):
            raise self._damaged("invalid journal position")
        memcpy(&self.position, value.mv_data, sizeof(self.position))
        return True

    def _store_position(self):
        """Store *position*, with a checkpoint."""
        cdef MDB_val key, value
        self._encode_position(&key, &value)
        self.environment.write_meta({JOURNAL_KEY: (<char *>value.mv_data)[:value.mv_size]})

    cdef void _encode_position(self, MDB_val *key, MDB_val *value) noexcept nogil:
        """Set *key* and *value* to the record of *position*, with its checksum."""
        key.mv_data, key.mv_size = journal_key, JOURNAL_KEY_SIZE
        value.mv_data, value.mv_size = &self.position, sizeof(self.position)
        self.position.checksum = stored_checksum(key, value)

    # Startup.

    def replay(self):
        """Write the journal's items to the environment, and begin an empty journal."""
        cdef uint64_t page = self.position.page
        cdef int code = 0
        self.closed = True          # don't wait if the disk is full
        while code == 0:
            found = self.journal.read(page)
            if found is None:
                break
            items, self.journal.next_page = found
            code = self._queue_replayed(items, page)
            page = self.journal.next_page
        while code == 0 and self.lanes.count:
            code = self._write_batch()
        if code != 0:
            raise StartError(f"cannot replay the journal in {self.environment.path}: "
                             f"{error_text(code).decode()}", "free up disk space and restart")
        self.position.epoch += 1
        self.position.page = self.position.done = 0
        try:
            self._store_position()
        except StartError as error:
            raise StartError(f"a write failed: {error}",
                             "restart the node: it will then check every page") from None

    cdef int _queue_replayed(self, bytes items, uint64_t page) except? -1:
        """Queue the items of a batch that the environment lacks. Returns 0 or LMDB's code."""
        cdef Buffer taken
        cdef const uint8_t *data = <const uint8_t *><char *>items
        cdef size_t offset = 0, size = len(items)
        cdef uint64_t skipped = self.position.done if page == self.position.page else 0
        self._check_items(data, size)
        while offset < size and skipped > 0:
            offset += item_size(<const Item *>(data + offset))
            skipped -= 1
        memset(&taken, 0, sizeof(taken))
        if buffer_append(&taken, data + offset, size - offset) < 0:
            raise MemoryError
        return self._queue_batch(taken, page)

    cdef int _check_items(self, const uint8_t *data, size_t size) except -1:
        cdef size_t taken, offset = 0
        while offset < size:
            taken = whole_item(data + offset, size - offset)
            if taken == 0:
                raise self._damaged("malformed journal item")
            offset += taken
        return 0

    # Batches of the journal.

    @property
    def committed(self):
        """The number of durable items, which are in the journal."""
        return load_acquire(&self.durable.count)

    @property
    def entry_bytes_max(self):
        """The size of the largest entry that the journal can hold."""
        return self._entry_bytes_max()

    cdef inline size_t _entry_bytes_max(self) noexcept:
        # Three quarters of the journal. `take_in` writes an entry with up to an eighth before it.
        return 3 * self.journal.batch_bytes_max

    @property
    def has_discarded_entries(self):
        """Whether the environment may still have entries that a leader has replaced."""
        return load_acquire(&self.done) < load_acquire(&self.discarding_ticket)

    @property
    def wants_checkpoint(self):
        """Whether a checkpoint is due, also to free space in the journal before it is full."""
        return self.journal.fullness() > 0.25 or self.environment.checkpoint_is_due()

    cdef int take_in(self, Buffer taken) noexcept nogil:
        """Write a batch to the journal, in parts if it is large."""
        cdef Buffer part
        cdef size_t end, offset = 0
        cdef int code = 0
        if taken.size <= self.journal.batch_bytes_max:
            return self._journal_batch(taken)
        while code == 0 and offset < taken.size:
            end = offset
            while end < taken.size and (end == offset or end - offset < self.journal.batch_bytes_max // 2):
                end += item_size(<const Item *>(taken.data + end))
            memset(&part, 0, sizeof(part))
            while buffer_append(&part, taken.data + offset, end - offset) < 0:
                usleep(RETRY_WAIT_US)
            code = self._journal_batch(part)
            offset = end
        buffer_free(&taken)
        return code

    cdef int _journal_batch(self, Buffer batch) noexcept nogil:
        """Make a batch durable, and queue its items for the environment."""
        cdef uint64_t page = self.journal.next_page
        cdef int64_t begun_ns = now_ns()
        cdef int code = 0
        if batch.size > 0:
            code = self.journal.append(batch.data, batch.size)
            while code == JOURNAL_FULL or (self._may_retry(code) and not self.closed):
                code = self._make_space() if code == JOURNAL_FULL else self._wait(code)
                if code == 0:
                    code = self.journal.append(batch.data, batch.size)
            if code == 0 and not self.journal.is_in_place():
                code = JOURNAL_GONE
            store_release_int(&self.stalled_code, 0)
        if code != 0 or batch.size == 0:
            lanes_add(&self.lanes, batch, True)
            return code
        code = self._queue_batch(batch, page)
        self.count_batch(now_ns() - begun_ns)
        if not self.durable.move(self.journaled):
            self._wake()        # otherwise the data thread has waited, and will wake the event loop
        return code

    cdef bint _may_retry(self, int code) noexcept nogil:
        return code != 0 and self.environment.may_retry(code)

    cdef int _wait(self, int code) noexcept nogil:
        """Wait a moment for disk space."""
        store_release_int(&self.stalled_code, code)
        self._wake()
        usleep(RETRY_WAIT_US)
        return 0

    cdef int _make_space(self) noexcept nogil:
        """Free the journal with a checkpoint of all its items. Returns 0 or an error code."""
        cdef int code = 0
        while code == 0 and self.lanes.count:
            code = self._write_batch()
        if code != 0:
            return code
        with gil:
            try:
                self.checkpoint()
                return 0
            except OSError as error:
                code = error.errno if error.errno not in transient_errnos else 0
            except MemoryError:
                code = 0
        return code if code != 0 or self.closed else self._wait(ENOSPC)

    cdef int _queue_batch(self, Buffer batch, uint64_t page) noexcept nogil:
        """Queue a batch's items for the environment. It begins on *page* of the journal."""
        cdef JournalBatch *last
        cdef size_t before
        cdef int code = 0
        while code == 0 and self.journal_batches_count - self.journal_batches_done == JOURNAL_BATCHES_MAX:
            code = self._write_batch()
            self._drop_journal_batches()
        before = self.lanes.count
        if before == 0:
            self.late_until_ns = now_ns() + late_ns_max
        self.late_bytes += batch.size
        lanes_add(&self.lanes, batch, True)
        last = &self.journal_batches[self.journal_batches_count & (JOURNAL_BATCHES_MAX - 1)]
        last.page, last.begin = page, self.journaled
        self.journaled += self.lanes.count - before
        last.end = self.journaled
        self.journal_batches_count += 1
        return code

    cdef void _drop_journal_batches(self) noexcept nogil:
        """Drop the batches that are in the environment."""
        while (self.journal_batches_done < self.journal_batches_count
                and self.journal_batches[self.journal_batches_done & (JOURNAL_BATCHES_MAX - 1)].end <= self.done):
            self.journal_batches_done += 1

    cdef int64_t linger_ns(self) noexcept nogil:
        return 0 if self.late_bytes > late_bytes_max else self.late_until_ns - now_ns()

    cdef int after_commit(self) noexcept nogil:
        self.late_bytes -= self.batch_size
        return 0

    cdef void after_abort(self) noexcept nogil:
        self.appending = NULL       # LMDB has freed it

    cdef void _close_appending(self) noexcept nogil:
        if self.appending != NULL:
            cursor_close(self.appending)
        self.appending = NULL

    cdef void after_batch(self, int64_t took_ns) noexcept nogil:
        pass                        # a batch is counted when it is in the journal

    cdef int before_commit(self, MDB_txn *txn, size_t tried) noexcept nogil:
        """Store the position from which to replay the journal after this commit."""
        cdef MDB_val key, value
        cdef uint64_t done = self.done + tried
        cdef uint64_t number
        cdef JournalBatch *batch
        self._close_appending()
        self._drop_journal_batches()
        self.position.page, self.position.done = self.journal.next_page, 0
        for number in range(self.journal_batches_done, self.journal_batches_count):
            batch = &self.journal_batches[number & (JOURNAL_BATCHES_MAX - 1)]
            if batch.end > done:
                self.position.page, self.position.done = batch.page, done - batch.begin
                break
        self._encode_position(&key, &value)
        return put(txn, self.environment.meta, &key, &value, 0)

    def checkpoint(self):
        """Make a checkpoint, and free the part of the journal before it; see BatchWriter."""
        cdef JournalRecord found
        with nogil:
            self._wait_for_late()
        with self.checkpointing:    # the log thread also checkpoints when the journal is full
            done = BatchWriter.checkpoint(self)
            stored = self.environment.read_checkpoint(JOURNAL_KEY)
            if stored is not None and len(stored) == sizeof(found):
                memcpy(&found, <const char *>stored, sizeof(found))
                self.journal.release(found.page)
        return done

    cdef void _wait_for_late(self) noexcept nogil:
        """Wait briefly until the environment has all items that are now in the journal."""
        cdef uint64_t journaled = load_acquire(&self.durable.count)
        cdef int64_t until_ns = now_ns() + 4 * late_ns_max
        while load_acquire(&self.done) < journaled and now_ns() < until_ns:
            usleep(1000)

    def group(self, uint64_t group, state=None):
        """Return the log of one group; *state* is its value in `states`, None if it has none."""
        return GroupLog(self, group, GroupState(0) if state is None else state)

    cdef int write_item(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef int code
        if item.kind == ITEM_ENTRY:
            return self._write_entry(txn, item)
        if item.kind == ITEM_TRUNCATE:
            return self._delete_entries(txn, item.group, item.index, NO_INDEX)
        if item.kind == ITEM_REMOVE:
            code = self._remove_state(txn, item.group)
            return self._delete_entries(txn, item.group, 0, NO_INDEX) if code == 0 else code
        code = self._write_state(txn, item.group, <const StateRecord *>item_data(item))
        if code == 0 and item.kind == ITEM_COMPACT and item.group != self.kept_group:
            code = self._delete_entries(txn, item.group, 0, item.index)
            if code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND:
                # The entries are no longer needed, so leave them in place.
                self.kept_group = item.group
                code = ITEM_UNDONE
        elif code == 0 and item.kind == ITEM_RESET:
            code = self._delete_entries(txn, item.group, 0, NO_INDEX)
        return code

    cdef int _write_entry(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef uint8_t[ENTRY_KEY_SIZE] key_bytes
        cdef MDB_val key, value
        cdef EntryHead head
        cdef int code
        entry_key(key_bytes, item.group, item.index)
        key.mv_data, key.mv_size = key_bytes, ENTRY_KEY_SIZE
        value.mv_data, value.mv_size = NULL, sizeof(EntryHead) + item.size
        code = 0 if self.appending else cursor_open(txn, self.environment.data, &self.appending)
        code = code or cursor_put(self.appending, &key, &value, MDB_RESERVE)
        if code != 0:
            return code
        head.checksum, head.kind, head.term = 0, item.entry_kind, item.term
        memcpy(value.mv_data, &head, sizeof(head))
        memcpy(<uint8_t *>value.mv_data + sizeof(head), item_data(item), item.size)
        head.checksum = stored_checksum(&key, &value)
        memcpy(value.mv_data, &head.checksum, sizeof(head.checksum))
        return 0

    cdef int _write_state(self, MDB_txn *txn, uint64_t group, const StateRecord *state) noexcept nogil:
        cdef uint8_t[STATE_KEY_SIZE] key_bytes
        cdef StateRecord record = state[0]
        cdef MDB_val key, value
        state_key(key_bytes, group)
        key.mv_data, key.mv_size = key_bytes, STATE_KEY_SIZE
        value.mv_data, value.mv_size = &record, sizeof(record)
        record.checksum = stored_checksum(&key, &value)
        return put(txn, self.environment.meta, &key, &value, 0)

    cdef int _remove_state(self, MDB_txn *txn, uint64_t group) noexcept nogil:
        cdef uint8_t[STATE_KEY_SIZE] key_bytes
        cdef MDB_val key
        state_key(key_bytes, group)
        key.mv_data, key.mv_size = key_bytes, STATE_KEY_SIZE
        cdef int code = delete(txn, self.environment.meta, &key)
        return 0 if code == MDB_NOTFOUND else code

    cdef int _delete_entries(self, MDB_txn *txn, uint64_t group, uint64_t first,
                             uint64_t last) noexcept nogil:
        cdef uint8_t[ENTRY_KEY_SIZE] first_bytes
        cdef uint8_t[ENTRY_KEY_SIZE] last_bytes
        cdef MDB_cursor *cursor = NULL
        cdef MDB_val key, value, end = MDB_val(ENTRY_KEY_SIZE, &last_bytes[0])
        cdef Py_ssize_t scouted = 0
        cdef size_t dropped = 0, left = <size_t>-1
        self._close_appending()     # leaves_drop needs the only cursor
        cdef int code = cursor_open(txn, self.environment.data, &cursor)
        if code != 0:
            return code
        read_heads_only(True)
        entry_key(first_bytes, group, first)
        entry_key(last_bytes, group, last)
        key.mv_data, key.mv_size = first_bytes, ENTRY_KEY_SIZE
        code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
        while code == 0 and memcmp(key.mv_data, last_bytes, ENTRY_KEY_SIZE) <= 0:
            code = (scout_deletes(cursor, &key, &end, left, &scouted)
                    or leaves_drop(cursor, &end, &dropped, &left, NULL, NULL))
            if dropped:
                key = MDB_val(ENTRY_KEY_SIZE, &first_bytes[0])
                code = code or cursor_get(cursor, &key, &value, MDB_SET_RANGE)
            else:
                code = code or cursor_delete(cursor) or cursor_get(cursor, &key, &value, MDB_NEXT)
            scouted -= max(dropped, <size_t>1)
        read_heads_only(False)
        cursor_close(cursor)
        return 0 if code == MDB_NOTFOUND else code

    def states(self):
        """Return {group id: GroupState} as stored. Raises StartError for a damaged record."""
        cdef MDB_cursor *cursor = NULL
        cdef MDB_txn *txn = NULL
        cdef MDB_val key, value
        found = {}
        self._begin(&txn)
        try:
            cursor_open(txn, self.environment.meta, &cursor)
            key.mv_data, key.mv_size = <char *>b"s", 1
            code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
            while code == 0 and (<uint8_t *>key.mv_data)[0] == c's' and key.mv_size == STATE_KEY_SIZE:
                group = number_read(<uint8_t *>key.mv_data + 1)
                if value.mv_size != sizeof(StateRecord) or not checksum_matches(&key, &value):
                    raise self._damaged(f"the state of group {group}")
                found[group] = state_of(value.mv_data)
                code = cursor_get(cursor, &key, &value, MDB_NEXT)
            if code != 0 and code != MDB_NOTFOUND:
                raise self._damaged(error_text(code).decode())
        finally:
            if cursor != NULL:
                cursor_close(cursor)
            txn_abort(txn)
        return found

    def last_index(self, uint64_t group):
        """Return the index of a group's last entry, or 0 if it has none."""
        cdef uint8_t[ENTRY_KEY_SIZE] key_bytes
        cdef MDB_cursor *cursor = NULL
        cdef MDB_txn *txn = NULL
        cdef MDB_val key, value
        cdef uint64_t found = 0
        cdef int code
        self._begin(&txn)
        code = cursor_open(txn, self.environment.data, &cursor)
        if code == 0:
            entry_key(key_bytes, group + 1, 0)
            key.mv_data, key.mv_size = key_bytes, ENTRY_KEY_SIZE
            code = cursor_get(cursor, &key, &value, MDB_SET_RANGE)
            code = cursor_get(cursor, &key, &value, MDB_LAST if code == MDB_NOTFOUND else MDB_PREV)
            if code == 0 and number_read(<uint8_t *>key.mv_data) == group:
                found = number_read(<uint8_t *>key.mv_data + 8)
            cursor_close(cursor)
        txn_abort(txn)
        if code != 0 and code != MDB_NOTFOUND:
            raise self._damaged(error_text(code).decode())
        return found

    def read(self, uint64_t group, uint64_t low, uint64_t high, uint64_t bytes_max):
        """Return a group's durable entries in [low, high) or up to the last, oldest first.

        Stops before their total encoded size exceeds *bytes_max*, but returns at least one entry if
        any exists. Raises StartError if an entry is damaged or missing.
        """
        cdef LogReader reader
        cdef StoredEntry stored
        cdef Entry entry
        cdef uint64_t size = 0
        found = []
        cdef int code = log_begin(&reader, self.environment, group, low)
        try:
            while code == 0 and reader.index < high:
                code = log_next(&reader, &stored)
                if code != 0:
                    break
                entry = entry_new(stored.term, stored.index, <int>stored.kind,
                                  PyBytes_FromStringAndSize(<char *>stored.data.data,
                                                            <Py_ssize_t>stored.data.size))
                size += entry_size(entry)
                if size > bytes_max and found:
                    break
                found.append(entry)
        finally:
            log_end(&reader)
        if code == ENTRY_DAMAGED:
            raise self._damaged(f"entry {reader.index} of group {group}", DamagedEntry)
        if code == ENTRY_MISSING:
            raise self._damaged(f"entry {reader.index} of group {group} is missing")
        if code != 0 and code != MDB_NOTFOUND:
            raise self._damaged(error_text(code).decode())
        return found

    cdef int _begin(self, MDB_txn **txn) except -1:
        cdef int code = txn_begin(self.environment.env, NULL, MDB_RDONLY, txn)
        if code != 0:
            raise StartError(f"cannot read {self.environment.path}: {error_text(code).decode()}")
        return 0

    def _damaged(self, what, kind=StartError):
        return kind(f"the log in {self.environment.path} is damaged: {what}",
                    "restore both directories from the same backup")


@cython.final
cdef class GroupLog(Backing):
    """One group's part of the node's log: the storage of its StableLog.

    Writes are queued for the log thread, which starts on them at the next `RaftLog.flush`. They are
    durable once `RaftLog.committed` reaches the value that `RaftLog.queued` had after them.
    """

    cdef RaftLog log
    cdef uint64_t group
    cdef StateRecord state      # the state once all queued items are written
    # The environment has the entries up to *readable_index*. It has those up to *next_readable*
    # once the log has committed *next_ticket* items, and those up to *last* after *last_ticket*
    # items.
    cdef uint64_t readable_index, next_readable, last
    cdef uint64_t next_ticket, last_ticket

    def __init__(self, RaftLog log not None, uint64_t group, state not None):
        self.log = log
        self.group = group
        self.state.checksum = self.state.reserved = 0
        (self.state.term, self.state.vote, self.state.commit,
         self.state.compacted_index, self.state.compacted_term) = state
        self.readable_index = NO_INDEX

    cpdef tuple load(self):
        # If all entries are compacted, the log ends with the last of them.
        last = max(self.log.last_index(self.group), self.state.compacted_index)
        hard_state = hard_state_new(self.state.term, self.state.vote, self.state.commit)
        return hard_state, self.state.compacted_index, self.state.compacted_term, last

    cpdef list read(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        return self.log.read(self.group, low, high, bytes_max)

    cpdef void set_hard_state(self, HardState state) except *:
        self.state.term, self.state.vote, self.state.commit = state.term, state.vote, state.commit
        self._queue_with_state(ITEM_STATE, 0)

    cpdef void truncate(self, uint64_t first) except *:
        self.log.enqueue(ITEM_TRUNCATE, 0, self.group, first, 0, NULL, 0)
        self._note_discarded()

    cdef void _note_discarded(self) noexcept:
        store_release(&self.log.discarding_ticket, self.log.queued)

    cpdef uint64_t readable(self) except? 0:
        cdef uint64_t done = load_acquire(&self.log.done)
        if done >= self.next_ticket:
            self.readable_index = max(self.readable_index, self.next_readable)
            self.next_readable, self.next_ticket = self.last, self.last_ticket
        return self.readable_index

    cdef void _note_appended(self, uint64_t first, uint64_t last) noexcept:
        """Record new entries, which may replace others."""
        self.readable_index = min(self.readable_index, first - 1)
        self.next_readable = min(self.next_readable, first - 1)
        self.last, self.last_ticket = last, self.log.queued

    cpdef void append(self, list entries) except *:
        cdef Entry entry
        for entry in entries:
            if len(entry.data) > self.log._entry_bytes_max():
                raise ValueError(f"entry {entry.index} is too large: {len(entry.data)} bytes")
            self.log.enqueue(ITEM_ENTRY, <uint32_t>entry.kind, self.group, entry.index, entry.term,
                             <const uint8_t *><char *>entry.data, <size_t>len(entry.data))
        self._note_appended((<Entry>entries[0]).index, (<Entry>entries[len(entries) - 1]).index)

    cpdef void compact(self, uint64_t index, uint64_t term) except *:
        if index > self.state.compacted_index:
            self.state.compacted_index, self.state.compacted_term = index, term
            self._queue_with_state(ITEM_COMPACT, index)

    cpdef void reset(self, uint64_t index, uint64_t term) except *:
        self.state.compacted_index, self.state.compacted_term = index, term
        self._queue_with_state(ITEM_RESET, 0)
        self._note_discarded()

    cpdef void remove(self) except *:
        self.log.enqueue(ITEM_REMOVE, 0, self.group, 0, 0, NULL, 0)
        self._note_discarded()

    cdef int _queue_with_state(self, uint32_t kind, uint64_t index) except -1:
        """Queue an item that includes the state."""
        return self.log.enqueue(kind, 0, self.group, index, 0,
                                <const uint8_t *>&self.state, sizeof(self.state))
