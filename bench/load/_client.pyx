"""A load generator for regatta.v1.KV that checks every response and runs entirely in C.

It uses one thread, non-blocking sockets, epoll, OpenSSL and libnghttp2. Each connection keeps a
number of requests in flight. In a closed loop, each response triggers the next request. In an open
loop, requests follow a schedule, and latency counts from the scheduled time even if sent late.
"""
cimport cython
from libc.stdint cimport int32_t, uint8_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcmp, memcpy, memset

from _loop cimport (
    Loop, Socket, check_stall, clock_ns, close_files, fail, open_poller, open_socket,
    percentile_bucket, poll_sockets, receive_some, run_until, send_some, start_run, want_write,
)
from _messages cimport (
    FAMILY_BYTES, PREFIX_BYTES, REQUEST_BYTES_MAX, TABLE_BYTES_MAX, Spec, check_put, check_range,
    message_size, parse_status, spec_list_values, write_prefix, write_put, write_range,
)
from _nghttp2_client_h cimport (
    NGHTTP2_SETTINGS_ENABLE_PUSH, nghttp2_session_client_new, nghttp2_submit_request2,
)
from _openssl_h cimport *
from _snappy cimport CHUNK_BYTES_MAX, SNAPPY_OVERHEAD_BYTES, snappy_begin, snappy_decode
from _updates cimport (
    INCREMENT, PUT, SWAP, TOUCH, Kind, Seen, number_at, read_swap, write_increment, write_swap,
    write_touch,
)
from regatta.base.http2._latencies cimport BUCKET_COUNT, bucket_begin_ns, bucket_of
from regatta.base.http2._nghttp2_h cimport *
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free
from regatta.base.wire._reader cimport Slice

import os

cdef enum:
    RECEIVE_BYTES = 65536
    OUTPUT_BYTES = 16384            # per TLS write: one record
    WINDOW_BYTES = 1 << 30
    HEADERS_MAX = 9
    STALL_NS = 30_000_000_000       # fail after this long without a response
    UNIMPLEMENTED = 12              # gRPC status code

cdef uint32_t WRITE = 1 << 31       # flag in a request's key number: a Put instead of a Range
cdef const char *CUT = b"connection closed"

writes_from = WRITE
cdef dict KINDS = {"Put": PUT, "Touch": TOUCH, "Increment": INCREMENT, "Txn": SWAP}


cdef struct Slot:                   # holds one request in flight
    Connection *connection
    Slot *next                      # in the free list
    uint32_t number
    int status                      # grpc-status, or -1 until it arrives
    uint64_t due_ns
    uint8_t *request
    size_t request_size
    size_t sent
    Buffer response
    Seen seen                       # last known state of the counter, for compare-and-swap

cdef struct Connection:
    Socket sock                     # must be first
    Load *load
    SSL *tls                        # NULL: plain text
    nghttp2_session *session
    Slot *slots
    Slot *free
    uint32_t free_count
    Buffer output
    size_t written
    bint dirty                      # has requests to send

cdef struct Load:
    Loop loop                       # must be first
    Spec spec
    Kind kind                       # of the writes
    Connection *connections
    uint32_t connection_count
    uint32_t stream_count
    const uint32_t *numbers         # key numbers to request, cyclically
    size_t number_count
    size_t position
    uint64_t interval_ns            # of the open loop; 0: closed loop
    uint64_t next_ns                # when the open loop's next request is due
    uint32_t next_connection
    uint64_t left                   # requests that may still start
    uint64_t responded
    uint64_t refused                # compare-and-swaps that lost to another writer
    uint64_t response_bytes         # size of the response messages as received
    uint64_t under_way
    uint64_t latency_sum_ns
    uint64_t latency_max_ns
    uint64_t[BUCKET_COUNT] latencies
    uint32_t fault_number
    int fault_status
    Buffer plain                    # a decompressed response
    nghttp2_nv[HEADERS_MAX] headers[2]      # for a Range and for a write
    uint8_t[RECEIVE_BYTES] received


cdef nghttp2_session_callbacks *CALLBACKS


cdef void fail_call(Load *load, const char *fault, const Slot *slot) noexcept nogil:
    """Record the first error, and the request that caused it."""
    if load.loop.fault == NULL:
        load.fault_number, load.fault_status = slot.number, slot.status
    fail(&load.loop, fault)


# --- libnghttp2 callbacks ----------------------------------------------------

cdef nghttp2_ssize on_read(nghttp2_session *session, int32_t stream, uint8_t *to, size_t size,
                           uint32_t *flags, nghttp2_data_source *source, void *user) noexcept nogil:
    cdef Slot *slot = <Slot *>source.ptr
    cdef size_t part = min(size, slot.request_size - slot.sent)
    memcpy(to, slot.request + slot.sent, part)
    slot.sent += part
    if slot.sent == slot.request_size:
        flags[0] |= NGHTTP2_DATA_FLAG_EOF
    return <nghttp2_ssize>part


cdef int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                   size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                   void *user) noexcept nogil:
    cdef Slot *slot
    if name_size != 11 or memcmp(name, b"grpc-status", 11) != 0:
        return 0
    slot = <Slot *>nghttp2_session_get_stream_user_data(session, frame.hd.stream_id)
    if slot != NULL:
        slot.status = parse_status(value, value_size)
    return 0


cdef int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
                 size_t size, void *user) noexcept nogil:
    cdef Slot *slot = <Slot *>nghttp2_session_get_stream_user_data(session, stream)
    if slot != NULL and buffer_append(&slot.response, data, size) < 0:
        return NGHTTP2_ERR_CALLBACK_FAILURE
    return 0


cdef int on_close(nghttp2_session *session, int32_t stream, uint32_t error, void *user) noexcept nogil:
    cdef Connection *connection = <Connection *>user
    cdef Load *load = connection.load
    cdef Slot *slot = <Slot *>nghttp2_session_get_stream_user_data(session, stream)
    cdef const char *fault
    cdef uint64_t latency_ns
    if slot == NULL:
        return 0
    fault = check_response(load, slot)
    if fault != NULL:
        fail_call(load, fault, slot)
    latency_ns = load.loop.now_ns - slot.due_ns
    load.latencies[bucket_of(latency_ns)] += 1
    load.latency_sum_ns += latency_ns
    load.latency_max_ns = max(load.latency_max_ns, latency_ns)
    load.responded += 1
    load.response_bytes += slot.response.size
    load.under_way -= 1
    slot.next, connection.free = connection.free, slot
    connection.free_count += 1
    return 0


cdef const char *check_response(Load *load, Slot *slot) noexcept nogil:
    """Return a description of the error in a response, or NULL."""
    cdef Slice message
    cdef const uint8_t *at = slot.response.data
    if slot.status != 0:
        return b"request failed"
    if slot.response.size < PREFIX_BYTES:
        return b"missing message"
    message.data, message.size = at + PREFIX_BYTES, slot.response.size - PREFIX_BYTES
    if message.size != message_size(at):
        return b"not exactly one message"
    if at[0] == 1:
        load.plain.size = 0
        if not load.spec.snappy or snappy_decode(message.data, message.size, &load.plain) < 0:
            return b"invalid compressed data"
        message.data, message.size = load.plain.data, load.plain.size
    if not slot.number & WRITE:
        return check_range(message, &load.spec, slot.number)
    if load.kind == TOUCH and number_at(message, 2) != 1:
        return b"TTL not renewed"
    if load.kind == SWAP:
        load.refused += not read_swap(message, &slot.seen)
    return check_put(message)


cdef size_t write_update(uint8_t *to, Load *load, const Slot *slot) noexcept nogil:
    """Encode a write request; return its size."""
    cdef uint32_t number = slot.number & ~WRITE
    if load.kind == TOUCH:
        return write_touch(to, &load.spec, number)
    if load.kind == INCREMENT:
        return write_increment(to, &load.spec, number)
    if load.kind == SWAP:
        return write_swap(to, &load.spec, number, slot.seen)
    return write_put(to, &load.spec, number)


# --- Sending and receiving ---------------------------------------------------

cdef void begin_call(Connection *connection, uint64_t due_ns) noexcept nogil:
    """Start the next request in a free slot of the connection."""
    cdef Load *load = connection.load
    cdef Slot *slot = connection.free
    cdef nghttp2_data_provider2 provider
    cdef size_t head = PREFIX_BYTES, size
    cdef bint is_write
    connection.free = slot.next
    connection.free_count -= 1
    slot.number, slot.status, slot.sent, slot.due_ns = load.numbers[load.position], -1, 0, due_ns
    load.position = load.position + 1 if load.position + 1 < load.number_count else 0
    slot.response.size = 0
    is_write = slot.number & WRITE != 0
    if load.spec.snappy:
        head += SNAPPY_OVERHEAD_BYTES
    if is_write:
        size = write_update(slot.request + head, load, slot)
    else:
        size = write_range(slot.request + head, &load.spec, slot.number)
    if load.spec.snappy:
        snappy_begin(slot.request + PREFIX_BYTES, slot.request + head, size)
    slot.request_size = head + size
    write_prefix(slot.request, load.spec.snappy, slot.request_size - PREFIX_BYTES)
    provider.source.ptr = slot
    provider.read_callback = on_read
    if nghttp2_submit_request2(connection.session, NULL, load.headers[is_write],
                               HEADERS_MAX if load.spec.snappy else HEADERS_MAX - 2,
                               &provider, slot) < 0:
        fail_call(load, b"cannot open a stream", slot)
    load.left -= 1
    load.under_way += 1


cdef int flush(Connection *connection) noexcept nogil:
    """Send pending output until the socket would block."""
    cdef Loop *loop = &connection.load.loop
    cdef const uint8_t *chunk
    cdef nghttp2_ssize size
    connection.dirty = False
    while True:
        while connection.output.size < OUTPUT_BYTES:
            size = nghttp2_session_mem_send2(connection.session, &chunk)
            if size < 0 or buffer_append(&connection.output, chunk, <size_t>size) < 0:
                return fail(loop, b"cannot encode HTTP/2 frames")
            if size == 0:
                break
        if connection.output.size == 0:
            return want_write(loop, &connection.sock, False)
        while connection.written < connection.output.size:
            size = write_some(connection, connection.output.data + connection.written,
                              connection.output.size - connection.written)
            if size < 0:
                return fail(loop, CUT)
            if size == 0:
                return want_write(loop, &connection.sock, True)
            connection.written += size
        connection.output.size = connection.written = 0


cdef nghttp2_ssize write_some(Connection *connection, const void *data, size_t size) noexcept nogil:
    """Like send_some, but through TLS if the connection uses it."""
    cdef nghttp2_ssize taken
    cdef int code
    if connection.tls == NULL:
        return send_some(&connection.sock, data, size)
    taken = SSL_write(connection.tls, data, <int>size)
    if taken > 0:
        return taken
    code = SSL_get_error(connection.tls, <int>taken)
    return 0 if code == SSL_ERROR_WANT_WRITE or code == SSL_ERROR_WANT_READ else -1


cdef nghttp2_ssize read_some(Connection *connection, void *to, size_t size) noexcept nogil:
    """Like receive_some, but through TLS if the connection uses it."""
    cdef nghttp2_ssize taken
    cdef int code
    if connection.tls == NULL:
        return receive_some(&connection.sock, to, size)
    taken = SSL_read(connection.tls, to, <int>size)
    if taken > 0:
        return taken
    code = SSL_get_error(connection.tls, <int>taken)
    return 0 if code == SSL_ERROR_WANT_READ or code == SSL_ERROR_WANT_WRITE else -1


cdef int receive(Socket *sock) noexcept nogil:
    """Process received data; in a closed loop, start a request for each response."""
    cdef Connection *connection = <Connection *>sock
    cdef Load *load = connection.load
    cdef nghttp2_ssize size
    load.loop.now_ns = clock_ns()
    while True:
        size = read_some(connection, load.received, RECEIVE_BYTES)
        if size < 0:
            return fail(&load.loop, CUT)
        if size > 0:
            load.loop.heard_ns = load.loop.now_ns
        if nghttp2_session_mem_recv2(connection.session, load.received, <size_t>size) < 0:
            return fail(&load.loop, b"malformed HTTP/2")
        if size == 0 or connection.tls == NULL or not SSL_has_pending(connection.tls):
            break
    if load.interval_ns == 0:
        fill(connection)
    return flush(connection) if load.loop.fault == NULL else -1


cdef void fill(Connection *connection) noexcept nogil:
    """Start a request in each free slot."""
    cdef Load *load = connection.load
    while connection.free != NULL and load.left > 0 and load.loop.fault == NULL:
        begin_call(connection, load.loop.now_ns)


cdef void begin_due_calls(Load *load) noexcept nogil:
    """Start the requests that are due, while there are free slots."""
    cdef Connection *connection
    cdef uint32_t _tried, i
    while load.next_ns <= load.loop.now_ns and load.left > 0:
        for _tried in range(load.connection_count):
            connection = &load.connections[load.next_connection]
            load.next_connection = (load.next_connection + 1) % load.connection_count
            if connection.free != NULL:
                break
        else:
            break               # all slots are busy; latency still counts from the schedule
        begin_call(connection, load.next_ns)
        connection.dirty = True
        load.next_ns += load.interval_ns
    for i in range(load.connection_count):
        if load.connections[i].dirty:
            flush(&load.connections[i])


cdef bint is_busy(const Loop *loop) noexcept nogil:
    cdef const Load *load = <const Load *>loop
    return load.left > 0 or load.under_way > 0


cdef void step(Loop *loop) noexcept nogil:
    """Start the requests that are due, and poll once."""
    cdef Load *load = <Load *>loop
    cdef int wait_ms = 100
    if load.interval_ns and load.left > 0:
        begin_due_calls(load)
        # epoll timeouts are in milliseconds, so busy-wait for the last one before a request is due.
        wait_ms = 0
        if load.next_ns > loop.now_ns + 2_000_000:
            wait_ms = <int>min((load.next_ns - loop.now_ns) // 1_000_000 - 1, <uint64_t>100)
    poll_sockets(loop, wait_ms, receive)
    if load.under_way > 0:
        check_stall(loop, STALL_NS)


# --- Python interface --------------------------------------------------------

class WrongResponse(Exception):
    """A request failed, or its response was wrong."""


class Unimplemented(WrongResponse):
    """The server has no such method or encoding."""


@cython.final
@cython.no_gc_clear     # so that close() in __dealloc__ still finds the sockets
cdef class Client:
    """Connections to one server, with requests in flight.

    *numbers*, an array of "I", lists the keys to request, cyclically. Each item is the number of a
    key (or of the first key of a range), plus `writes_from` for a Put. With *pairs_a_range* 0,
    reads are for single keys. *method* replaces Put: Touch sets the TTL to *ttl_ms*, Increment adds
    to a counter, and Txn does so by compare-and-swap on the last revision. *certificate* is the
    PEM file to trust, or None for plain text. *rate* is in requests per second; 0: closed loop.
    With a *revision*, reads ask for it, and must return versions newer than *written_after*.
    *values* are those of the family, if it lists them.
    """

    cdef Load *load
    cdef SSL_CTX *context
    cdef object numbers         # keeps load.numbers alive
    cdef object values          # keeps load.spec.values alive
    cdef list files             # the poller and the sockets
    cdef list texts             # keeps the headers alive

    def __cinit__(self, *_, **__):
        self.load = <Load *>calloc(1, sizeof(Load))
        if self.load == NULL:
            raise MemoryError
        self.load.fault_status = -1
        self.files, self.texts = [], []

    def __init__(self, str host, int port, numbers not None, *, certificate=None, bytes table=b"regatta",
                 bytes family=b"key-", size_t value_size=100, uint32_t connections=8,
                 uint32_t streams=32, uint32_t pairs_a_range=0, bint linearizable=False,
                 bint snappy=False, bint etcd=False, double rate=0.0,
                 str method="Put", uint64_t ttl_ms=0, uint64_t revision=0,
                 uint64_t written_after=0, tuple values=()):
        cdef const uint32_t[::1] view = numbers
        cdef Spec *spec = &self.load.spec
        if not 0 < len(table) <= TABLE_BYTES_MAX or len(family) != FAMILY_BYTES or view.shape[0] == 0:
            raise ValueError("invalid table name or family, or no key numbers")
        if snappy and value_size + REQUEST_BYTES_MAX + TABLE_BYTES_MAX > CHUNK_BYTES_MAX:
            raise ValueError("values are too large for one chunk")
        memcpy(spec.table, <const char *>table, len(table))
        memcpy(spec.family, <const char *>family, FAMILY_BYTES)
        spec.table_size, spec.value_size, spec.pair_count = len(table), value_size, pairs_a_range
        spec.linearizable, spec.snappy, spec.etcd = linearizable, snappy, etcd
        spec.ttl_ms, self.load.kind = ttl_ms, KINDS[method]
        spec.revision, spec.written_after = revision, written_after
        self.numbers, self.values = view, spec_list_values(spec, values)
        self.load.numbers, self.load.number_count = &view[0], view.shape[0]
        self.load.interval_ns = <uint64_t>(1e9 / rate) if rate > 0 else 0
        self.load.stream_count = streams
        self.make_headers(host, port, method.encode(), certificate is not None)
        if certificate is not None:
            self.make_context(os.fsencode(certificate))
        self.connect(host, port, connections)

    cdef object make_headers(self, str host, int port, bytes write, bint tls):
        cdef int number, i
        service = b"/etcdserverpb.KV/" if self.load.spec.etcd else b"/regatta.v1.KV/"
        for number, name in enumerate((b"Range", write)):
            pairs = [(b":method", b"POST"), (b":scheme", b"https" if tls else b"http"),
                     (b":authority", b"%s:%d" % (host.encode(), port)),
                     (b":path", service + name), (b"content-type", b"application/grpc"),
                     (b"te", b"trailers"), (b"user-agent", b"regatta-bench"),
                     (b"grpc-encoding", b"snappy"), (b"grpc-accept-encoding", b"identity,snappy")]
            self.texts.append(pairs)
            for i, (left, right) in enumerate(pairs):
                self.load.headers[number][i].name = <uint8_t *><char *>left
                self.load.headers[number][i].namelen = len(left)
                self.load.headers[number][i].value = <uint8_t *><char *>right
                self.load.headers[number][i].valuelen = len(right)

    cdef object make_context(self, bytes certificate):
        self.context = SSL_CTX_new(TLS_client_method())
        if self.context == NULL:
            raise MemoryError
        SSL_CTX_set_mode(self.context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER)
        SSL_CTX_set_read_ahead(self.context, 1)
        SSL_CTX_set_verify(self.context, SSL_VERIFY_PEER, NULL)
        SSL_CTX_set_alpn_protos(self.context, b"\x02h2", 3)
        if SSL_CTX_load_verify_locations(self.context, certificate, NULL) != 1:
            raise OSError(f"{os.fsdecode(certificate)}: {tls_error()}")

    cdef object connect(self, str host, int port, uint32_t count):
        cdef Connection *connection
        open_poller(&self.load.loop, self.files)
        self.load.connections = <Connection *>calloc(count, sizeof(Connection))
        if self.load.connections == NULL:
            raise MemoryError
        for _ in range(count):
            connection = &self.load.connections[self.load.connection_count]
            self.load.connection_count += 1
            connection.load = self.load
            plain = open_socket(&self.load.loop, &connection.sock, (host, port), self.files)
            if self.context != NULL:
                self.shake_hands(connection)
            plain.setblocking(False)
            self.begin_session(connection)

    cdef object shake_hands(self, Connection *connection):
        cdef const unsigned char *protocol = NULL
        cdef unsigned int size = 0
        connection.tls = SSL_new(self.context)
        if connection.tls == NULL:
            raise MemoryError
        SSL_set_fd(connection.tls, connection.sock.descriptor)
        if SSL_connect(connection.tls) != 1:
            raise OSError(f"TLS: {tls_error()}")
        SSL_get0_alpn_selected(connection.tls, &protocol, &size)
        if size != 2 or memcmp(protocol, b"h2", 2) != 0:
            raise OSError("TLS: the server does not support HTTP/2")

    cdef object begin_session(self, Connection *connection):
        cdef nghttp2_settings_entry[2] settings
        cdef size_t request_size = PREFIX_BYTES + SNAPPY_OVERHEAD_BYTES + REQUEST_BYTES_MAX
        cdef Slot *slot
        cdef uint32_t i
        request_size += self.load.spec.table_size + self.load.spec.value_size
        if nghttp2_session_client_new(&connection.session, CALLBACKS, connection) != 0:
            raise MemoryError
        settings[0].settings_id, settings[0].value = NGHTTP2_SETTINGS_ENABLE_PUSH, 0
        settings[1].settings_id, settings[1].value = NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES
        nghttp2_submit_settings(connection.session, NGHTTP2_FLAG_NONE, settings, 2)
        nghttp2_session_set_local_window_size(connection.session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES)
        connection.slots = <Slot *>calloc(self.load.stream_count, sizeof(Slot))
        if connection.slots == NULL:
            raise MemoryError
        for i in range(self.load.stream_count):
            slot = &connection.slots[i]
            slot.request = <uint8_t *>malloc(request_size)
            if slot.request == NULL:
                raise MemoryError
            slot.connection, slot.next, connection.free = connection, connection.free, slot
            connection.free_count += 1
        if flush(connection) < 0:
            self.raise_fault()

    def run(self, double seconds, uint64_t calls_max=<uint64_t>-1):
        """Send requests for *seconds*, or until *calls_max* of them have completed.

        Return the elapsed seconds. Requests in flight at the end carry over to the next run.
        Raises WrongResponse, after which the client is unusable.
        """
        cdef Load *load = self.load
        cdef uint64_t start_ns = start_run(&load.loop)
        cdef uint32_t i
        load.left, load.next_ns = calls_max, start_ns
        if load.interval_ns == 0:
            for i in range(load.connection_count):
                fill(&load.connections[i])
                flush(&load.connections[i])
        run_until(&load.loop, start_ns + <uint64_t>(seconds * 1e9), is_busy, step)
        if load.loop.fault != NULL:
            self.raise_fault()
        return (clock_ns() - start_ns) / 1e9

    def finish(self, double seconds):
        """Wait up to *seconds* for the responses to all requests in flight."""
        self.run(seconds, 0)
        if self.load.under_way:
            raise WrongResponse(f"no response to {self.load.under_way} requests after {seconds} s")

    cdef object raise_fault(self):
        cdef Load *load = self.load
        if load.loop.fault == CUT or load.fault_number == 0 and load.fault_status < 0:
            raise WrongResponse(load.loop.fault.decode())
        what = "Put" if load.fault_number & WRITE else "Range"
        status = f"grpc-status {load.fault_status}" if load.fault_status >= 0 else "no grpc-status"
        raise (Unimplemented if load.fault_status == UNIMPLEMENTED else WrongResponse)(
            f"{what} of {load.fault_number & ~WRITE}: {load.loop.fault.decode()}, {status}")

    def forget(self):
        """Reset the statistics."""
        cdef Load *load = self.load
        load.responded = load.refused = load.response_bytes = load.latency_sum_ns = load.latency_max_ns = 0
        memset(load.latencies, 0, sizeof(load.latencies))

    @property
    def responded(self):
        """The number of responses, all of them verified."""
        return self.load.responded

    @property
    def refused(self):
        """The number of compare-and-swaps that failed because the revision had changed."""
        return self.load.refused

    @property
    def ttl_ms(self):
        """The TTL of keys written from now on."""
        return self.load.spec.ttl_ms

    @ttl_ms.setter
    def ttl_ms(self, uint64_t ttl_ms):
        self.load.spec.ttl_ms = ttl_ms

    @property
    def response_bytes(self):
        """The total size of the response messages as received, including the gRPC prefixes."""
        return self.load.response_bytes

    @property
    def latency_mean_s(self):
        return self.load.latency_sum_ns / max(self.load.responded, 1) / 1e9

    @property
    def latency_max_s(self):
        return self.load.latency_max_ns / 1e9

    def latency_s(self, double share):
        """Return the *share* quantile of the latencies, accurate to 2 %."""
        cdef int i = percentile_bucket(self.load.latencies, self.load.responded, share)
        return self.latency_max_s if i < 0 else (bucket_begin_ns(i) + bucket_begin_ns(i + 1)) / 2e9

    def close(self):
        """Close all connections."""
        cdef Connection *connection
        cdef uint32_t i, j
        for i in range(self.load.connection_count):
            connection = &self.load.connections[i]
            if connection.tls != NULL:
                SSL_free(connection.tls)
            nghttp2_session_del(connection.session)
            if connection.slots != NULL:
                for j in range(self.load.stream_count):
                    free(connection.slots[j].request)
                    buffer_free(&connection.slots[j].response)
            free(connection.slots)
            buffer_free(&connection.output)
        free(self.load.connections)
        self.load.connections, self.load.connection_count = NULL, 0
        buffer_free(&self.load.plain)
        close_files(self.files)
        if self.context != NULL:
            SSL_CTX_free(self.context)
            self.context = NULL

    def __dealloc__(self):
        if self.load != NULL:
            self.close()
            free(self.load)


cdef str tls_error():
    cdef char[256] text
    cdef unsigned long code = ERR_get_error()
    if code == 0:
        return "connection closed"
    ERR_error_string_n(code, text, sizeof(text))
    return text.decode()


nghttp2_session_callbacks_new(&CALLBACKS)
nghttp2_session_callbacks_set_on_header_callback(CALLBACKS, on_header)
nghttp2_session_callbacks_set_on_data_chunk_recv_callback(CALLBACKS, on_data)
nghttp2_session_callbacks_set_on_stream_close_callback(CALLBACKS, on_close)
