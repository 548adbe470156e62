"""The native read handler, which serves most requests without creating Python objects."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcmp, memcpy

from regatta.base.clock cimport boot_ns, clock_ns
from regatta.base.http2._grpc cimport NO_TIMEOUT
from regatta.base.http2._handler cimport (
    RESPONDED, BATCHED, FALLBACK, SET_ASIDE, NativeHandler, Reply, Responder, reply_lend,
    reply_reserve, reply_shrink, reply_take_back,
)
from regatta.base.http2._stream cimport Stream
from regatta.base.measure._native_counters cimport NATIVE_CALLS_NUMBERS, NativeCalls
from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._sized cimport (
    far_number_write, head_write, message_field_size, number_size, number_write,
)
from regatta.base.wire._status cimport status_code
from regatta.base.wire._varint cimport varint_size, varint_write
from regatta.cluster.replica._leaders cimport Leader, Leaders
from regatta.storage._batch_reader cimport BatchReader, read_begin, read_continue, read_has_missed
from regatta.storage._catalogue cimport INCARNATION_SIZE, META_GROUP, Group
from regatta.storage._env cimport get
from regatta.storage._lmdb_h cimport MDB_NOTFOUND, MDB_cursor, MDB_val
from regatta.storage._lookup cimport (
    LOOKUP_STEPS, Lookup, lookup_advance, lookup_begin, lookup_finish,
)
from regatta.storage._names cimport Named, is_in_era
from regatta.storage._record cimport STORED_KEY_MAX, TABLE_ID_SIZE, Record, plain_size, record_verify, stored_key
from regatta.storage._scan cimport (
    SCAN_END, Query, Scan, Work, passes, scan_begin, scan_end, scan_look_back, scan_step,
)
from regatta.storage._undo cimport Past, past_find
from regatta.storage._values cimport FIRST_VALUE, record_restore
from regatta.tables.kv._header cimport HEADER_SIZE_MAX, header_write
from regatta.tables.kv._permissions cimport READ, Access
from regatta.tables.kv._read_cost cimport read_cost
from regatta.tables.kv._request cimport (
    KeysRequest, Request, keys_decode, keys_next, request_decode, request_is_sound,
)
from regatta.tables.kv._set_aside cimport DiskTimeout, serve_confirmed, set_aside

from regatta.base import limits
from regatta.base.error_encoding import rejection, status_of
from regatta.base.errors import TABLE_NOT_FOUND, Code, Reason

cdef enum:
    RANGE_PATH_SIZE = 20
    ITERATE_PATH_SIZE = 27
    TXN_PATH_SIZE = 18
    FIXED_SIZE = 48             # bytes of a response apart from its header, keys and records
    # Only one in this many batches is timed, since reading the clock twice takes 3 % of the time of
    # a batch with one request. Must be a power of two.
    TIMED_EVERY = 4
    BATCHED_MAX = 128         # requests per batch whose keys are looked up together
    BATCHED_KEY_MAX = 120     # size of a stored key; longer keys are looked up immediately
    VERSIONS_MAX = 100          # undo records that one request may read
    RENEWED_MAX = 1024          # groups in renewed_ns
    KVS = 3                     # fields of RangeResponse
    MORE = 4
    COUNT = 5
    REVISION = 100              # also in TxnResponse
    SUCCEEDED = 2               # fields of TxnResponse
    RESPONSES = 3
    OP_RANGE = 1                # fields of ResponseOp and ResponseOp.Range
    OP_KVS = 1
    OP_COUNT = 3

cdef const char *RANGE_PATH = "/regatta.v1.KV/Range"
cdef const char *ITERATE_PATH = "/regatta.v1.KV/IterateRange"
cdef const char *TXN_PATH = "/regatta.v1.KV/Txn"
PATHS = RANGE_PATH.decode(), ITERATE_PATH.decode(), TXN_PATH.decode()
cdef int OK = Code.OK
cdef int INTERNAL = Code.INTERNAL
cdef int DATA_LOSS = rejection(Code.DATA_LOSS)
cdef int NOT_CONFIRMED = rejection(Code.DEADLINE_EXCEEDED, Reason.NO_LEADER)
cdef int TABLE_IS_MISSING = rejection(Code.NOT_FOUND, Reason.TABLE_NOT_FOUND)
cdef const char *DAMAGED = "a stored record is damaged"
cdef const char *NO_LEADER = "timed out waiting for the leader to confirm the read"
cdef int64_t timeout_ns_default = int(limits.read_timeout_s * 1e9)
cdef DiskTimeout disk_timeout = DiskTimeout(
    timeout_ns_default, int(limits.call_s_max * 1e9), rejection(Code.DEADLINE_EXCEEDED),
    "context deadline exceeded: the data was not in memory, and the disk did not respond in time")

# One key more than a slice, to detect whether a range has more keys than the limit.
cdef uint64_t jump_min = limits.lost_writes_max
cdef size_t call_pairs_max = limits.slice_pairs_max + 1
cdef bytes no_table = TABLE_NOT_FOUND.encode()
cdef const char *NO_TABLE = PyBytes_AS_STRING(no_table)
cdef size_t request_bytes_max = limits.slice_bytes_max
cdef size_t call_bytes_max = limits.native_call_bytes_max
cdef size_t batch_pairs_max = limits.native_batch_pairs_max
cdef size_t batch_bytes_max = limits.native_batch_bytes_max


cdef struct KeyCall:            # a single-key read that is deferred to the end of its batch
    Lookup lookup
    Query query                 # its key is *key* below
    const Named *table          # valid for the current snapshot
    uint64_t revision           # as in the request
    bint iterates
    uint8_t[BATCHED_KEY_MAX] key      # the stored key


@cython.final
cdef class SessionRead:
    """A linearizable single-key read that waits for the leader's confirmation; a PendingRead.

    It has no stream if the confirmation is only for later reads; see ReadHandler.renew.
    """

    cdef ReadHandler handler
    cdef uint64_t group
    cdef int64_t asked_ns       # when the leader was asked, by boot_ns(), or 0
    cdef Responder responder
    cdef Stream *stream         # NULL once the response is sent or the stream is closed
    cdef readonly bytes message
    cdef int64_t begun_ns, deadline_ns

    def __dealloc__(self):
        if self.stream != NULL:
            self.stream.slot = NULL

    def begin(self):
        """Let the session serve the call again, from a new snapshot and within its limits."""
        if self.asked_ns != 0:
            self.handler.leaders.note_current(self.group, self.asked_ns)
        if self.stream != NULL:
            serve_confirmed(self.responder, self.stream, self.group, self.begun_ns)
        self.responder = None

    def fail(self, error):
        """Send an error."""
        cdef bytes text = str(error).encode()
        self.end(status_of(error), PyBytes_AS_STRING(text))

    @property
    def is_wanted(self):
        """Whether the client is still waiting. Sends an error if its deadline has passed."""
        if self.stream != NULL and clock_ns() > self.deadline_ns:
            self.end(NOT_CONFIRMED, NO_LEADER)
        return self.stream != NULL

    cdef void end(self, int code, const char *text) noexcept:
        if self.stream != NULL:
            self.handler.take(self.stream, False, status_code(code))
            self.responder.respond_to_pending(self.stream, NULL, 0, code, text)
        self.responder = None


@cython.final
cdef class ReadHandler(NativeHandler):
    """Serves Range, IterateRange, and a Txn of up to *txn_keys_max* single-key reads.

    Each batch of requests uses a new read snapshot.

    Invalid requests, and requests that exceed the read budget of a request or a batch, fall back to
    the router. *replica* and the group's leader in *leaders* fill the response header. If *leaders*
    limits staleness, reads of data that may be too old also fall back to the router.

    If *view* has a loader, a read that needs uncached pages is set aside until they are loaded.

    A linearizable read is served immediately if this node is the only voter, since no other node
    can have acknowledged a write. Otherwise, for a single key, *confirm* is called with the group
    and the read.
    """

    cdef BatchReader view
    cdef object confirm
    cdef Access access                  # None without an ACL file
    cdef Leaders leaders
    cdef uint64_t age_ns_max            # limit for the age of data, 0 for none
    cdef int64_t current_since_ns         # the batch's data must be from this time or later
    cdef uint64_t changes_seen          # version of *leaders* before the snapshot was opened
    cdef dict renewed_ns                # last renew() of each group, by boot_ns()
    cdef uint64_t replica
    cdef Work budget                    # remaining read budget of this batch
    cdef uint64_t batches
    cdef int64_t batch_begun_ns         # 0 when the batch is not timed
    cdef KeyCall *batched             # array of BATCHED_MAX calls
    cdef size_t batched_count
    cdef NativeCalls ranges
    cdef NativeCalls iterations
    cdef NativeCalls txns
    cdef size_t txn_keys_max

    def __cinit__(self, BatchReader view not None, uint64_t replica, Leaders leaders not None,
                  uint64_t[::1] counts=None, confirm=None, Access access=None,
                  size_t txn_keys_max=0):
        self.view, self.confirm, self.access = view, confirm, access
        self.replica, self.leaders, self.age_ns_max = replica, leaders, leaders.age_ns_max
        self.renewed_ns, self.txn_keys_max = {}, txn_keys_max
        if counts is None:
            self.ranges, self.iterations, self.txns = NativeCalls(), NativeCalls(), NativeCalls()
        else:
            self.ranges = NativeCalls(counts[:NATIVE_CALLS_NUMBERS])
            self.iterations = NativeCalls(counts[NATIVE_CALLS_NUMBERS:2 * NATIVE_CALLS_NUMBERS])
            self.txns = NativeCalls(counts[2 * NATIVE_CALLS_NUMBERS:])
        self.batched = <KeyCall *>malloc(BATCHED_MAX * sizeof(KeyCall))
        if self.batched == NULL:
            raise MemoryError
        self.renew_budget()

    def __dealloc__(self):
        free(self.batched)

    @property
    def calls(self):
        return dict(zip(PATHS, (self.ranges, self.iterations, self.txns)))

    cdef void renew_budget(self) noexcept nogil:
        self.budget.pairs_left, self.budget.bytes_left = batch_pairs_max, batch_bytes_max

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        if path_size == RANGE_PATH_SIZE:
            return memcmp(path, RANGE_PATH, RANGE_PATH_SIZE) == 0
        if path_size == TXN_PATH_SIZE:
            return self.txn_keys_max > 0 and memcmp(path, TXN_PATH, TXN_PATH_SIZE) == 0
        return path_size == ITERATE_PATH_SIZE and memcmp(path, ITERATE_PATH, ITERATE_PATH_SIZE) == 0

    cdef int on_batch_end(self) except -1 nogil:
        cdef int64_t batch_ns
        self.view.release()
        self.batched_count = 0
        self.renew_budget()
        self.batches += 1
        if self.batch_begun_ns != 0:
            batch_ns = clock_ns() - self.batch_begun_ns
            self.batch_begun_ns = 0
            self.ranges.end_batch(batch_ns)
            self.iterations.end_batch(batch_ns)
        else:
            # Add to the histogram immediately, since another process may read it.
            self.ranges.end_batch(self.ranges.batch_ns)
            self.iterations.end_batch(self.iterations.batch_ns)
        return 0

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        cdef bint is_checked = read_begin(self.view)
        cdef uint64_t pairs_before = self.budget.pairs_left
        cdef int outcome
        if message_size > request_bytes_max:
            return FALLBACK
        if path_size == TXN_PATH_SIZE:
            outcome = self.on_txn(Slice(message, message_size), reply)
        else:
            outcome = self.on_range(Slice(message, message_size), path_size == ITERATE_PATH_SIZE, is_checked, reply)
        reply.cost = read_cost(self.view, pairs_before - self.budget.pairs_left, reply.size)
        return self.wait_for_disk(path_size, reply) if outcome == FALLBACK else outcome

    cdef int wait_for_disk(self, size_t path_size, Reply *reply) except -1 nogil:
        """Set a call aside if it has failed because of uncached pages. Otherwise return FALLBACK."""
        if not read_has_missed(self.view):
            return FALLBACK
        with gil:
            return set_aside(self.view.loader, reply, self.txns if path_size == TXN_PATH_SIZE else
                             self.iterations if path_size == ITERATE_PATH_SIZE else self.ranges, &disk_timeout)

    cdef inline int on_range(self, Slice encoded, bint iterates, bint is_checked, Reply *reply) except -1 nogil:
        cdef Request request
        cdef const Named *table = NULL
        cdef int code
        cdef uint8_t[STORED_KEY_MAX] key_bytes
        cdef MDB_val key
        if request_decode(encoded, &request) < 0 or not request_is_sound(&request):
            return FALLBACK     # the router returns the error
        if request.needs_node:
            return FALLBACK
        if self.access is not None and not self.access.allow(
                reply, READ, request.table, request.query.key, request.query.range_end):
            return FALLBACK     # the router returns the error
        if self.open_snapshot() != 0:
            return FALLBACK     # the router will get the same error, and return it
        code = self.view.find_with_revisions(request.table.data, request.table.size, &table)
        if code == MDB_NOTFOUND:
            if self.may_lag(META_GROUP) or request.revision:
                return FALLBACK     # another node may have created the table, or it was deleted
            return self.refuse(reply, iterates, TABLE_IS_MISSING, NO_TABLE)
        if code != 0:
            return FALLBACK
        if request.revision:
            if not is_in_era(table, request.revision) or table.revision - request.revision >= jump_min:
                return FALLBACK     # the router looks in former tables, waits, or checks the jump
        elif request.linearizable and reply.stream.confirmed_group == table.id:
            pass
        elif request.linearizable and self.may_lag(table.id):
            if self.confirm is None or iterates or request.query.range_end.size or reply.timeout_ns == 0:
                return FALLBACK
            with gil:
                return self.serve_when_confirmed(table.id, encoded.data[:encoded.size], reply)
        elif self.age_ns_max != 0 and self.may_be_old(table.id, encoded):
            return FALLBACK     # the router asks the leader first
        if request.query.range_end.size == 0:
            if not is_checked and self.add_to_batch(table, &request, iterates, reply):
                return BATCHED
            stored_key(key_bytes, table.table_id, request.query.key, &key)
            return self.serve_key(table, &request.query, request.revision, &key, iterates, reply)
        return self.serve_range(table, &request.query, request.revision, iterates, reply)

    cdef bint find_incarnation(self, uint64_t group, uint8_t *incarnation) noexcept nogil:
        cdef bint was_live = self.view.live
        cdef Group found
        cdef int code = self.view.renew()
        if code == 0:
            code = self.view.load_group(group, &found)
        if code == 0:
            memcpy(incarnation, found.incarnation, INCARNATION_SIZE)
        if not was_live:
            self.view.release()
        return code == 0

    cdef inline int open_snapshot(self) noexcept nogil:
        """Open the read snapshot of this batch if necessary. Returns an LMDB code."""
        if not self.view.live:
            if self.batches % TIMED_EVERY == 0:
                self.batch_begun_ns = clock_ns()
            if self.age_ns_max != 0:
                self.current_since_ns = boot_ns() - <int64_t>self.age_ns_max
                self.changes_seen = self.leaders.changes()
        return self.view.renew()

    cdef int on_txn(self, Slice message, Reply *reply) except -1 nogil:
        """Serve a Txn of single-key reads; fall back if it fails or must wait for the leader."""
        cdef KeysRequest request
        cdef const Named *table = NULL
        cdef int64_t begun_ns
        if (not keys_decode(message, &request)
                or request.count > min(self.txn_keys_max, call_pairs_max, self.budget.pairs_left)
                or self.access is not None
                and not self.access.allow_txn(reply, request.table, message)):
            return FALLBACK
        begun_ns = clock_ns()
        if (self.open_snapshot() != 0
                or self.view.find_with_revisions(request.table.data, request.table.size, &table) != 0
                or request.linearizable and self.may_lag(table.id)
                or self.age_ns_max != 0 and not self.is_current(table.id)):
            return FALLBACK
        self.budget.pairs_left -= request.count
        if self.write_reads(table, message, reply) < 0 or read_has_missed(self.view):
            reply_shrink(reply)
            return FALLBACK
        self.txns.count_timed(OK, clock_ns() - (reply.stream.set_aside_ns or begun_ns))
        return RESPONDED

    cdef int write_reads(self, const Named *table, Slice rest, Reply *reply) noexcept nogil:
        """Write the TxnResponse. Returns -1 if it is too large or a record cannot be read."""
        cdef uint8_t[STORED_KEY_MAX] key_bytes
        cdef MDB_val key, value
        cdef Query query
        cdef Record record
        cdef uint8_t *at
        cdef size_t size
        cdef int code
        if reply_reserve(reply, HEADER_SIZE_MAX + FIXED_SIZE) < 0:
            return -1
        at = reply.data + self.write_header(reply.data, table.id)
        reply.size = number_write(at, SUCCEEDED, 1) - reply.data
        while keys_next(&rest, &query):
            stored_key(key_bytes, table.table_id, query.key, &key)
            code = get(self.view.txn, self.view.environment.data, &key, &value)
            if read_has_missed(self.view):
                continue        # to find the missing pages of all keys at once
            if code != MDB_NOTFOUND and (code != 0 or not self.charge(plain_size(&value), reply)
                                         or not self.open_record(&query, &key, &value, &record)):
                return -1
            size = 0 if code != 0 else found_size(&query, &record)
            if reply_reserve(reply, reply.size + FIXED_SIZE + size) < 0:
                return -1
            at = head_write(reply.data + reply.size, RESPONSES, message_field_size(size))
            at = head_write(at, OP_RANGE, size)
            if code == 0:
                at = write_key(at, &query, &record, OP_KVS, OP_COUNT)
            reply.size = at - reply.data
        reply.size = far_number_write(reply.data + reply.size, REVISION, table.revision) - reply.data
        return 0

    cdef inline bint open_record(self, const Query *query, const MDB_val *key, const MDB_val *value,
                                 Record *record) noexcept nogil:
        """Load as much of a record's tail as a response needs. Returns False if that fails."""
        if record_verify(key, value, record) < 0:
            return False
        if query.keys_only or query.count_only:
            record.tail.size = record.revisions_size
            return True
        return record_restore(self.view.txn, key, record, FIRST_VALUE) == 0

    cdef bint charge(self, size_t size, const Reply *reply) noexcept nogil:
        """Charge a record to the batch's budget. Returns False if it would exceed a limit."""
        if size > self.budget.bytes_left or reply.size + size > call_bytes_max:
            return False
        self.budget.bytes_left -= size
        return True

    cdef int serve_when_confirmed(self, uint64_t group, bytes message, Reply *reply) except -1:
        """Defer the response until the leader has confirmed that this node is up to date."""
        cdef SessionRead read = self.session_read(group, message)
        read.begun_ns = clock_ns()
        read.deadline_ns = read.begun_ns + (timeout_ns_default if reply.timeout_ns == NO_TIMEOUT else reply.timeout_ns)
        self.confirm(group, read)
        read.responder, read.stream = <Responder>reply.responder, reply.stream
        reply.slot = &read.stream
        return SET_ASIDE

    cdef SessionRead session_read(self, uint64_t group, bytes message):
        cdef SessionRead read = SessionRead.__new__(SessionRead)
        read.handler, read.group, read.message = self, group, message
        if self.age_ns_max != 0:
            read.asked_ns = boot_ns()
        return read

    cdef int renew(self, uint64_t group, bytes message) except -1:
        """Request the leader's confirmation early, so reads need not wait; retry on failure."""
        cdef int64_t time_ns = boot_ns()
        if time_ns > self.renewed_ns.get(group, 0) + <int64_t>(self.age_ns_max / 8):
            if len(self.renewed_ns) == RENEWED_MAX:
                self.renewed_ns.clear()
            self.renewed_ns[group] = time_ns
            self.confirm(group, self.session_read(group, message))
        return 0

    cdef bint may_lag(self, uint64_t group) noexcept nogil:
        cdef Leader known = self.leaders.find(group)
        return known.group == 0 or known.current_ns != 0

    cdef bint is_current(self, uint64_t group) noexcept nogil:
        """Return whether the snapshot has all writes acknowledged more than age_ns_max ago.

        Another process writes *leaders*. If it has changed since the snapshot was opened, the new
        state may only hold for newer snapshots.
        """
        return (self.leaders.was_current(group, self.current_since_ns)
                and self.leaders.changes() == self.changes_seen)

    cdef int may_be_old(self, uint64_t group, Slice message) except -1 nogil:
        """Return whether the snapshot may be too old. Ask the leader at half the age limit."""
        if not self.is_current(group):
            return True
        if self.confirm is not None and not self.leaders.was_current(
                group, self.current_since_ns + <int64_t>(self.age_ns_max / 2)):
            with gil:
                self.renew(group, message.data[:message.size])
        return False

    cdef int refuse(self, Reply *reply, bint iterates, int code, const char *text) noexcept nogil:
        reply.status, reply.message = code, text
        return self.take(reply.stream, iterates, status_code(code))

    cdef int take(self, const Stream *stream, bint iterates, int code) noexcept nogil:
        cdef void *calls = <void *>self.iterations if iterates else <void *>self.ranges
        if not stream.grpc:
            return RESPONDED    # REST requests have their own metrics
        if stream.set_aside_ns:
            (<NativeCalls>calls).count_timed(code, clock_ns() - stream.set_aside_ns)
        else:
            (<NativeCalls>calls).count(code)
        return RESPONDED

    cdef int reserve(self, Reply *reply, bint iterates, size_t size) except -1 nogil:
        if reply_reserve(reply, size) < 0:
            self.take(reply.stream, iterates, INTERNAL)
            with gil:
                raise MemoryError
        return 0

    cdef bint add_to_batch(self, const Named *table, const Request *request, bint iterates,
                           Reply *reply) noexcept nogil:
        """Start a key lookup and advance earlier lookups. Returns False if it cannot be batched."""
        cdef KeyCall *call = &self.batched[self.batched_count]
        cdef const Query *query = &request.query
        cdef MDB_val key
        if (self.batched_count == BATCHED_MAX
                or TABLE_ID_SIZE + query.key.size > BATCHED_KEY_MAX):
            return False
        stored_key(call.key, table.table_id, query.key, &key)
        call.query, call.table, call.iterates = query[0], table, iterates
        call.revision = request.revision
        call.query.key.data = call.key + TABLE_ID_SIZE
        lookup_begin(&call.lookup, call.key, key.mv_size)
        reply.batch_index = self.batches * BATCHED_MAX + self.batched_count
        self.batched_count += 1
        self.advance(self.batched_count)
        return True

    cdef void advance(self, size_t end) noexcept nogil:
        """Advance the last lookups before *end* by one step."""
        cdef size_t i
        for i in range(max(end, <size_t>LOOKUP_STEPS) - LOOKUP_STEPS, end):
            lookup_advance(&self.batched[i].lookup, &self.view.pages)

    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil:
        cdef size_t i = batch_index - self.batches * BATCHED_MAX
        cdef KeyCall *call
        cdef MDB_val key
        cdef int outcome
        if i >= self.batched_count:
            return FALLBACK     # its batch has ended, and the snapshot is closed
        call = &self.batched[i]
        # The last lookups of the batch are not finished.
        self.advance(min(i + LOOKUP_STEPS, self.batched_count))
        key.mv_data, key.mv_size = call.key, call.lookup.key_size
        read_continue(self.view)
        if lookup_finish(&call.lookup, &self.view.pages):
            outcome = self.serve_found(call.table, &call.query, call.revision, &key,
                                       call.lookup.value, call.iterates, reply)
        else:
            outcome = self.serve_key(call.table, &call.query, call.revision, &key, call.iterates,
                                     reply)
        reply.cost = read_cost(self.view, 0, reply.size)
        if outcome != FALLBACK:
            return outcome
        return self.wait_for_disk(ITERATE_PATH_SIZE if call.iterates else RANGE_PATH_SIZE, reply)

    cdef int serve_key(self, const Named *table, const Query *query, uint64_t revision,
                       MDB_val *key, bint iterates, Reply *reply) except -1 nogil:
        cdef MDB_val value
        cdef int code = get(self.view.txn, self.view.environment.data, key, &value)
        if code == MDB_NOTFOUND:
            value.mv_data = NULL
        elif code != 0:
            return FALLBACK
        return self.serve_found(table, query, revision, key, value, iterates, reply)

    cdef inline Past past_of(self, const Named *table, uint64_t revision) noexcept nogil:
        """Return the state for reading at *revision*; its revision is 0 if nothing has changed since."""
        return Past(self.view.txn, self.view.environment.history, table.table_id,
                    revision if revision < table.changed else 0, 0)

    cdef int find_version(self, const Named *table, uint64_t revision, const MDB_val *key,
                          MDB_val *value) noexcept nogil:
        """Replace a key's current record with its version at *revision*. Returns 0 on success."""
        cdef Past past = self.past_of(table, revision)
        cdef uint64_t allowed = min(self.budget.pairs_left, <uint64_t>VERSIONS_MAX), left = allowed
        cdef int code = past_find(&past, key, value, &left)
        self.budget.pairs_left -= allowed - left
        if code == MDB_NOTFOUND:
            value.mv_data, code = NULL, 0
        return code

    cdef int serve_found(self, const Named *table, const Query *query, uint64_t revision,
                         const MDB_val *key, MDB_val value, bint iterates,
                         Reply *reply) except -1 nogil:
        """Respond to a single-key read. *value* is the current record, with NULL data for none."""
        cdef Record record
        cdef uint8_t *at
        if 0 < revision < table.changed and (self.find_version(table, revision, key, &value) != 0
                                             or read_has_missed(self.view)):
            return FALLBACK
        cdef bint found = value.mv_data != NULL
        record.tail.data, record.tail.size = NULL, 0
        if found and not self.open_record(query, key, &value, &record):
            return FALLBACK     # the router also detects the damage, and logs it
        if found and not passes(query, &record):
            found, record.tail.size = False, 0
        self.reserve(reply, iterates,
                     HEADER_SIZE_MAX + FIXED_SIZE + query.key.size + record.tail.size)
        at = reply.data + self.write_header(reply.data, table.id)
        if found:
            at = write_key(at, query, &record, KVS, COUNT)
        reply.size = far_number_write(at, REVISION, revision or table.revision) - reply.data
        return self.take(reply.stream, iterates, OK)

    cdef int serve_range(self, const Named *table, const Query *query, uint64_t revision,
                         bint iterates, Reply *reply) except -1 nogil:
        cdef Past past = self.past_of(table, revision)
        cdef MDB_cursor *cursor = NULL
        cdef Scan scan
        cdef uint8_t *at
        if (self.budget.pairs_left == 0 or self.budget.bytes_left == 0
                or self.view.pairs(&cursor) != 0):
            return FALLBACK
        scan_begin(&scan, query, table.table_id, cursor)
        scan_look_back(&scan, &past)
        self.reserve(reply, iterates, HEADER_SIZE_MAX + FIXED_SIZE)
        reply.size = self.write_header(reply.data, table.id)
        if self.scan_whole(&scan, reply) < 0 or read_has_missed(self.view):
            reply_shrink(reply)
            return FALLBACK
        self.reserve(reply, iterates, reply.size + FIXED_SIZE)
        at = reply.data + reply.size
        # The last page of a stream never sets *more*, even if the limit was reached.
        at = number_write(at, MORE, scan.more and not iterates)
        at = number_write(at, COUNT, scan.count)
        reply.size = far_number_write(at, REVISION, revision or table.revision) - reply.data
        return self.take(reply.stream, iterates, OK)

    cdef int scan_whole(self, Scan *scan, Reply *reply) noexcept nogil:
        """Append all key-value pairs of a range. Returns -1 if the range exceeds the limits."""
        cdef Buffer out
        cdef Work work
        cdef uint64_t pairs = min(self.budget.pairs_left, call_pairs_max)
        cdef uint64_t size = min(self.budget.bytes_left, call_bytes_max)
        cdef size_t before = reply.size
        cdef int state
        work.pairs_left, work.bytes_left, work.cancelled = pairs, size, NULL
        scan.work = &work
        reply_lend(reply, &out)
        # Charge the larger of the bytes read and written, since keys alone can be long.
        state = scan_step(scan, &out, KVS, pairs + 1, size + 1)
        scan_end(scan)
        reply_take_back(reply, &out)
        scan.work = NULL
        self.budget.pairs_left -= pairs - work.pairs_left
        self.budget.bytes_left -= min(size, max(size - work.bytes_left, reply.size - before))
        return 0 if state == SCAN_END else -1

    cdef size_t write_header(self, uint8_t *start, uint64_t group) noexcept nogil:
        """Write the response's header. Returns its size."""
        return header_write(start, group, self.replica, 0, self.leaders.find(group)) - start


cdef inline size_t pair_size(const Query *query, const Record *record) noexcept nogil:
    return 1 + varint_size(query.key.size) + query.key.size + record.tail.size


cdef inline size_t found_size(const Query *query, const Record *record) noexcept nogil:
    """Return how many bytes write_key writes."""
    return number_size(1) + (0 if query.count_only else message_field_size(pair_size(query, record)))


cdef inline uint8_t *write_key(uint8_t *at, const Query *query, const Record *record,
                               int kvs_field, int count_field) noexcept nogil:
    """Write kvs (unless count_only is set) and count. Returns the address after them."""
    if not query.count_only:
        at = head_write(at, kvs_field, pair_size(query, record))
        at[0] = 0x0A
        at = varint_write(at + 1, query.key.size)
        memcpy(at, query.key.data, query.key.size)
        memcpy(at + query.key.size, record.tail.data, record.tail.size)
        at += query.key.size + record.tail.size
    return number_write(at, count_field, 1)
