"""The native handler of the etcd port. See the .pyi stub for documentation."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcmp, memcpy, strlen

from regatta.base.clock cimport boot_ns, clock_ns
from regatta.base.http2._grpc cimport NO_TIMEOUT
from regatta.base.http2._handler cimport (
    RESPONDED, FALLBACK, PENDING, SET_ASIDE, NativeHandler, Reply, Responder, reply_lend,
    reply_shrink, reply_take_back,
)
from regatta.base.http2._stream cimport Stream
from regatta.base.measure._native_counters cimport NativeCalls
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_recycle
from regatta.base.wire._command cimport (
    COMMAND_ANSWER_BYTES_MAX_FIELD, COMMAND_ETCD_TXN, COMMAND_ETCD_TXN_FIELD, RESULT_ETCD_FIELD,
    RESULT_NUMBER_FIELD, TXN_SUCCESS_FIELD, next_message,
)
from regatta.base.wire._etcd cimport (
    ETCD_DELETE, ETCD_HEADER_FIELD, ETCD_PUT, ETCD_RANGE, ETCD_RESPONSES_FIELD, ETCD_TXN,
    EtcdOperation, etcd_request_decode,
)
from regatta.base.wire._reader cimport KIND_BYTES, Field, Slice, field_next
from regatta.base.wire._sized cimport far_number_write, head_write, message_field_size, number_write
from regatta.base.wire._stamps cimport stamp_size, stamp_write
from regatta.base.wire._status cimport STATUS_WITHOUT_DETAILS
from regatta.base.wire._varint cimport varint_write
from regatta.cluster.replica._cluster_clock cimport ClusterClock
from regatta.cluster.replica._leaders cimport Leader, Leaders
from regatta.cluster.replica._pending cimport OVER, TAKEN, WAITS, Backlog, PendingWrite
from regatta.etcd._header cimport HEADER_SIZE_MAX, header_write
from regatta.etcd._requests cimport Permit, WriteShape, identify, is_plain_range, is_plain_write
from regatta.storage._batch_reader cimport BatchReader, read_begin, read_has_missed
from regatta.storage._etcd_range cimport ETCD_KVS_FIELD, etcd_range_begin, etcd_range_end, etcd_range_step
from regatta.storage._lmdb_h cimport MDB_cursor
from regatta.storage._names cimport Named, is_in_era
from regatta.storage._scan cimport Scan, Work, scan_end, scan_look_back
from regatta.storage._undo cimport Past
from regatta.tables.kv._permissions cimport Access, Permissions
from regatta.tables.kv._read_cost cimport read_cost
from regatta.tables.kv._set_aside cimport DiskTimeout, serve_confirmed, set_aside
from regatta.tables.kv._work cimport WORK_SINGLE_US

from regatta.base import limits
from regatta.base.error_encoding import native_error, rejection
from regatta.base.errors import Code, Reason
from regatta.etcd.errors import TIMED_OUT, translated

cdef extern from *:
    enum: __ATOMIC_ACQUIRE
    enum: __ATOMIC_RELEASE
    uint64_t __atomic_load_n(const uint64_t *cell, int order) nogil
    void __atomic_store_n(uint64_t *cell, uint64_t value, int order) nogil

cdef enum:
    SERVICE_SIZE = 17
    COMMAND_HEAD_MAX = 48       # bytes of a command before the request in it
    RESPONSE_BYTES_MIN = 16 << 10   # a write's response may have this size, plus that of its request

cdef const char *SERVICE = "/etcdserverpb.KV/"
cdef bytes timed_out = TIMED_OUT.encode()
cdef int OK = Code.OK
cdef int CANCELLED = Code.CANCELLED
cdef int UNAVAILABLE = Code.UNAVAILABLE
cdef int RESPONSE_TOO_LARGE = rejection(Code.RESOURCE_EXHAUSTED, Reason.RESPONSE_TOO_LARGE)
cdef int HANDED_OVER = rejection(Code.UNAVAILABLE, Reason.HANDED_OVER)
cdef int NOT_LEADER_CLUSTER = rejection(Code.FAILED_PRECONDITION, Reason.NOT_LEADER_CLUSTER)
cdef size_t request_bytes_max = limits.slice_bytes_max
cdef uint64_t jump_min = limits.lost_writes_max
cdef size_t call_pairs_max = limits.slice_pairs_max + 1
cdef size_t call_bytes_max = limits.native_call_bytes_max
cdef size_t batch_pairs_max = limits.native_batch_pairs_max
cdef size_t batch_bytes_max = limits.native_batch_bytes_max
cdef int64_t wait_ns_max = int(limits.etcd_wait_s_max * 1e9)
cdef DiskTimeout disk_timeout = DiskTimeout(wait_ns_max, wait_ns_max, UNAVAILABLE | STATUS_WITHOUT_DETAILS, timed_out)
cdef Buffer made                # shared by pending calls: each response is sent before the next is built


cdef inline bint is_method(const char *path, size_t path_size, const char *name) noexcept nogil:
    return path_size == SERVICE_SIZE + strlen(name) and memcmp(path + SERVICE_SIZE, name, strlen(name)) == 0


cdef inline int type_of(const char *path, size_t path_size) noexcept nogil:
    """Return the ETCD_* type of a method's request, or 0 for any other method."""
    if path_size <= SERVICE_SIZE or memcmp(path, SERVICE, SERVICE_SIZE) != 0:
        return 0
    if is_method(path, path_size, "Range"):
        return ETCD_RANGE
    if is_method(path, path_size, "Txn"):
        return ETCD_TXN
    if is_method(path, path_size, "Put"):
        return ETCD_PUT
    return ETCD_DELETE if is_method(path, path_size, "DeleteRange") else 0


@cython.final
cdef class PendingCall:
    """A call whose response is sent after its batch."""

    cdef Responder responder
    cdef Stream *stream         # NULL once the call has ended, or its stream is closed
    cdef NativeCalls calls      # None once the call is counted
    cdef int64_t begun_ns, deadline_ns

    def __dealloc__(self):
        if self.stream != NULL:
            self.stream.slot = NULL

    cdef void end(self, const Buffer *response, int code, const char *text) noexcept:
        if self.calls is None:
            return
        self.calls.end_pending(CANCELLED if self.stream == NULL else code, clock_ns() - self.begun_ns)
        if self.stream != NULL:
            self.responder.respond_to_pending(self.stream, response.data, response.size,
                                              code | STATUS_WITHOUT_DETAILS if code else OK, text)
        self.responder = self.calls = None

    cdef int fail(self, object error) except -1:
        error = translated(error)
        cdef bytes encoded = str(error).encode()
        self.end(&made, error.code, encoded)
        return 0

    cdef void decline(self, Slice request) noexcept:
        """Pass the call to the router, which counts it instead."""
        if self.stream == NULL:
            self.end(&made, CANCELLED, NULL)
            return
        self.calls.kept_count -= 1
        self.responder.decline_pending(self.stream, request.data, request.size)
        self.responder = self.calls = None

    cdef bint is_waiting(self, int64_t time_ns) noexcept:
        """Return whether the client still waits. Ends the call if that has taken too long."""
        if self.stream == NULL or time_ns > self.deadline_ns:
            self.end(&made, UNAVAILABLE, timed_out)
        return self.stream != NULL


@cython.final
cdef class ConfirmedRead:
    """A linearizable read that waits for the leader's confirmation; a PendingRead."""

    cdef PendingCall call
    cdef uint64_t group

    def begin(self):
        """Let the session serve the call again, from a new snapshot and within its limits."""
        cdef PendingCall call = self.call
        if call.stream == NULL:
            call.end(&made, CANCELLED, NULL)
            return
        call.calls.kept_count -= 1      # it is counted when it is served
        serve_confirmed(call.responder, call.stream, self.group, call.begun_ns)
        call.responder = call.calls = None

    def fail(self, error):
        """Send an error."""
        self.call.fail(error)

    @property
    def is_wanted(self):
        """Whether the client is still waiting. Sends an error if its deadline has passed."""
        return self.call.is_waiting(clock_ns())


@cython.final
cdef class EtcdWrite(PendingWrite):
    """A write that waits for its response."""

    cdef EtcdHandler handler
    cdef PendingCall call
    cdef int type               # ETCD_*
    cdef Slice request          # within the command

    cpdef int complete(self, int code, bint failure_branch, bytes payload) except -1:
        if code == RESPONSE_TOO_LARGE:
            self.call.decline(self.request)     # the router reserves memory for the response
        elif code == HANDED_OVER or code == NOT_LEADER_CLUSTER:
            self.call.decline(self.request)     # the router forwards it
        elif code != 0:
            self.call.fail(native_error(code, payload))
        elif self.write_response(Slice(<const uint8_t *>PyBytes_AS_STRING(payload), len(payload))) < 0:
            self.call.end(&made, UNAVAILABLE, timed_out)
        else:
            self.call.end(&made, OK, NULL)
        buffer_recycle(&made)
        return 0

    cdef int write_response(self, Slice result) noexcept:
        """Convert a CommandResult to the response in *made*. Returns -1 if memory runs out."""
        cdef Slice body = Slice(NULL, 0), operation, rest
        cdef uint64_t revision = 0
        cdef Field field
        while field_next(&result, &field) > 0:
            if field.number == RESULT_ETCD_FIELD:
                body = field.bytes
            elif field.number == RESULT_NUMBER_FIELD:
                revision = field.value
        if self.type != ETCD_TXN and next_message(&body, ETCD_RESPONSES_FIELD, &operation) > 0:
            next_message(&operation, self.type, &rest)
            body = Slice(rest.data, 0)
            while field_next(&rest, &field) > 0 and field.number != ETCD_HEADER_FIELD:  # the last field
                body.size = rest.data - body.data
        return self.handler.append_header(&made, revision) or buffer_append(&made, body.data, body.size)

    cpdef int fail(self, object error) except -1:
        return self.call.fail(error)

    cpdef int check_deadline(self, int64_t time_ns, bint is_dropped) except -1:
        return WAITS if self.call.is_waiting(time_ns) else OVER


@cython.final
cdef class EtcdHandler(NativeHandler):
    """Serves small ranges, and proposes writes of a few single keys."""

    cdef BatchReader view
    cdef bytes name
    cdef Slice table_name
    cdef uint64_t node
    cdef Leaders leaders
    cdef Backlog backlog
    cdef ClusterClock clock
    cdef object schedule, confirm
    cdef Access access          # None without an ACL file
    cdef bint is_read_only, has_local_reads
    cdef object replica
    cdef uint64_t[::1] served   # the next two, in memory that is shared with reader processes
    cdef bint is_shared
    cdef uint64_t group         # of the replica; 0 while nothing is served
    cdef uint64_t cluster_id
    cdef Work budget            # remaining read budget of this batch
    cdef int64_t batch_begun_ns         # 0 before the batch's first request
    cdef bint is_scheduled      # the replica is scheduled for this batch's writes
    cdef NativeCalls ranges, puts, deletes, txns

    def __cinit__(self, bytes name not None, uint64_t node, parts not None, Access access, *,
                  bint is_read_only, bint has_local_reads, range_counts=None):
        self.view, self.leaders, self.backlog, self.clock, self.schedule, self.confirm = parts
        self.name, self.node, self.access = name, node, access
        self.table_name = Slice(<const uint8_t *>PyBytes_AS_STRING(name), len(name))
        self.is_read_only, self.has_local_reads = is_read_only, has_local_reads
        self.ranges, self.puts, self.deletes, self.txns = NativeCalls(range_counts), NativeCalls(), NativeCalls(), NativeCalls()
        self.ping_interval_s_min = limits.etcd_ping_interval_s_min
        self.on_batch_end()

    def serve(self, replica not None, uint64_t cluster_id):
        self.replica, self.group, self.cluster_id = replica, replica.id, cluster_id
        self.publish()

    def share(self, uint64_t[::1] served not None):
        self.served, self.is_shared = served, True
        self.publish()

    cdef void publish(self) noexcept:
        if self.is_shared and self.replica is not None:
            self.served[1] = self.cluster_id
            __atomic_store_n(&self.served[0], self.group, __ATOMIC_RELEASE)

    @property
    def calls(self):
        counted = {"Range": self.ranges, "Put": self.puts, "DeleteRange": self.deletes, "Txn": self.txns}
        return {SERVICE.decode() + name: calls for name, calls in counted.items()}

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        cdef int type = type_of(path, path_size)
        return type == ETCD_RANGE or type != 0 and not self.is_read_only

    cdef int on_batch_end(self) except -1 nogil:
        self.view.release()
        self.budget.pairs_left, self.budget.bytes_left = batch_pairs_max, batch_bytes_max
        if self.batch_begun_ns != 0:
            self.ranges.end_batch(clock_ns() - self.batch_begun_ns)
        self.batch_begun_ns, self.is_scheduled = 0, False
        return 0

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        cdef int type = type_of(path, path_size)
        cdef uint64_t pairs_before = self.budget.pairs_left
        read_begin(self.view)
        cdef int outcome = self.serve_call(type, Slice(message, message_size), reply)
        if type != ETCD_RANGE:
            return outcome
        reply.cost = read_cost(self.view, pairs_before - self.budget.pairs_left, reply.size)
        if outcome != FALLBACK or not read_has_missed(self.view):
            return outcome
        with gil:
            return set_aside(self.view.loader, reply, self.ranges, &disk_timeout)

    cdef int serve_call(self, int type, Slice request, Reply *reply) except -1 nogil:
        cdef Permit permit = Permit(NULL, self.table_name)
        cdef const Named *table = NULL
        cdef WriteShape shape = WriteShape(0, False)
        if self.batch_begun_ns == 0:
            self.batch_begun_ns = clock_ns()
            if self.is_shared:
                self.group = __atomic_load_n(&self.served[0], __ATOMIC_ACQUIRE)
                self.cluster_id = self.served[1]
        cdef Leader leader = self.leaders.find(self.group)
        # The router returns all errors that are known in advance.
        if (request.size > request_bytes_max or reply.timeout_ns == 0 or leader.node == 0
                or not identify(self.access, reply, &permit) or not self.find(&table)):
            return FALLBACK
        if type == ETCD_RANGE:
            return self.on_range(table, request, &permit, leader, reply)
        if self.is_read_only or table.is_followed or not is_plain_write(type, request, &permit, &shape):
            return FALLBACK
        with gil:
            return self.propose(type, request, &shape, &permit, reply)

    cdef bint find(self, const Named **table) noexcept nogil:
        """Find the table in the batch's snapshot. Returns False unless it is ready to be served."""
        return (self.view.renew() == 0
                and self.view.find_with_revisions(self.table_name.data, self.table_name.size, table) == 0
                and table[0].id == self.group and table[0].key_space.changed != 0)

    cdef int append_header(self, Buffer *out, uint64_t revision) noexcept nogil:
        cdef uint8_t[HEADER_SIZE_MAX] scratch
        cdef uint64_t term = self.leaders.find(self.group).term
        return buffer_append(out, scratch, header_write(scratch, self.cluster_id, self.node,
                                                        revision, term) - scratch)

    cdef PendingCall defer(self, NativeCalls calls, Reply *reply):
        """Take over the call. Nothing may fail afterwards."""
        cdef PendingCall call = PendingCall.__new__(PendingCall)
        call.calls, call.begun_ns = calls, self.batch_begun_ns
        call.deadline_ns = call.begun_ns + (wait_ns_max if reply.timeout_ns == NO_TIMEOUT
                                            else min(reply.timeout_ns, wait_ns_max))
        call.responder, call.stream = <Responder>reply.responder, reply.stream
        reply.slot = &call.stream
        calls.begin_pending()
        return call

    # Reads.

    cdef int on_range(self, const Named *table, Slice message, const Permit *permit, Leader leader,
                      Reply *reply) except -1 nogil:
        cdef EtcdOperation request
        cdef Buffer out
        cdef bint is_read
        if etcd_request_decode(ETCD_RANGE, message, &request) < 0 or not is_plain_range(&request, permit):
            return FALLBACK
        if request.range_end.size and request.limit > 0 and request.revision > 0:
            return FALLBACK     # a further page: the router remembers its count
        if request.serializable:
            if self.leaders.age_ns_max and not self.leaders.was_current(
                    self.group, boot_ns() - <int64_t>self.leaders.age_ns_max):
                return FALLBACK
        elif table.is_followed and not self.has_local_reads:
            return FALLBACK
        elif leader.current_ns != 0 and reply.stream.confirmed_group != self.group:
            with gil:           # other nodes acknowledge writes, too
                return self.read_when_confirmed(reply)
        reply_lend(reply, &out)
        is_read = self.read(table, &request, &out)
        reply_take_back(reply, &out)
        if not is_read:
            reply_shrink(reply)
            return FALLBACK
        if reply.stream.set_aside_ns:
            self.ranges.count_timed(OK, clock_ns() - reply.stream.set_aside_ns)
        else:
            self.ranges.count(OK)
        return RESPONDED

    cdef int read_when_confirmed(self, Reply *reply) except -1:
        cdef ConfirmedRead read = ConfirmedRead.__new__(ConfirmedRead)
        read.group = self.group
        self.confirm(self.group, read)
        read.call = self.defer(self.ranges, reply)
        return SET_ASIDE

    cdef bint read(self, const Named *table, const EtcdOperation *request, Buffer *out) noexcept nogil:
        """Append a RangeResponse. Returns False if the read fails, or exceeds the budget."""
        cdef uint64_t changed = table.key_space.changed
        cdef uint64_t revision = <uint64_t>request.revision if request.revision > 0 else changed
        cdef Past past = Past(self.view.txn, self.view.environment.history, table.table_id,
                              revision if revision < changed else 0, 0)
        cdef uint64_t pairs = min(self.budget.pairs_left, call_pairs_max)
        cdef uint64_t size = min(self.budget.bytes_left, call_bytes_max)
        cdef Work work = Work(pairs, size, 0, NULL, NULL)
        cdef MDB_cursor *cursor = NULL
        cdef Scan scan
        cdef int code
        if (not table.key_space.compacted <= revision <= changed or (past.revision and not is_in_era(table, past.revision))
                or changed - revision >= jump_min   # the revision may have been skipped
                or self.view.pairs(&cursor) != 0 or self.append_header(out, changed) < 0):
            return False
        etcd_range_begin(&scan, request, table.table_id, cursor)
        scan_look_back(&scan, &past)
        scan.work = &work
        code = etcd_range_step(&scan, out, ETCD_KVS_FIELD, True, pairs + 1, call_bytes_max)
        scan_end(&scan)
        self.budget.pairs_left -= pairs - work.pairs_left
        self.budget.bytes_left -= min(size, max(size - work.bytes_left, out.size))
        return code == 0 and not read_has_missed(self.view) and etcd_range_end(&scan, out) == 0

    # Writes.

    cdef int propose(self, int type, Slice request, const WriteShape *shape, const Permit *permit,
                     Reply *reply) except -1:
        cdef bytes author = b"" if permit.permissions == NULL else (<Permissions>permit.permissions).author
        cdef EtcdWrite write = EtcdWrite.__new__(EtcdWrite)
        if not self.backlog.is_open:
            return FALLBACK
        encode_command(write, type, request, self.clock.stamp_ms(), author)
        write.handler, write.work_us = self, shape.operation_count * WORK_SINGLE_US
        if self.backlog.take(<Backlog?>self.replica.backlog, len(write.command), write.work_us, shape.has_put, 1,
                             True) != TAKEN:
            return FALLBACK
        self.replica.proposed.append(write)
        if not self.is_scheduled:
            self.is_scheduled = True
            self.schedule(self.replica)
        write.call = self.defer(self.txns if type == ETCD_TXN else self.puts if type == ETCD_PUT else self.deletes,
                                reply)
        return PENDING


cdef int encode_command(EtcdWrite write, int type, Slice request, uint64_t time_ms, bytes author) except -1:
    """Set the command of a write: an ETCD_TXN with the request, or with it as the only operation."""
    cdef uint8_t[COMMAND_HEAD_MAX] head
    cdef Slice name = Slice(<const uint8_t *>PyBytes_AS_STRING(author), len(author))
    cdef size_t operation_size = message_field_size(request.size)
    cdef uint8_t *at = number_write(head, 2, COMMAND_ETCD_TXN)
    at = far_number_write(at, COMMAND_ANSWER_BYTES_MAX_FIELD, RESPONSE_BYTES_MIN + request.size)
    at = varint_write(at, COMMAND_ETCD_TXN_FIELD << 3 | KIND_BYTES)
    if type == ETCD_TXN:
        at = varint_write(at, request.size)
    else:
        at = head_write(varint_write(at, message_field_size(operation_size)), TXN_SUCCESS_FIELD, operation_size)
        at = head_write(at, type, request.size)
    cdef size_t head_size = at - head
    write.command = PyBytes_FromStringAndSize(NULL, head_size + request.size + stamp_size(time_ms, name))
    at = <uint8_t *>memcpy(PyBytes_AS_STRING(write.command), head, head_size) + head_size
    write.type, write.request = type, Slice(<uint8_t *>memcpy(at, request.data, request.size), request.size)
    stamp_write(at + request.size, time_ms, name)
    return 0
