"""The native handler for writes."""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from libc.stdint cimport int64_t, uint8_t, uint64_t
from libc.string cimport memcmp

from regatta.base.clock cimport clock_ns
from regatta.base.http2._grpc cimport NO_TIMEOUT
from regatta.base.http2._handler cimport (
    RESPONDED, FALLBACK, PENDING, NativeHandler, Reply, Responder,
)
from regatta.base.http2._stream cimport Stream
from regatta.base.measure._native_counters cimport NativeCalls
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_recycle
from regatta.base.wire._command cimport (
    OP_DELETE, RESULT_NUMBER_FIELD, TXN_COMPARE_FIELD, next_message, result_revision,
)
from regatta.base.wire._reader cimport KIND_VARINT, Field, Slice, field_next, fields_left
from regatta.base.wire._sized cimport number_write
from regatta.base.wire._stamps cimport author_of
from regatta.base.wire._status cimport status_code
from regatta.base.wire._writer cimport message_begin, message_end
from regatta.cluster.replica._cluster_clock cimport ClusterClock
from regatta.cluster.replica._leaders cimport Leaders
from regatta.cluster.replica._pending cimport OVER, WAITS, BUSY, NO_SPACE, Backlog, PendingWrite
from regatta.tables.kv._header cimport HEADER_SIZE_MAX, header_write
from regatta.tables.kv._permissions cimport READ, WRITE, Access, Permissions
from regatta.tables.kv._work cimport WORK_SINGLE_US, txn_work_us
from regatta.tables.kv._write_request cimport (
    WRITE_DELETE, WRITE_INCREMENT, WRITE_INCREMENT_WITH_TTL, WRITE_PUT, WRITE_TOUCH, WRITE_TXN,
    Write, bytes_of, encode_command, slice_of, write_decode, write_is_sound,
)

from regatta.base import limits
from regatta.base.error_encoding import pack_status, rejection, status_of
from regatta.base.errors import DEADLINE_PASSED, DEADLINE_PASSED_IN_WRITE, TOO_BUSY, Code, Outcome, Reason

cdef enum:
    PUT_PATH_SIZE = 18          # also the size of the Txn path
    DELETE_PATH_SIZE = 26
    TOUCH_PATH_SIZE = 20
    INCREMENT_PATH_SIZE = 24
    WITH_TTL_PATH_SIZE = 31
    RESPONSE_SIZE_MAX = HEADER_SIZE_MAX + 16  # the header and one numeric field

cdef const char *PUT_PATH = "/regatta.v1.KV/Put"
cdef const char *TXN_PATH = "/regatta.v1.KV/Txn"
cdef const char *DELETE_PATH = "/regatta.v1.KV/DeleteRange"
cdef const char *TOUCH_PATH = "/regatta.v1.KV/Touch"
cdef const char *INCREMENT_PATH = "/regatta.v1.KV/Increment"
cdef const char *WITH_TTL_PATH = "/regatta.v1.KV/IncrementWithTtl"
cdef bytes too_busy = TOO_BUSY.encode()
cdef bytes too_late = DEADLINE_PASSED.encode()
cdef bytes deadline_passed_in_write = DEADLINE_PASSED_IN_WRITE.encode()
cdef const char *NO_MEMORY = "out of memory for the response: the write has taken effect"
cdef int OK = Code.OK
cdef int CANCELLED = Code.CANCELLED
cdef int DEADLINE_EXCEEDED = Code.DEADLINE_EXCEEDED
cdef int UNAVAILABLE = Code.UNAVAILABLE
cdef int DROPPED = rejection(Code.DEADLINE_EXCEEDED)
cdef int TOO_MANY_WRITES = rejection(Code.UNAVAILABLE, Reason.TOO_MANY_WRITES)
cdef int RESPONSE_LOST = pack_status(Code.INTERNAL, Reason.OVERLOADED, Outcome.APPLIED)

# Longer requests go to the router, except a Put, whose value may be large.
cdef size_t small_bytes_max = limits.slice_bytes_max
cdef int64_t fields_max = limits.request_fields_max
cdef int64_t timeout_ns_default = int(limits.write_timeout_s * 1e9)
cdef uint64_t held_ttl_ms_min = limits.renewal_held_ttl_ms_min
cdef int64_t held_timeout_ns_min = int(10 * limits.renewal_hold_s_max * 1e9)
cdef int64_t timeout_ns_max = 1 << 60       # keeps deadlines from overflowing
# Response buffer shared by all requests: each response is sent before the next is built.
cdef Buffer made


cdef inline int kind_of(const char *path, size_t path_size) noexcept nogil:
    """Return the kind of write for a path, or -1 if it is another method."""
    if path_size == PUT_PATH_SIZE:
        if memcmp(path, PUT_PATH, PUT_PATH_SIZE) == 0:
            return WRITE_PUT
        return WRITE_TXN if memcmp(path, TXN_PATH, PUT_PATH_SIZE) == 0 else -1
    if path_size == DELETE_PATH_SIZE and memcmp(path, DELETE_PATH, DELETE_PATH_SIZE) == 0:
        return WRITE_DELETE
    if path_size == TOUCH_PATH_SIZE and memcmp(path, TOUCH_PATH, TOUCH_PATH_SIZE) == 0:
        return WRITE_TOUCH
    if path_size == INCREMENT_PATH_SIZE and memcmp(path, INCREMENT_PATH, INCREMENT_PATH_SIZE) == 0:
        return WRITE_INCREMENT
    if path_size == WITH_TTL_PATH_SIZE and memcmp(path, WITH_TTL_PATH, WITH_TTL_PATH_SIZE) == 0:
        return WRITE_INCREMENT_WITH_TTL
    return -1


cdef int64_t write_work_us(const Write *write) noexcept nogil:
    if write.kind == WRITE_TXN:
        return txn_work_us(write.message, TXN_COMPARE_FIELD + 1)
    return WORK_SINGLE_US


cdef uint64_t deleted_pairs(bytes result) noexcept:
    """Return the number of deleted keys in a CommandResult."""
    cdef Slice rest, response, deletion
    cdef Field field
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(result), len(result)
    if (next_message(&rest, 1, &response) == 1
            and next_message(&response, OP_DELETE, &deletion) == 1):
        while field_next(&deletion, &field) == 1:
            if field.number == 1 and field.kind == KIND_VARINT:
                return field.value
    return 0


cdef uint64_t number_in(bytes result) noexcept:
    """Return the number in a CommandResult: the count of touched keys, or a counter's new value."""
    cdef Slice rest
    cdef Field field
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(result), len(result)
    while field_next(&rest, &field) == 1:
        if field.number == RESULT_NUMBER_FIELD and field.kind == KIND_VARINT:
            return field.value
    return 0


cdef int append_responses(bytes result) noexcept:
    """Append the responses of a CommandResult to *made*, as fields of a TxnResponse.

    Returns -1 if memory runs out.
    """
    cdef Slice rest, response
    cdef size_t mark
    rest.data, rest.size = <const uint8_t *>PyBytes_AS_STRING(result), len(result)
    while next_message(&rest, 1, &response) == 1:
        if (message_begin(&made, 3, &mark) < 0
                or buffer_append(&made, response.data, response.size) < 0
                or message_end(&made, mark) < 0):
            return -1
    return 0


@cython.final
cdef class SessionWrite(PendingWrite):
    """A write that waits for its response. See the .pyi stub for documentation."""

    cdef WriteHandler handler
    cdef Responder responder
    cdef NativeCalls calls      # counts the write
    cdef Stream *stream         # NULL once the response is sent or the stream is closed
    cdef uint64_t group
    cdef int kind               # WRITE_*
    cdef bint counts
    cdef bint ended             # the response was sent, or the write was counted as cancelled
    cdef int64_t begun_ns, deadline_ns

    def __dealloc__(self):
        if self.stream != NULL:
            self.stream.slot = NULL

    cpdef int complete(self, int code, bint failure_branch, bytes payload) except -1:
        if code != 0:
            self.end(NULL, 0, code, PyBytes_AS_STRING(payload))
            return 0
        if self.write_response(failure_branch, payload) < 0:
            self.end(NULL, 0, RESPONSE_LOST, NO_MEMORY)
        else:
            self.end(made.data, made.size, OK, NULL)
        buffer_recycle(&made)
        return 0

    cdef int write_response(self, bint failure_branch, bytes payload) noexcept:
        """Append the response to *made*. Returns -1 if memory runs out."""
        cdef uint8_t[RESPONSE_SIZE_MAX] head
        cdef Slice result = Slice(<const uint8_t *>PyBytes_AS_STRING(payload), len(payload))
        cdef uint64_t revision = result_revision(result, self.index) if result.size else self.index
        cdef uint8_t *at = header_write(head, self.group, self.handler.node, revision,
                                        self.handler.leaders.find(self.group))
        if self.counts:
            at = number_write(at, 2, deleted_pairs(payload))
        elif self.kind == WRITE_TXN:
            at = number_write(at, 2, not failure_branch)
        elif self.kind == WRITE_TOUCH or self.kind >= WRITE_INCREMENT:
            at = number_write(at, 2, number_in(payload))
        if buffer_append(&made, head, at - head) < 0:
            return -1
        return append_responses(payload) if self.kind == WRITE_TXN else 0

    cpdef int fail(self, object error) except -1:
        cdef bytes text = str(error).encode()
        self.end(NULL, 0, status_of(error), PyBytes_AS_STRING(text))
        return 0

    cpdef int check_deadline(self, int64_t time_ns, bint is_dropped) except -1:
        if self.stream == NULL:
            if is_dropped:
                self.end(NULL, 0, CANCELLED, NULL)      # count the call as cancelled
            return OVER
        if self.deadline_ns > time_ns:
            return WAITS
        self.end(NULL, 0, DROPPED if is_dropped else DEADLINE_EXCEEDED,
                 PyBytes_AS_STRING(too_late if is_dropped else deadline_passed_in_write))
        return OVER

    cdef void end(self, const uint8_t *response, size_t size, int code, const char *text) noexcept:
        if self.ended:
            return
        self.ended = True
        if self.stream == NULL:
            code = CANCELLED
        else:
            self.responder.respond_to_pending(self.stream, response, size, code, text)
        self.responder = None
        self.calls.end_pending(status_code(code), clock_ns() - self.begun_ns)


cdef inline bint may_wait(const Write *write, SessionWrite kept) noexcept:
    """Return whether a write is a renewal whose TTL and timeout allow holding it for batching."""
    return (write.kind == WRITE_TOUCH and write.ttl_ms >= held_ttl_ms_min
            and kept.deadline_ns - kept.begun_ns >= held_timeout_ns_min)


@cython.final
cdef class WriteHandler(NativeHandler):
    """Proposes writes, and responds once they are applied. See the .pyi stub for documentation."""

    cdef Backlog backlog
    cdef dict groups
    cdef frozenset read_only
    cdef set followed
    cdef object schedule, refuse_new, hold, knows_added_ttls
    cdef Access access          # None without an ACL file
    cdef bytes refusal          # the last error text, borrowed by the reply
    cdef uint64_t node
    cdef Leaders leaders
    cdef object last_group      # the last group that was scheduled in this batch
    cdef int64_t batch_begun_ns         # 0 before the batch's first request
    cdef uint64_t batch_begun_ms        # the same moment, for the stamps of commands
    cdef size_t txn_operations_max
    cdef ClusterClock clock
    cdef NativeCalls puts
    cdef NativeCalls deletes
    cdef NativeCalls txns
    cdef NativeCalls touches
    cdef NativeCalls increments
    cdef NativeCalls increments_with_ttl
    cdef NativeCalls unreported         # REST requests, which have their own metrics

    def __cinit__(self, Backlog backlog not None, dict groups not None, frozenset read_only not None,
                  object schedule not None, uint64_t node,
                  Leaders leaders not None, object refuse_new=None,
                  size_t txn_operations_max=limits.txn_operations_max, Access access=None,
                  ClusterClock clock=None, object hold=None, set followed=None,
                  object knows_added_ttls=bool):
        self.backlog, self.groups, self.read_only = backlog, groups, read_only
        self.schedule, self.refuse_new, self.hold = schedule, refuse_new, hold
        self.followed = set() if followed is None else followed
        self.knows_added_ttls = knows_added_ttls
        self.node, self.leaders = node, leaders
        self.txn_operations_max, self.access = txn_operations_max, access
        self.clock = ClusterClock() if clock is None else clock
        self.puts, self.deletes, self.txns = NativeCalls(), NativeCalls(), NativeCalls()
        self.touches, self.increments = NativeCalls(), NativeCalls()
        self.increments_with_ttl, self.unreported = NativeCalls(), NativeCalls()

    @property
    def calls(self):
        return {PUT_PATH.decode(): self.puts, DELETE_PATH.decode(): self.deletes,
                TXN_PATH.decode(): self.txns, TOUCH_PATH.decode(): self.touches,
                INCREMENT_PATH.decode(): self.increments,
                WITH_TTL_PATH.decode(): self.increments_with_ttl}

    cdef inline NativeCalls calls_of(self, int kind):
        if kind == WRITE_PUT:
            return self.puts
        if kind == WRITE_DELETE:
            return self.deletes
        if kind == WRITE_TXN:
            return self.txns
        if kind == WRITE_INCREMENT_WITH_TTL:
            return self.increments_with_ttl
        return self.touches if kind == WRITE_TOUCH else self.increments

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        return kind_of(path, path_size) >= 0

    cdef int on_batch_end(self) except -1 nogil:
        self.batch_begun_ns = 0
        if self.last_group is not None:
            with gil:
                self.last_group = None
        return 0

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        cdef Write write
        cdef Slice encoded
        cdef int kind = kind_of(path, path_size)
        encoded.data, encoded.size = message, message_size
        if message_size > small_bytes_max and (
                kind != WRITE_PUT or fields_left(encoded, fields_max) < 0):
            return FALLBACK
        if write_decode(encoded, kind, &write) < 0 or not write_is_sound(&write):
            return FALLBACK     # the router returns the error
        if write.operations > self.txn_operations_max:
            return FALLBACK     # the router returns the error
        if write.returns_pairs:
            return FALLBACK     # the router reserves memory for large responses
        if reply.timeout_ns == 0:
            return FALLBACK     # the deadline has passed: the router returns the error
        if write.range_end.size:
            return FALLBACK     # this may take several steps, and emptying a table is logged
        if write.is_new and not self.clock.is_open:
            return FALLBACK     # the router checks whether all nodes support the command
        if write.has_ttl:
            write.time_ms = self.clock.now_ms()
        if self.access is not None and not self.is_allowed(&write, reply):
            return FALLBACK     # the router returns the error
        with gil:
            return self.propose(&write, reply)

    cdef bint is_allowed(self, const Write *write, const Reply *reply) noexcept nogil:
        if write.kind == WRITE_TXN:
            return self.access.allow_txn(reply, write.table, write.message)
        if write.kind >= WRITE_INCREMENT and not self.access.allow(
                reply, READ, write.table, write.key, write.range_end):
            return False        # the response reveals the new value
        return self.access.allow(reply, WRITE, write.table, write.key, write.range_end)

    cdef int propose(self, Write *write, Reply *reply) except -1:
        """Add a write to its group's proposals, reject it, or fall back to the router."""
        cdef NativeCalls calls = self.calls_of(write.kind) if reply.is_grpc else self.unreported
        cdef bytes name = write.table.data[:write.table.size]
        cdef object group = self.groups.get(name)
        cdef SessionWrite kept
        cdef Backlog share
        cdef bytes command, author
        cdef int64_t work_us = write_work_us(write)
        cdef int taken
        if name in self.read_only or self.followed and name in self.followed or not self.backlog.is_open:
            return FALLBACK
        if write.adds_ttl and not self.knows_added_ttls():
            return FALLBACK     # the router returns the error
        if group is None:
            return self.decline_new(name, write.adds_data, calls, reply)
        if self.batch_begun_ns == 0:
            self.batch_begun_ns, self.batch_begun_ms = clock_ns(), self.clock.stamp_ms()
        author = self.author_for(write, reply)
        write.written_ms, write.author = self.batch_begun_ms, slice_of(author)
        command = encode_command(write)
        share = <Backlog?>group.backlog
        taken = self.backlog.take(share, len(command), work_us, write.adds_data, 1, True)
        if taken == BUSY:
            reply.status, reply.message = TOO_MANY_WRITES, PyBytes_AS_STRING(too_busy)
            calls.begin_pending()
            calls.end_pending(UNAVAILABLE, 0)
            return RESPONDED
        if taken == NO_SPACE:
            return FALLBACK     # the router returns the error, and logs it
        kept = SessionWrite.__new__(SessionWrite)
        kept.command, kept.handler, kept.group = command, self, group.id
        kept.work_us, kept.calls = work_us, calls
        kept.kind, kept.counts = write.kind, write.count
        kept.begun_ns = self.batch_begun_ns
        kept.deadline_ns = kept.begun_ns + (timeout_ns_default if reply.timeout_ns == NO_TIMEOUT
                                            else min(reply.timeout_ns, timeout_ns_max))
        if not (self.hold is not None and may_wait(write, kept) and self.hold(group, kept)):
            group.proposed.append(kept)
            if group is not self.last_group:
                self.last_group = group
                self.schedule(group)
        # Set last, when nothing can fail any more, so that the session and the write always refer
        # to each other.
        kept.responder, kept.stream = <Responder>reply.responder, reply.stream
        reply.slot = &kept.stream
        calls.begin_pending()
        return PENDING

    cdef inline bytes author_for(self, const Write *write, const Reply *reply):
        """Return the author of a write that is allowed."""
        cdef bytes subject = b"" if self.access is None else (<Permissions>self.access.permissions_of(reply)).author
        if write.forwarded_for.size or write.forwarded_by.size:
            return author_of(subject, bytes_of(write.forwarded_for), bytes_of(write.forwarded_by))
        return subject

    cdef int decline_new(self, bytes name, bint adds_data, NativeCalls calls,
                         Reply *reply) except -1:
        """Reject a write to a table that does not exist, or let the router create the table."""
        cdef object error = None if self.refuse_new is None else self.refuse_new(name, adds_data)
        if error is None:
            return FALLBACK
        self.refusal = str(error).encode()
        reply.status, reply.message = status_of(error), PyBytes_AS_STRING(self.refusal)
        calls.begin_pending()
        calls.end_pending(error.code, 0)
        return RESPONDED
