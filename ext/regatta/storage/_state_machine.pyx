"""The state machine of all groups of a node, which applies committed entries.

The event loop queues items: entries, snapshot chunks, and upkeep such as trimming the history. The
data thread writes them in batches, with one LMDB transaction for each (`storage._writer_thread`).
`storage._commands` executes the command in an entry; this module decides what is stored with it,
and when anyone may see it.

Invariants:

- A group's applied index is stored in the same transaction as the effects and the outcomes of the
  entries up to it. So every read snapshot and every checkpoint has each table as of one index.
- A group's entries are applied in order, and once. One at or below the applied index is skipped.
  A gap is a fatal error.
- A batch becomes visible only when its entries are durable in the log (`before_visible`). A sole
  voter queues entries before that, and a reader must not see a write that a crash would take back.
- A result is published only after its batch is committed. A committed batch cannot be repeated, so
  the memory for its results is reserved before.
- A commit is not synced. After a crash the data returns to its last checkpoint, and the log has to
  supply the rest, so an entry stays in the log until a checkpoint has its effects.
- Replicas that apply the same entries have the same keys, revisions and expiry times. Table ids,
  history and compression are each node's own, and must not affect those.

An error of this node's storage is the exception to the last rule: `refuse_item` rejects the entry
here, although other replicas may apply it. If the cause is damage, reads of the table fail from
then on (`_keep_readers_off`). An unknown command is never skipped: its group stops (`_stop_at`).

An item cannot be rolled back alone. To reject one that has already changed something, `write_item`
notes why and returns ITEM_UNDONE. The transaction is then aborted, and written again up to that
item. So any item may run several times, and `after_abort` must drop all that was derived from the
transaction. What steers the next attempt survives, such as *refusal*, *stops* and the flags that
avoid damaged pages or the history.

Threads: the `def` methods are for other threads than the data thread, and the `cdef` methods that
write a batch run on it, without the GIL. The two sides meet in the queue of BatchWriter, in the
fields that *results_lock* guards, and in single words such as the counters and
*history_bytes_max*. *tables*, *execution*, *refusal* and *stops* belong to the data thread once it
runs.
"""
cimport cython
from libc.errno cimport EINVAL, ENOMEM, ETIMEDOUT
from libc.stddef cimport size_t
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset, strlen

from cpython.bytes cimport PyBytes_FromStringAndSize

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._command cimport (
    COMMAND_PUT, COMMAND_REVOKE_LEASE, COMMAND_TXN, RESULT_REVISION_FIELD, Command, command_decode,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._status cimport status_code
from regatta.base.wire._writer cimport write_varint
from regatta.raft._message cimport Entry
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, MEMBERSHIP_SIZE_MAX, META_GROUP, Group, counters_store, garbage_first,
    garbage_remove,
)
from regatta.storage._catalogue_commands cimport OUTCOMES_OF
from regatta.storage._commands cimport Execution, command_run
from regatta.storage._comparisons cimport Comparisons, comparison_asks
from regatta.storage._compression_state cimport PlainWrites, compression_drop
from regatta.storage._conversion cimport CONVERSION_STEP, SWITCH_OFF, SWITCH_ON, conversion_run
from regatta.storage._damage cimport damage_covers
from regatta.storage._deletions cimport deletions_free, deletions_reset
from regatta.storage._durable cimport DurableCount
from regatta.storage._env cimport Environment, error_text, txn_abort, txn_begin
from regatta.storage._era_commands cimport (
    Trim, history_abandon, history_close_gap, history_discard, history_select, history_trim,
)
from regatta.storage._expiry_index cimport EXPIRIES_OF
from regatta.storage._groups cimport (
    CachedGroup, group_changed, group_find, groups_committed, groups_clear, groups_free,
    groups_store,
)
from regatta.storage._lanes cimport Item, item_data
from regatta.storage._lease_index cimport LEASES_OF
from regatta.storage._lmdb_h cimport (
    MDB_CORRUPTED, MDB_CURSOR_FULL, MDB_NOTFOUND, MDB_PAGE_FULL, MDB_PAGE_NOTFOUND, MDB_RDONLY,
    MDB_TXN_FULL, MDB_txn,
)
from regatta.storage._outcomes cimport (
    DELETED_KEYS, MARKS, MARK_NOTHING, PUT_NOTES, Marks, history_remove, marks_add, marks_free,
    marks_reset, marks_set, outcome_store, outcomes_drop,
)
from regatta.storage._pairs cimport STEP_PAGE_BYTES, CommandStatus, pairs_discard
from regatta.storage._prefetch cimport prefetch_items
from regatta.storage._pthread_h cimport (
    pthread_mutex_destroy, pthread_mutex_init, pthread_mutex_lock, pthread_mutex_t,
    pthread_mutex_unlock,
)
from regatta.storage._recorder cimport recorder_free, recorder_reset
from regatta.storage._replay cimport COMMAND_UNKNOWN
from regatta.storage._staging cimport staging_follow
from regatta.storage._tables cimport Tables
from regatta.storage._transfer_items cimport (
    TRANSFER_OF, STAGED_OF, transfer_add, transfer_end, transfer_install,
)
from regatta.storage._writer_thread cimport ITEM_UNDONE, BatchWriter, load_acquire, store_release

from regatta.base import limits
from regatta.base.error_encoding import pack_status, rejection
from regatta.base.errors import Code, Reason
from regatta.raft._codec import decode_conf_state

cdef enum:
    ITEM_APPLY = 1
    ITEM_MEMBERSHIP = 2
    ITEM_DROP_OUTCOMES = 3
    ITEM_CHUNK = 4
    ITEM_INSTALL = 5
    ITEM_TRANSFER_END = 6
    ITEM_TRIM = 7
    ITEM_HOLD = 8
    ITEM_ABANDON = 9
    ITEM_CONVERT = 10
    NOTES_BYTES_MAX = 1500      # put notes are stored once they fill a good part of a page
    TOUCHED_BYTES_MAX = 16 << 20    # further names and plain writes are dropped until someone takes them
    DISCARD_PAIRS_MAX = 10_000  # records of replaced tables deleted per batch
    DISCARD_TABLE_PAIRS = 10    # each table counts as this many more records
    LIGHT_BYTES_MAX = 16 << 10  # a command up to this size without a range is always quick
    LOG_PATIENCE_NS = 200_000_000   # how long to wait for the log before aborting the batch

transfer_of = TRANSFER_OF
staged_of = STAGED_OF
cdef uint64_t STOPPED = <uint64_t>1 << 63       # OR with a group id: results after unknown commands
stopped = STOPPED
cdef uint64_t TRIMS_OF = <uint64_t>1 << 61      # OR with a group id: the lane that trims its history
cdef uint64_t CONVERSIONS = <uint64_t>1 << 60   # the lane that converts records
step_key_bytes = STEP_PAGE_BYTES

cdef int INTERNAL = Code.INTERNAL
cdef int DATA_LOSS = Code.DATA_LOSS
cdef int TXN_TOO_LARGE = pack_status(Code.RESOURCE_EXHAUSTED, Reason.TXN_TOO_LARGE)
cdef int QUOTA_EXCEEDED = rejection(Code.RESOURCE_EXHAUSTED, Reason.QUOTA_EXCEEDED)
cdef uint32_t UNIMPLEMENTED = Code.UNIMPLEMENTED
cdef size_t batch_bytes_max = limits.commit_batch_bytes_max

cdef struct ResultHead:         # *size* bytes follow: a CommandResult, or the text of an error
    uint32_t code
    uint32_t failure_branch
    uint64_t group
    uint64_t size

cdef struct Stop:               # a group applies nothing from this entry on
    uint64_t group
    uint64_t index

cdef struct Refusal:            # the rejection of an entry, recorded before its batch is retried
    uint64_t group
    uint64_t index              # 0 for none
    bint by_damage              # because of a damaged page
    CommandStatus status

cdef struct QuotaRejection:     # a table and its quotas when these rejected a write
    uint64_t group, index
    uint64_t key_count, byte_count
    uint64_t quota_bytes, quota_keys


@cython.final
cdef class StateMachine(BatchWriter):
    """Applies entries in batches, and stores a group's applied index together with its data.

    Each entry, membership, chunk and installation has one result; those of a group's log keep their
    order. The groups take turns, so that a busy one doesn't delay the others.
    """

    cdef DurableCount log       # None if all entries are durable when they are queued
    cdef int64_t waited_ns      # time that the current batch has waited for the log
    cdef Tables tables
    cdef bint leaves_garbage    # some garbage is on damaged pages and cannot be deleted
    cdef Refusal refusal        # the rejected entry of the current batch, if any
    cdef Buffer stops           # a Stop for each group that has met an unknown command
    cdef Execution execution    # state of the batch being written
    cdef readonly Comparisons comparisons
    cdef Slice comparison       # comparison that ends the current batch; NULL data for none
    cdef uint64_t compared_group, compared_index
    cdef Buffer results         # results of committed batches, until Python takes them
    cdef Buffer touched         # as in Tables, for committed batches
    cdef Buffer plain_writes    # as in the environment's Context, for committed batches
    cdef pthread_mutex_t results_lock   # guards these three, and the next field
    cdef QuotaRejection quota_rejection     # the last one in *quota_group*
    cdef public uint64_t quota_group
    cdef uint64_t notes_group, notes_index      # the last entry that the unstored put notes cover
    cdef uint64_t history_bytes_max     # for the recorder; set by another thread
    cdef bint has_abandoned     # the current transaction has given up the damaged history
    cdef readonly uint64_t abandoned_count, trim_count, conversion_count
    cdef uint64_t batch_trim_count, batch_conversion_count
    cdef readonly uint64_t unconvertible_table      # the last table id whose conversion has met damage

    def __cinit__(self, Environment environment not None, int wake_descriptor):
        cdef MDB_txn *txn = NULL
        cdef uint64_t table
        pthread_mutex_init(&self.results_lock, NULL)
        environment.create_history()
        self.tables.meta, self.tables.damage = environment.meta, environment.damage.words
        self.tables.recorder.history, self.tables.keeps_history = environment.history, True
        self.history_bytes_max = limits.history_bytes_default
        self.execution.env, self.execution.data = environment.env, environment.data
        self.execution.tables = &self.tables
        self.comparisons = Comparisons(environment)
        self.allow_compression(True)
        if txn_begin(environment.env, NULL, MDB_RDONLY, &txn) == 0:
            self.tables.has_garbage = garbage_first(txn, environment.meta, &table) == 0
            txn_abort(txn)

    def __dealloc__(self):
        groups_free(&self.tables.groups)
        marks_free(&self.execution.marks)
        deletions_free(&self.execution.deletions)
        buffer_free(&self.execution.results)
        buffer_free(&self.results)
        buffer_free(&self.stops)
        recorder_free(&self.tables.recorder)
        buffer_free(&self.tables.touched)
        buffer_free(&self.touched)
        buffer_free(&self.plain_writes)
        pthread_mutex_destroy(&self.results_lock)

    def follow(self, DurableCount log not None):
        """Accept entries that are not durable in *log* yet. Call before the thread runs."""
        self.log = log

    def apply(self, uint64_t group, list entries not None, uint64_t after=0):
        """Queue committed entries, oldest first. Each produces one result.

        Empty entries and Raft-internal entries only advance the applied index. Entries may be
        queued before they are committed if they will be committed once *after* log items are
        durable. Their effects are not visible before that.
        """
        cdef Entry entry
        if after > self.filling_after:
            pthread_mutex_lock(&self.lock)
            self.filling_after = after
            pthread_mutex_unlock(&self.lock)
        for entry in entries:
            self.enqueue(ITEM_APPLY, <uint32_t>entry.kind, group, entry.index, entry.term,
                         <const uint8_t *><char *>entry.data, <size_t>len(entry.data))

    def set_membership(self, uint64_t group, bytes membership not None, uint64_t index=0,
                       uint64_t term=0):
        """Queue a committed membership change. It produces one result.

        *membership* is the new encoded ConfState. Index 0 stands for the initial membership, which
        is ignored if the group has one.
        """
        if not 1 <= len(membership) <= MEMBERSHIP_SIZE_MAX:
            raise ValueError(f"invalid membership size: {len(membership)} bytes")
        self.enqueue(ITEM_MEMBERSHIP, 0, group, index, term,
                     <const uint8_t *><char *>membership, <size_t>len(membership))

    def drop_outcomes(self, uint64_t group, uint64_t last):
        """Queue the deletion of the outcomes of compacted entries, up to *last*. No result."""
        self.enqueue(ITEM_DROP_OUTCOMES, 0, group, last, 0, NULL, 0)

    def add_chunk(self, uint64_t group, bytes chunk not None):
        """Queue a snapshot chunk. Its result is reported for the group TRANSFER_OF | *group*."""
        self.enqueue(ITEM_CHUNK, 0, TRANSFER_OF | group, 0, 0, <const uint8_t *><char *>chunk,
                     <size_t>len(chunk))

    def install(self, uint64_t group, uint64_t index, uint64_t term, bytes membership not None,
                bytes sources=b""):
        """Queue the replacement of a group's table by a snapshot that is complete as of *index*.

        *membership* is an encoded ConfState, and *sources* an encoded Command with the table's
        metadata, its Kafka positions and the time of its last write. It produces one result.
        """
        if not 1 <= len(membership) <= MEMBERSHIP_SIZE_MAX:
            raise ValueError(f"invalid membership size: {len(membership)} bytes")
        content = membership + sources
        self.enqueue(ITEM_INSTALL, <uint32_t>len(membership), group, index, term,
                     <const uint8_t *><char *>content, <size_t>len(content))

    def end_transfer(self, uint64_t group):
        """Queue the cleanup of an installed or abandoned snapshot transfer. No result."""
        self.enqueue(ITEM_TRANSFER_END, 0, group, 0, 0, NULL, 0)

    def keep_history(self, bint by_default):
        """Set whether tables without a retention of their own have history. Call before `run`."""
        self.tables.keeps_history = by_default

    def limit_history(self, uint64_t bytes_max):
        """Make a table give up its history rather than exceed *bytes_max*; 0 records none."""
        store_release(&self.history_bytes_max, bytes_max)

    def trim_history(self, uint64_t group, bytes name not None, uint64_t before_ms, uint64_t held,
                     uint64_t free_bytes, uint64_t first=0, uint64_t protected=2**64 - 1):
        """Queue one step of deleting the oldest history of the table *name*. No result.

        It deletes *free_bytes*, and whatever is older than *before_ms* and not needed to read the
        revision *held*. *group* only selects the lane.
        """
        cdef Trim trim = Trim(before_ms, held, free_bytes, first, protected, limits.history_trim_records_max)
        content = PyBytes_FromStringAndSize(<char *>&trim, sizeof(trim)) + name
        self.enqueue(ITEM_TRIM, 0, TRIMS_OF | group, 0, 0, <const uint8_t *><char *>content,
                     <size_t>len(content))

    def hold_history(self, uint64_t group, uint64_t hold):
        """Queue a change of a table's hold. Unless it is 0, history is recorded. No result."""
        self.enqueue(ITEM_HOLD, 0, group, hold, 0, NULL, 0)

    def abandon_history(self):
        """Queue giving up the history of all tables, because it is damaged. No result."""
        self.enqueue(ITEM_ABANDON, 0, TRIMS_OF, 0, 0, NULL, 0)

    def allow_compression(self, bint is_allowed):
        self.environment.context.forces_compression = is_allowed and limits.forces_compression

    def switch_compression(self, uint64_t table_id, bint is_on, bytes dictionary not None):
        self.enqueue(ITEM_CONVERT, SWITCH_ON if is_on else SWITCH_OFF, CONVERSIONS, table_id, 0,
                     <const uint8_t *><char *>dictionary, <size_t>len(dictionary))

    def convert(self, uint64_t table_id):
        self.enqueue(ITEM_CONVERT, CONVERSION_STEP, CONVERSIONS, table_id, 0, NULL, 0)

    def take_plain_writes(self):
        cdef Buffer taken = self._take_buffer(&self.plain_writes)
        cdef const PlainWrites *writes = <const PlainWrites *>taken.data
        try:
            return [(writes[i].table, writes[i].byte_count) for i in range(taken.size // sizeof(PlainWrites))]
        finally:
            buffer_free(&taken)

    cdef Buffer _take_buffer(self, Buffer *shared) noexcept nogil:
        pthread_mutex_lock(&self.results_lock)
        cdef Buffer taken = shared[0]
        memset(shared, 0, sizeof(Buffer))
        pthread_mutex_unlock(&self.results_lock)
        return taken

    def take_touched(self):
        """Return the names of the tables whose history may have changed since the last call."""
        cdef Buffer taken = self._take_buffer(&self.touched)
        cdef size_t offset = 0
        cdef set names = set()
        try:
            while offset < taken.size:
                names.add(taken.data[offset + 1:offset + 1 + taken.data[offset]])
                offset += 1 + taken.data[offset]
        finally:
            buffer_free(&taken)
        return names

    def take_results(self):
        """Return a list of (gRPC code, failure branch, result or error text), oldest first."""
        return [(status_code(status), failure_branch, payload)
                for _, results in self.take_group_results() for status, failure_branch, payload in results]

    def take_group_results(self):
        """Return (group, its results) for each run of results of one group, with packed statuses."""
        cdef Buffer taken = self._take_buffer(&self.results)
        cdef ResultHead head
        cdef size_t offset = 0
        cdef uint64_t group = 0
        cdef list found = []
        cdef list results = None
        try:
            while offset < taken.size:
                memcpy(&head, taken.data + offset, sizeof(head))
                offset += sizeof(head)
                if results is None or head.group != group:
                    group, results = head.group, []
                    found.append((group, results))
                results.append((head.code, <bint>head.failure_branch, PyBytes_FromStringAndSize(
                    <char *>taken.data + offset, <Py_ssize_t>head.size)))
                offset += <size_t>head.size
        finally:
            buffer_free(&taken)
        return found

    # The batch.

    cdef int write_item(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef int code
        prefetch_items(self.environment, &self.lanes, item, ITEM_APPLY)
        self.tables.recorder.bytes_max = load_acquire(&self.history_bytes_max)
        if self.stalled_code != 0:      # the disk is full: history must not delay a write
            self.tables.avoids_history = True
        if item.kind == ITEM_ABANDON:
            self.tables.recorder.met_damage = True
        code = self._abandon_damaged_history(txn)
        if code == 0 and item.kind < ITEM_TRIM:
            code = self._write_item(txn, item)
        elif code == 0 and item.kind == ITEM_CONVERT:
            code = self._convert(txn, item)
        elif code == 0 and item.kind != ITEM_ABANDON:
            code = self._tend_history(txn, item)
        return ITEM_UNDONE if self._must_abandon() else code

    cdef int _write_item(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef ResultHead head
        cdef CommandStatus status
        cdef size_t start = self.execution.results.size
        cdef size_t all_of_them = <size_t>-1
        cdef int code
        if item.kind == ITEM_DROP_OUTCOMES:
            return outcomes_drop(txn, self.environment.meta, item.group, item.index, &all_of_them)
        if item.kind == ITEM_TRANSFER_END:
            return transfer_end(&self.execution, txn, item.group)
        memset(&status, 0, sizeof(status))
        memset(&head, 0, sizeof(head))
        if self.stops.size and self._is_stopped(item):
            head.group, head.code = STOPPED | item.group, UNIMPLEMENTED
            return ENOMEM if buffer_append(&self.execution.results, &head, sizeof(head)) < 0 else 0
        if buffer_append(&self.execution.results, &head, sizeof(head)) < 0:
            return ENOMEM
        if item.kind == ITEM_CHUNK:
            code = transfer_add(&self.execution, txn, item, &status)
        elif item.kind == ITEM_INSTALL:
            code = transfer_install(&self.execution, txn, item, &status)
        else:
            code = self._apply(txn, item, &status)
        if self._must_abandon():
            return code
        if code == COMMAND_UNKNOWN:
            return self._stop_at(item)
        if code == ITEM_UNDONE:
            self.refusal.group, self.refusal.index = item.group, item.index
            self.refusal.by_damage, self.refusal.status = False, status
        elif (code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND) and (
                self._avoid_pages() or self.refuse_item(item, code)):
            # Reject the entry, so that other tables can continue.
            code = ITEM_UNDONE
        if code != 0:
            return code
        if status.code == QUOTA_EXCEEDED and item.group == self.quota_group:
            self._note_quota_rejection(txn, item)
        if status.code != 0:
            self.execution.results.size = start + sizeof(head)
            if buffer_append(&self.execution.results, status.text, strlen(status.text)) < 0:
                return ENOMEM
        head.group = item.group
        head.code, head.failure_branch = <uint32_t>status.code, status.failure_branch
        head.size = self.execution.results.size - start - sizeof(head)
        memcpy(self.execution.results.data + start, &head, sizeof(head))
        return 0

    cdef void _note_quota_rejection(self, MDB_txn *txn, const Item *item) noexcept nogil:
        cdef CachedGroup *slot = NULL
        if group_find(&self.tables.groups, txn, self.environment.meta, item.group, &slot) == 0:
            pthread_mutex_lock(&self.results_lock)
            self.quota_rejection = QuotaRejection(
                item.group, item.index, slot.group.table.key_count, slot.group.table.byte_count,
                slot.group.meta.options.quota_bytes, slot.group.meta.quota_keys)
            pthread_mutex_unlock(&self.results_lock)

    def last_quota_rejection(self):
        """Return the last write that a quota has rejected. See the stub."""
        pthread_mutex_lock(&self.results_lock)
        cdef QuotaRejection last = self.quota_rejection
        pthread_mutex_unlock(&self.results_lock)
        return last.group, last.index, last.key_count, last.byte_count, (last.quota_bytes, last.quota_keys)

    cdef int _stop_at(self, const Item *item) noexcept nogil:
        """Retry the batch without this entry and the rest of its log: skipping would lose data."""
        cdef Stop stop = Stop(item.group, item.index)
        return ENOMEM if buffer_append(&self.stops, &stop, sizeof(stop)) < 0 else ITEM_UNDONE

    cdef bint _is_stopped(self, const Item *item) noexcept nogil:
        cdef const Stop *stops = <const Stop *>self.stops.data
        cdef size_t i
        for i in range(self.stops.size // sizeof(Stop)):
            if stops[i].group == item.group and stops[i].index <= item.index:
                return True
        return False

    cdef int _apply(self, MDB_txn *txn, const Item *item, CommandStatus *status) noexcept nogil:
        cdef Slice message
        cdef uint64_t revision
        cdef size_t result_start = self.execution.results.size
        cdef CachedGroup *slot = NULL
        cdef int code = group_find(&self.tables.groups, txn, self.environment.meta, item.group, &slot)
        if code == MDB_NOTFOUND:
            status.code, status.text = INTERNAL, b"the log names a group that does not exist"
            return 0
        if code != 0:
            return code
        if item.index == 0 and slot.group.membership_size == 0:
            self._take_membership(slot, item)
        if item.index <= slot.group.applied_index:
            return 0            # replayed: it is applied already
        if item.index != slot.group.applied_index + 1:
            return EINVAL       # there is a gap in the log
        slot.group.applied_index, slot.group.applied_term = item.index, item.term
        group_changed(&self.tables.groups, slot)
        if item.kind == ITEM_MEMBERSHIP:
            self._take_membership(slot, item)
            return 0
        if item.entry_kind != 0 or item.size == 0:
            return 0            # Raft-internal, such as a new leader's empty first entry
        marks_reset(&self.execution.marks)
        deletions_reset(&self.execution.deletions)
        self.execution.has_met_damage = False
        if item.index == self.refusal.index and item.group == self.refusal.group:
            status[0] = self.refusal.status
            if self.refusal.by_damage:
                self._keep_readers_off(slot.group.table.id)
            if marks_add(&self.execution.marks) < 0:
                return ENOMEM
            marks_set(&self.execution.marks, MARK_NOTHING)
        else:
            message.data, message.size = item_data(item), <size_t>item.size
            self.execution.depth = self.execution.swap_revision = 0
            self.execution.in_source = False
            self.execution.comparison.data = NULL
            revision = item.index + slot.group.meta.revision_offset
            if revision != item.index and write_varint(
                    &self.execution.results, RESULT_REVISION_FIELD, revision) < 0:
                return ENOMEM
            code = self._execute(txn, item, &slot.group, message, revision, status)
            if self.execution.swap_revision > revision:     # raised to the restore's floor
                self.execution.results.size = result_start
                if write_varint(&self.execution.results, RESULT_REVISION_FIELD,
                                self.execution.swap_revision) < 0:
                    return ENOMEM
            if self.execution.comparison.data != NULL and self.comparisons.is_open:
                self._take_comparison(item)
        if code != 0 or item.group == META_GROUP:
            return code
        if (status.code == DATA_LOSS or self.execution.has_met_damage) and has_other_members(&slot.group):
            self._keep_readers_off(slot.group.table.id)     # the others have applied what has failed here
        return self._store_outcome(txn, item)

    cdef int _execute(self, MDB_txn *txn, const Item *item, Group *group, Slice message,
                      uint64_t revision, CommandStatus *status) noexcept nogil:
        cdef Execution *run = &self.execution
        cdef int code = 0
        if item.group != self.notes_group or self.tables.recorder.notes.bytes.size >= NOTES_BYTES_MAX:
            code = self._store_notes(txn)
        self.notes_group, self.notes_index = item.group, item.index
        code = (code or history_select(&self.tables, txn, group)
                or command_run(run, txn, group, message, revision, status))
        # A command of the catalogue may have freed *group*.
        if code != 0 or item.group == META_GROUP:
            return code
        code = history_close_gap(&self.tables, txn, group)
        if code != 0 or not group.local.has_live_copy:
            return code
        code = staging_follow(txn, run.data, self.environment.meta, group, message, revision,
                              Slice(run.marks.bytes.data, run.marks.stored_size),
                              Slice(run.deletions.notes.data, run.deletions.notes.size))
        self.tables.has_garbage |= not group.local.has_live_copy
        return code

    cdef int _store_notes(self, MDB_txn *txn) noexcept nogil:
        cdef Buffer *notes = &self.tables.recorder.notes.bytes
        cdef size_t size = notes.size
        if size == 0:
            return 0
        notes.size = 0
        return outcome_store(txn, self.environment.meta, PUT_NOTES, self.notes_group,
                             self.notes_index, notes.data, size)

    cdef int _store_outcome(self, MDB_txn *txn, const Item *item) noexcept nogil:
        """Store the effects of an entry that cannot be derived from its command."""
        cdef const Marks *marks = &self.execution.marks
        cdef const Buffer *notes = &self.execution.deletions.notes
        cdef int code = 0
        if marks.stored_size:
            code = outcome_store(txn, self.environment.meta, MARKS, item.group, item.index,
                                 marks.bytes.data, marks.stored_size)
        if code == 0 and notes.size:
            code = outcome_store(txn, self.environment.meta, DELETED_KEYS, item.group, item.index,
                                 notes.data, notes.size)
        return code

    cdef void _take_comparison(self, const Item *item) noexcept nogil:
        """Queue an entry's comparison. A request ends the batch, for a snapshot as of the entry."""
        if comparison_asks(self.execution.comparison):
            self.comparison = self.execution.comparison
            self.compared_group, self.compared_index = item.group, item.index
            self.batch_size = batch_bytes_max
        else:
            self.comparisons.add(item.group, item.index, self.execution.comparison)

    cdef void _keep_readers_off(self, uint64_t table) noexcept nogil:
        """Make reads of a table fail, since an entry was not applied because of damage."""
        if not damage_covers(self.environment.damage.words, table):
            with gil:
                self.environment.damage.add(table, table)

    cdef bint _avoid_pages(self) noexcept nogil:
        """Retry the batch without recording deleted keys, which a damaged page can prevent.

        Returns False if that was already tried.
        """
        if self.execution.deletions.avoids_pages:
            return False
        self.execution.deletions.avoids_pages = True
        return True

    cdef bint refuse_item(self, const Item *item, int code) noexcept nogil:
        # Raft-internal entries cannot be rejected, and no entry can be rejected twice.
        if (item.kind != ITEM_APPLY or item.entry_kind != 0 or item.size == 0
                or (item.index == self.refusal.index and item.group == self.refusal.group)):
            return False
        if code == MDB_TXN_FULL and not self.tables.avoids_history:
            self.tables.avoids_history = True   # replicas without history may apply the entry
            return True
        self.refusal.group, self.refusal.index = item.group, item.index
        # The outcome stays unknown, since other replicas may apply the entry.
        memset(&self.refusal.status, 0, sizeof(CommandStatus))
        self.refusal.by_damage = code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND
        if code == MDB_TXN_FULL or code == MDB_CURSOR_FULL or code == MDB_PAGE_FULL:
            self.refusal.status.code = TXN_TOO_LARGE
            self.refusal.status.text = (b"the command's changes do not fit into one storage "
                                        b"transaction; nothing was changed")
        elif self.refusal.by_damage:
            self.refusal.status.code = DATA_LOSS
            self.refusal.status.text = b"a page of the database is damaged; nothing was changed"
        else:
            self.refusal.status.code = INTERNAL
            self.refusal.status.text = error_text(code)
        return True

    cdef bint is_heavy(self, const Item *item) noexcept nogil:
        cdef Command command
        cdef Slice message
        if item.kind in (ITEM_CHUNK, ITEM_TRIM, ITEM_CONVERT):
            return True
        if item.kind != ITEM_APPLY or item.entry_kind != 0 or item.size == 0:
            return False
        message.data, message.size = item_data(item), <size_t>item.size
        return (command_decode(message, &command) == 0
                and (command.range_end.size > 0 or command.pairs_max > 0
                     or command.type == COMMAND_TXN or command.type == COMMAND_REVOKE_LEASE
                     or (item.size > LIGHT_BYTES_MAX and command.type != COMMAND_PUT)))

    cdef void _take_membership(self, CachedGroup *slot, const Item *item) noexcept nogil:
        slot.group.membership_size = <uint32_t>item.size
        memcpy(slot.group.membership, item_data(item), item.size)
        group_changed(&self.tables.groups, slot)

    cdef int before_commit(self, MDB_txn *txn, size_t tried) noexcept nogil:
        cdef int code = self._abandon_damaged_history(txn) or self._store_notes(txn)
        if code == 0 and self.tables.has_garbage and not self.leaves_garbage:
            code = self._discard_garbage(txn)
        if code == 0:
            code = groups_store(&self.tables.groups, txn, self.environment.meta)
        if code == 0 and self.tables.counters_dirty:
            code = counters_store(txn, self.environment.meta, &self.tables.counters)
        return self._make_space_for_results() if code == 0 else code

    cdef int before_visible(self) noexcept nogil:
        """Wait until the entries of the batch are durable in the log."""
        cdef int64_t begun_ns = now_ns()
        if self.log is None or self.log.wait(self.taken_after, LOG_PATIENCE_NS):
            self.waited_ns += now_ns() - begun_ns
            return 0
        return ETIMEDOUT if self.closed else ITEM_UNDONE

    cdef int _make_space_for_results(self) noexcept nogil:
        """Allocate memory for the results now, since a committed batch cannot be repeated."""
        cdef int code = 0
        pthread_mutex_lock(&self.results_lock)
        if self.results.size > 0 and buffer_reserve(&self.results, self.execution.results.size) < 0:
            code = ENOMEM
        pthread_mutex_unlock(&self.results_lock)
        return code

    cdef int after_commit(self) noexcept nogil:
        cdef const Buffer *plain_writes = &self.environment.context.plain_writes
        if self.comparison.data != NULL:
            self.comparisons.add(self.compared_group, self.compared_index, self.comparison)
            self.comparison.data = NULL
        groups_committed(&self.tables.groups)
        self.tables.counters_dirty = False
        self.refusal.index = 0
        self.execution.deletions.avoids_pages = self.tables.avoids_history = False
        self.abandoned_count += self.has_abandoned
        self.tables.recorder.met_damage = False
        pthread_mutex_lock(&self.results_lock)
        if self.touched.size < TOUCHED_BYTES_MAX:
            buffer_append(&self.touched, self.tables.touched.data, self.tables.touched.size)
        if self.plain_writes.size < TOUCHED_BYTES_MAX:
            buffer_append(&self.plain_writes, plain_writes.data, plain_writes.size)
        self.trim_count += self.batch_trim_count
        self.conversion_count += self.batch_conversion_count
        if self.results.size > 0:
            buffer_append(&self.results, self.execution.results.data, self.execution.results.size)
        else:       # all earlier results were taken
            self.results, self.execution.results = self.execution.results, self.results
        pthread_mutex_unlock(&self.results_lock)
        self.execution.results.size = 0
        self._end_recording()
        return 0

    cdef void after_abort(self) noexcept nogil:
        self._end_recording()
        # The cached records may be ahead of the environment now: drop them.
        groups_clear(&self.tables.groups)
        self.tables.counters_loaded = self.tables.counters_dirty = False
        self.execution.results.size = 0
        self.comparison.data = NULL
        self.tables.has_garbage = True
        if self.log is not None:    # wait here: an open transaction could starve the log of space
            while not self.log.wait(self.taken_after, LOG_PATIENCE_NS) and not self.closed:
                pass

    cdef void after_batch(self, int64_t took_ns) noexcept nogil:
        BatchWriter.after_batch(self, max(took_ns - self.waited_ns, <int64_t>0))
        self.waited_ns = 0

    cdef bint has_idle_work(self) noexcept nogil:
        return self.tables.has_garbage and not self.leaves_garbage

    # History.

    cdef void _end_recording(self) noexcept nogil:
        recorder_reset(&self.tables.recorder)
        self.tables.recorder.era, self.tables.recorder.expires = NULL, False
        self.tables.touched.size = self.tables.touched_group = self.tables.gapless_group = 0
        self.has_abandoned, self.batch_trim_count = False, 0
        self.environment.context.plain_writes.size = self.batch_conversion_count = 0

    cdef inline bint _must_abandon(self) noexcept nogil:
        return self.tables.recorder.met_damage and not self.has_abandoned

    cdef int _abandon_damaged_history(self, MDB_txn *txn) noexcept nogil:
        if not self._must_abandon():
            return 0
        self.has_abandoned = True
        return history_abandon(&self.tables, txn)

    cdef int _tend_history(self, MDB_txn *txn, const Item *item) noexcept nogil:
        """Trim a table's history, or change its hold."""
        cdef CachedGroup *slot = NULL
        cdef Trim trim
        cdef int code
        if item.kind == ITEM_TRIM:
            self.batch_trim_count += 1
            memcpy(&trim, item_data(item), sizeof(trim))
            return history_trim(&self.tables, txn,
                                Slice(item_data(item) + sizeof(trim), item.size - sizeof(trim)), &trim)
        code = group_find(&self.tables.groups, txn, self.environment.meta, item.group, &slot)
        if code != 0:
            return 0 if code == MDB_NOTFOUND else code
        slot.group.local.hold = item.index
        group_changed(&self.tables.groups, slot)
        return history_select(&self.tables, txn, &slot.group)

    cdef int _convert(self, MDB_txn *txn, const Item *item) noexcept nogil:
        """Switch a table's compression, or convert some of its records, unless that would delay writes."""
        self.batch_conversion_count += 1
        if self.stalled_code != 0 or item.index == self.unconvertible_table:
            return 0
        cdef int code = conversion_run(&self.tables, txn, self.environment.data, item.index, item.entry_kind,
                                       Slice(item_data(item), <size_t>item.size))
        if code in (CATALOGUE_DAMAGED, MDB_CORRUPTED, MDB_CURSOR_FULL, MDB_PAGE_NOTFOUND):
            self.unconvertible_table = item.index
            return ITEM_UNDONE
        return code

    # Garbage.

    cdef int _discard_garbage(self, MDB_txn *txn) noexcept nogil:
        """Delete records of replaced tables, as many as fit into a batch."""
        cdef uint64_t table
        cdef size_t pairs_left = DISCARD_PAIRS_MAX, bytes_left = batch_bytes_max
        cdef int code = 0
        while code == 0 and pairs_left > 0 and bytes_left > 0:
            code = garbage_first(txn, self.environment.meta, &table)
            if code == MDB_NOTFOUND:
                self.tables.has_garbage = False
                return 0
            if code == 0 and table & OUTCOMES_OF:
                code = outcomes_drop(txn, self.environment.meta, table & ~OUTCOMES_OF, <uint64_t>-1,
                                     &pairs_left)
                if code == 0:
                    code = history_remove(txn, self.environment.meta, table & ~OUTCOMES_OF)
            elif code == 0:
                code = pairs_discard(txn, self.environment.data, table, &pairs_left, &bytes_left)
                if code == 0 and pairs_left > 0 and bytes_left > 0:
                    code = pairs_discard(txn, self.environment.data, EXPIRIES_OF | table,
                                         &pairs_left, &bytes_left)
                if code == 0 and pairs_left > 0 and bytes_left > 0:
                    code = pairs_discard(txn, self.environment.data, LEASES_OF | table, &pairs_left, &bytes_left)
                if code == 0:
                    code = history_discard(&self.tables, txn, table, &pairs_left, &bytes_left)
                if self._must_abandon():
                    return ITEM_UNDONE
            if code == 0 and pairs_left > 0 and bytes_left > 0:
                code = compression_drop(txn, table) or garbage_remove(txn, self.environment.meta, table)
                pairs_left -= min(pairs_left, <size_t>DISCARD_TABLE_PAIRS)
        if code == MDB_CORRUPTED or code == MDB_PAGE_NOTFOUND:
            # These records are no longer used, so leave them in place.
            self.leaves_garbage = True
            return ITEM_UNDONE
        return code


cdef bint has_other_members(const Group *group) noexcept with gil:
    members = decode_conf_state(group.membership[:group.membership_size])
    return len({*members.voters, *members.voters_outgoing, *members.learners}) > 1
