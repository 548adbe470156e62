"""Long reads of one snapshot, which are done in time slices."""
cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memset

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_free
from regatta.base.wire._command cimport (
    OP_RANGE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, TXN_SUCCESS_FIELD, Comparison, Operation,
    comparison_decode, next_message, operation_decode,
)
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._writer cimport message_begin, message_end, write_varint
from regatta.storage._catalogue cimport (
    CATALOGUE_DAMAGED, NAME_SIZE_MAX, TABLE_DAMAGED, Group, group_load, name_first, name_lookup,
    name_next,
)
from regatta.storage._damage cimport damage_covers
from regatta.storage._env cimport cursor_close, cursor_get, cursor_open
from regatta.storage._lmdb_h cimport MDB_NEXT, MDB_NOTFOUND, MDB_SET_RANGE, MDB_cursor, MDB_val
from regatta.storage._pairs cimport CommandStatus, status_from_code
from regatta.storage._prefetch cimport prefetch_txn
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport TABLE_ID_SIZE, USER_KEY_MAX, Record, number_read, number_write
from regatta.storage._scan cimport (
    SCAN_DAMAGED, SCAN_END, SCAN_PAGE, SCAN_PAUSED, Query, Scan, Work, scan_begin, scan_end,
    scan_look_back, scan_step,
)
from regatta.storage._table_sizes cimport Table
from regatta.storage._txn cimport comparison_holds, reading_begin
from regatta.storage._undo cimport Past
from regatta.storage._values cimport RECORD_DAMAGED, record_open

from regatta.base import limits
from regatta.base.error_encoding import rejection
from regatta.base.errors import Code, Reason

cdef enum:
    PAUSED = 0                  # the time slice ended before the end of the table

cdef int INTERNAL = Code.INTERNAL
cdef int RESPONSE_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.RESPONSE_TOO_LARGE)
cdef uint64_t FNV_OFFSET = 14695981039346656037U
cdef uint64_t FNV_PRIME = 1099511628211U
cdef size_t slice_pairs = limits.slice_pairs_max
cdef size_t slice_bytes = limits.slice_bytes_max
cdef size_t response_bytes_max = limits.txn_response_bytes_max


@cython.final
cdef class HashScan:
    """Computes the 64-bit FNV-1 hash over table name, key and value, in time slices."""

    cdef readonly ReadSnapshot snapshot
    cdef MDB_cursor *names      # cursor on the catalogue; NULL before the first slice
    cdef Slice name             # name of the current table, borrowed from the snapshot
    cdef uint64_t table_id
    cdef MDB_cursor *cursor     # cursor on the current table; NULL between tables
    cdef bint started           # the cursor is on the last record included in *value*
    cdef uint64_t value
    cdef bytes wanted           # the only table to hash, or None for all

    def __cinit__(self, ReadSnapshot snapshot not None, bytes table=None):
        self.snapshot, self.wanted = snapshot, table
        self.value = FNV_OFFSET
        if table is not None:
            self.name.data, self.name.size = <const uint8_t *><char *>table, len(table)

    def __dealloc__(self):
        if self.cursor != NULL:
            cursor_close(self.cursor)
        if self.names != NULL:
            cursor_close(self.names)

    def work(self, int64_t slice_ns):
        """Continue for *slice_ns*, without the GIL. Returns True at the end, or when cancelled.

        Raises DataLoss for a damaged record.
        """
        cdef int64_t until_ns = now_ns() + slice_ns
        cdef int code
        self.snapshot.check_open()
        with nogil:
            code = self._work(until_ns)
        if code == PAUSED:
            return bool(self.snapshot.cancelled)
        if code != MDB_NOTFOUND:
            check(code)
        return True

    def result(self):
        """Return the hash; it is meaningless if the work was cancelled."""
        return self.value

    cdef int _work(self, int64_t until_ns) noexcept nogil:
        """Returns PAUSED, or an LMDB code: MDB_NOTFOUND after the last table."""
        cdef int code
        while not self.snapshot.cancelled:
            if self.cursor == NULL:
                code = self._begin_table()
                if code != 0:
                    return code
            code = self._hash(until_ns)
            if code == PAUSED:
                return PAUSED
            cursor_close(self.cursor)
            self.cursor = NULL
            if code != MDB_NOTFOUND:
                return code
            # Checked last, so that even the shortest slice makes progress.
            if now_ns() >= until_ns:
                break
        return PAUSED

    cdef int _begin_table(self) noexcept nogil:
        """Start the next table in name order. Returns MDB_NOTFOUND if there is none."""
        cdef Group group
        cdef uint64_t id
        cdef int code = 0
        if self.wanted is not None:
            if self.started or self.name.size > NAME_SIZE_MAX:
                return MDB_NOTFOUND
            code = name_lookup(self.snapshot.txn, self.snapshot.environment.meta, self.name, &id)
        elif self.names == NULL:
            code = cursor_open(self.snapshot.txn, self.snapshot.environment.meta, &self.names)
            if code == 0:
                code = name_first(self.names, &self.name, &id)
        else:
            code = name_next(self.names, &self.name, &id)
        if code != 0:
            return code
        code = group_load(self.snapshot.txn, self.snapshot.environment.meta, id, &group)
        if code != 0:
            return CATALOGUE_DAMAGED if code == MDB_NOTFOUND else code
        if damage_covers(self.snapshot.environment.damage.words, group.table.id):
            return TABLE_DAMAGED
        self.table_id = group.table.id
        self.started = False
        return cursor_open(self.snapshot.txn, self.snapshot.environment.data, &self.cursor)

    cdef int _hash(self, int64_t until_ns) noexcept nogil:
        """Returns PAUSED, or an LMDB code: MDB_NOTFOUND at the end of the table."""
        cdef uint8_t[TABLE_ID_SIZE] prefix
        cdef MDB_val key, value
        cdef Record record
        cdef size_t in_slice = 0
        cdef int code
        number_write(prefix, self.table_id)
        while True:
            if self.started:
                code = cursor_get(self.cursor, &key, &value, MDB_NEXT)
            else:
                self.started = True
                key.mv_data, key.mv_size = prefix, TABLE_ID_SIZE
                code = cursor_get(self.cursor, &key, &value, MDB_SET_RANGE)
            if code != 0:
                return code
            if number_read(<const uint8_t *>key.mv_data) != self.table_id:
                return MDB_NOTFOUND
            code = record_open(self.snapshot.txn, &key, &value, &record)
            if code != 0:
                return code
            self.value = fnv1(self.value, self.name.data, self.name.size)
            self.value = fnv1(self.value, <const uint8_t *>key.mv_data + TABLE_ID_SIZE,
                              key.mv_size - TABLE_ID_SIZE)
            self.value = fnv1(self.value, record.value.data, record.value.size)
            in_slice += 64 + key.mv_size + record.tail.size
            if in_slice >= slice_bytes:
                in_slice = 0
                if self.snapshot.cancelled or now_ns() >= until_ns:
                    return PAUSED


def extend_hash(const uint8_t[::1] data not None, uint64_t hash=FNV_OFFSET):
    """Return the hash of a HashScan that continues with *data*, or that begins with it."""
    return fnv1(hash, &data[0], data.shape[0]) if data.shape[0] else hash


cdef inline uint64_t fnv1(uint64_t hash, const uint8_t *data, size_t size) noexcept nogil:
    cdef size_t i
    for i in range(size):
        hash = (hash * FNV_PRIME) ^ data[i]
    return hash


@cython.final
cdef class ReadTxn:
    """Runs an encoded Txn whose operations are all ranges, in time slices."""

    cdef readonly ReadSnapshot snapshot
    cdef bytes message          # keeps the bytes alive that the slices point into
    cdef Slice comparisons      # comparisons not evaluated yet
    cdef Slice operations
    cdef uint32_t branch        # field of the operations to run; 0 until it is decided
    cdef Scan scan              # the current operation; its cursor is NULL between operations
    cdef size_t response        # offset of the current operation's response
    cdef size_t body
    cdef Table table
    cdef Past past              # its revision is 0 to read the newest records
    cdef Work allowance
    cdef Buffer output
    cdef CommandStatus status

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id, bytes message not None,
                  uint64_t revision=0):
        self.past = Past(snapshot.txn, snapshot.environment.history, table_id, revision, 0)
        self.snapshot, self.message = snapshot, message
        self.comparisons.data = <const uint8_t *><char *>message
        self.comparisons.size = len(message)
        self.operations = self.comparisons
        self.table.id = table_id
        reading_begin(&self.allowance, &snapshot.cancelled)

    def __dealloc__(self):
        scan_end(&self.scan)
        if self.scan.cursor != NULL:
            cursor_close(self.scan.cursor)
        buffer_free(&self.output)

    def work(self, int64_t slice_ns):
        """Continue for *slice_ns*, without the GIL. Returns True at the end, or when cancelled."""
        cdef bint done = False
        cdef int code
        self.snapshot.check_open()
        with nogil:
            code = self._work(now_ns() + slice_ns, &done)
            if code != 0:
                code = status_from_code(code, &self.allowance, &self.status)
                done = True
        check(code)
        return done

    def result(self):
        """Return (packed status, failure branch, CommandResult or error text)."""
        if self.status.code != 0:
            return self.status.code, False, <bytes>self.status.text
        return (0, self.status.failure_branch,
                PyBytes_FromStringAndSize(<char *>self.output.data, self.output.size))

    cdef int _work(self, int64_t until_ns, bint *done) noexcept nogil:
        cdef int code
        if self.comparisons.size == self.operations.size and self.branch == 0:
            prefetch_txn(self.snapshot.environment, self.table.id, self.operations, False)
        while True:
            if self.branch == 0:
                code = self._compare()
            elif self.scan.cursor == NULL:
                code = self._begin_operation(done)
            else:
                code = self._continue_scan()
            if code != 0 or done[0] or now_ns() >= until_ns:
                return code

    cdef int _compare(self) noexcept nogil:
        """Evaluate the next comparison. Set the branch after the last or a false one."""
        cdef Comparison comparison
        cdef Slice part
        cdef bint holds = False
        cdef int code = 0
        if next_message(&self.comparisons, TXN_COMPARE_FIELD, &part) <= 0:
            self.branch = TXN_SUCCESS_FIELD
            return 0
        if comparison_decode(part, &comparison) == 0 and 1 <= comparison.key.size <= USER_KEY_MAX:
            code = comparison_holds(self.snapshot.txn, self.snapshot.environment.data, &self.table,
                                    &self.past, &comparison, &self.allowance, &holds)
        if code == 0 and not holds:
            self.status.failure_branch = True
            self.branch = TXN_FAILURE_FIELD
        return code

    cdef int _begin_operation(self, bint *done) noexcept nogil:
        cdef MDB_cursor *cursor = NULL
        cdef Operation operation
        cdef Slice part
        cdef Query query
        cdef int code
        cdef int more = next_message(&self.operations, self.branch, &part)
        if more == 0:
            done[0] = True
            return 0
        if more < 0 or operation_decode(part, &operation) < 0:
            self.status.code, self.status.text = INTERNAL, b"malformed transaction"
            done[0] = True
            return 0
        # Operations without a key were already rejected.
        if operation.type != OP_RANGE or not 1 <= operation.key.size <= USER_KEY_MAX:
            return 0
        if (message_begin(&self.output, 1, &self.response) < 0
                or message_begin(&self.output, OP_RANGE, &self.body) < 0):
            return ENOMEM
        memset(&query, 0, sizeof(query))
        query.key, query.range_end, query.limit = operation.key, operation.range_end, operation.limit
        query.keys_only, query.count_only = operation.keys_only, operation.count_only
        code = cursor_open(self.snapshot.txn, self.snapshot.environment.data, &cursor)
        if code == 0:
            scan_begin(&self.scan, &query, self.table.id, cursor)
            scan_look_back(&self.scan, &self.past)
            self.scan.work = &self.allowance
        return code

    cdef int _continue_scan(self) noexcept nogil:
        """Continue the range of the current operation, for one page at most."""
        cdef int state = scan_step(&self.scan, &self.output, 1, slice_pairs, slice_bytes)
        cdef bint more = self.scan.more or state == SCAN_PAGE
        if state == SCAN_PAUSED:
            return 0
        if state != SCAN_PAGE and state != SCAN_END:
            return RECORD_DAMAGED if state == SCAN_DAMAGED else self.scan.error
        scan_end(&self.scan)
        cursor_close(self.scan.cursor)
        self.scan.cursor = NULL
        if (write_varint(&self.output, 2, more) < 0
                or write_varint(&self.output, 3, <uint64_t>self.scan.count) < 0
                or message_end(&self.output, self.body) < 0
                or message_end(&self.output, self.response) < 0):
            return ENOMEM
        if self.output.size > response_bytes_max:
            self.status.code = RESPONSE_TOO_LARGE
            self.status.text = b"the transaction's response exceeds 16 MiB; nothing was changed"
            # The response is discarded: skip the other operations.
            self.operations.size = 0
        return 0
