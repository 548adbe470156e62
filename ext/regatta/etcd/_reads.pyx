"""Reads that the router runs, inline or in a reader thread. See the .pyi stub for documentation."""
cimport cython
from libc.errno cimport ENOMEM
from libc.stdint cimport int64_t, uint8_t, uint64_t

from regatta.base.measure._histogram cimport now_ns
from regatta.base.wire._buffer cimport Buffer, buffer_free
from regatta.base.wire._bytes cimport bytes_of
from regatta.base.wire._etcd cimport ETCD_RANGE, EtcdOperation, etcd_request_decode
from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport cursor_close, cursor_open
from regatta.storage._etcd_range cimport ETCD_KVS_FIELD, RANGE_PAUSED, etcd_range_begin, etcd_range_step
from regatta.storage._etcd_txn cimport EtcdRun, etcd_transact
from regatta.storage._lmdb_h cimport MDB_cursor
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._prefetch cimport prefetch_txn
from regatta.storage._read_snapshot cimport ReadSnapshot, check
from regatta.storage._record cimport USER_KEY_MAX
from regatta.storage._scan cimport Scan, scan_end, scan_look_back
from regatta.storage._table_sizes cimport Table
from regatta.storage._txn cimport reading_begin
from regatta.storage._undo cimport Past, user_key

from regatta.base import limits
from regatta.base.error_encoding import native_error

cdef size_t slice_steps = limits.slice_pairs_max
cdef size_t page_steps_max = limits.scan_visits_max
cdef size_t page_bytes = limits.etcd_page_bytes
cdef size_t brief_bytes = limits.slice_bytes_max


cdef inline Slice slice_of(bytes content) noexcept:
    return Slice(<const uint8_t *><char *>content, len(content))


cdef int check_read(int code) except -1:
    if code == ENOMEM:
        raise MemoryError
    return check(code)


@cython.final
cdef class EtcdScan:
    """Reads one page of a range."""

    cdef readonly ReadSnapshot snapshot
    cdef tuple texts            # own the bytes of the query
    cdef Scan scan
    cdef Buffer page
    cdef bytes encoded          # the page, once it is complete
    cdef bint counts_all
    cdef bint is_last
    cdef size_t steps, page_bytes

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id, uint64_t revision,
                  bytes request not None, position not None, bint counts_all):
        cdef Past past = Past(snapshot.txn, snapshot.environment.history, table_id, revision, 0)
        cdef MDB_cursor *cursor = NULL
        cdef EtcdOperation decoded
        cdef bytes key = position[0]
        if etcd_request_decode(ETCD_RANGE, slice_of(request), &decoded) < 0 or not 1 <= len(key) <= USER_KEY_MAX + 1:
            raise ValueError("the request is invalid")
        self.snapshot, self.texts, self.counts_all, decoded.key = snapshot, (request, key), counts_all, slice_of(key)
        self.page_bytes = page_bytes
        snapshot.check_open()
        check(cursor_open(snapshot.txn, snapshot.environment.data, &cursor))
        etcd_range_begin(&self.scan, &decoded, table_id, cursor)
        scan_look_back(&self.scan, &past)
        _, self.scan.count, self.scan.taken, self.scan.more = position

    def __dealloc__(self):
        scan_end(&self.scan)
        if self.scan.cursor != NULL:
            cursor_close(self.scan.cursor)
        buffer_free(&self.page)

    def work_briefly(self):
        self.page_bytes = brief_bytes
        return self.work(0) and self.is_last

    def work(self, int64_t slice_ns):
        cdef int64_t until_ns = now_ns() + slice_ns
        cdef int code
        self.snapshot.check_open()
        with nogil:
            code = self._step()
            while code == RANGE_PAUSED and not (self._is_full() or self.snapshot.cancelled) and now_ns() < until_ns:
                code = self._step()
        self.is_last = code != RANGE_PAUSED or self.scan.query.range_end.size == 0 and self.scan.count > 0
        check_read(0 if code == RANGE_PAUSED else code)
        if not (self.is_last or self._is_full() or self.snapshot.cancelled):
            return False
        self.encoded = bytes_of(&self.page)
        return True

    cdef inline int _step(self) noexcept nogil:
        self.steps += slice_steps
        return etcd_range_step(&self.scan, &self.page, ETCD_KVS_FIELD, self.counts_all, slice_steps, self.page_bytes)

    cdef inline bint _is_full(self) noexcept nogil:
        return (self.page.size >= self.page_bytes or self.steps >= page_steps_max) and not self.scan.merge.is_walking

    def take(self):
        cdef Slice last
        cdef bytes key = b""
        self.snapshot.check_open()
        if not self.is_last:
            last = user_key(&self.scan.key)
            key = last.data[:last.size] + b"\0"
        return self.encoded, (key, self.scan.count, self.scan.taken, <bint>self.scan.more)


@cython.final
cdef class EtcdReadTxn:
    """Runs a transaction that only reads."""

    cdef readonly ReadSnapshot snapshot
    cdef bytes request
    cdef Table table
    cdef EtcdRun run
    cdef CommandStatus status
    cdef Buffer response

    def __cinit__(self, ReadSnapshot snapshot not None, uint64_t table_id, uint64_t changed,
                  bytes request not None, size_t size_max):
        self.snapshot, self.request, self.table.id = snapshot, request, table_id
        self.run.txn, self.run.data, self.run.table = snapshot.txn, snapshot.environment.data, &self.table
        self.run.changed, self.run.status = changed, &self.status
        self.run.out, self.run.size_max = &self.response, size_max
        reading_begin(&self.run.work, &snapshot.cancelled)

    def __dealloc__(self):
        buffer_free(&self.response)

    def work(self, int64_t slice_ns):
        cdef Slice request = slice_of(self.request)
        cdef int code
        self.snapshot.check_open()
        with nogil:
            if self.snapshot.loader is None:
                prefetch_txn(self.snapshot.environment, self.table.id, request, True)
            code = etcd_transact(&self.run, request)
        check_read(code)
        return True

    def result(self):
        if self.status.code != 0:
            raise native_error(self.status.code, self.status.text)
        return bytes_of(&self.response)
