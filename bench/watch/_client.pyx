"""A client that writes keys, runs many watchers, and checks every event that each one receives.

It uses one thread, non-blocking sockets without TLS, and epoll. It parses HTTP/2 frames itself,
because a server may send a million small messages per second. libnghttp2 only decodes headers.
"""
cimport cython
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp, memcpy, memmove, memset

from _loop cimport (
    Loop, Socket, check_stall, clock_ns, close_files, fail, open_poller, open_socket,
    percentile_bucket, poll_sockets, receive_some, run_until, send_some, start_run, want_write,
)
from _messages cimport (
    KEY_BYTES, PATTERN_BYTES, PREFIX_BYTES, REQUEST_BYTES_MAX, TABLE_BYTES_MAX, Spec, is_value,
    message_size, parse_status, read_u32, write_prefix, write_put, write_u32,
)
from regatta.base.http2._latencies cimport BUCKET_COUNT, bucket_begin_ns, bucket_of
from regatta.base.http2._nghttp2_h cimport nghttp2_nv
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport KIND_BYTES, Field, Slice, field_next

import time

cdef extern from "nghttp2/nghttp2.h" nogil:
    ctypedef struct nghttp2_hd_inflater:
        pass
    int NGHTTP2_HD_INFLATE_EMIT, NGHTTP2_HD_INFLATE_FINAL
    int nghttp2_hd_inflate_new(nghttp2_hd_inflater **)
    void nghttp2_hd_inflate_del(nghttp2_hd_inflater *)
    Py_ssize_t nghttp2_hd_inflate_hd3(
        nghttp2_hd_inflater *, nghttp2_nv *, int *, const uint8_t *, size_t, int)
    int nghttp2_hd_inflate_end_headers(nghttp2_hd_inflater *)

cdef enum:
    RECEIVE_BYTES = 1 << 18
    HEADER_BYTES = 9                    # frame header
    WINDOW_KEPT_BYTES = 1 << 30         # send WINDOW_UPDATE after receiving this much
    STALL_NS = 60_000_000_000           # fail after this long without input
    PUTS_NOTED = 1 << 16                # recent Puts whose response time is kept
    REASON_BYTES = 200
    OPENED_AT_ONCE = 5                  # connections whose watchers are opened together

cdef enum:                              # HTTP/2 frame types and flags
    DATA = 0
    HEADERS = 1
    RST_STREAM = 3
    SETTINGS = 4
    PING = 6
    GOAWAY = 7
    WINDOW_UPDATE = 8
    CONTINUATION = 9
    END_STREAM = 1
    ACK = 1
    END_HEADERS = 4
    PADDED = 8

cdef bytes PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"


cdef struct Watcher:
    uint64_t revision                   # of its last event
    uint64_t changes
    uint64_t revision_sum

cdef struct Stream:                     # a watch stream; etcd multiplexes watchers on it
    Buffer begun                        # an incomplete message
    Watcher *watchers
    size_t received                     # bytes since the last WINDOW_UPDATE

cdef struct Connection:
    Socket sock                         # must be first
    Load *load
    nghttp2_hd_inflater *inflater
    Buffer input                        # an incomplete frame
    Buffer output
    size_t received                     # bytes since the last WINDOW_UPDATE
    Stream *streams                     # NULL on the connection for Puts
    uint32_t stream_count
    uint32_t next_stream                # id

cdef struct Noted:
    uint64_t revision
    uint64_t responded_ns

cdef struct Load:
    Loop loop                           # must be first
    Spec spec
    uint32_t key_count
    Connection *connections             # the first one is for Puts
    uint32_t connection_count
    uint32_t watchers_per_stream
    uint64_t watcher_count
    const uint8_t *first_headers        # for the first Put; `headers` is for all later Puts
    size_t first_size
    const uint8_t *headers
    size_t headers_size

    uint64_t puts_left                  # Puts that may still start
    uint64_t puts_begun
    uint64_t under_way
    uint64_t under_way_max
    uint64_t interval_ns                # 0: each response triggers the next Put
    uint64_t next_ns
    uint64_t behind_max                 # limit on the average watcher lag, in events

    uint64_t puts_acknowledged
    uint64_t revision_sum               # of the acknowledged Puts
    uint64_t opened                     # watchers that the server has confirmed
    uint64_t changes                    # events received by all watchers
    uint64_t messages
    uint64_t changes_wanted             # the run ends after this many events
    uint64_t[BUCKET_COUNT] latencies    # from a Put's response to each of its events
    int status                          # grpc-status
    char[REASON_BYTES + 1] reason
    Noted[PUTS_NOTED] noted
    uint8_t[RECEIVE_BYTES] received


# --- Messages ----------------------------------------------------------------

cdef int take_change(Load *load, Watcher *watcher, Slice change) noexcept nogil:
    """Check that an event has the expected value and a higher revision than the previous one."""
    cdef Field field
    cdef Slice pair, key, value
    cdef uint64_t revision = 0, latency_ns
    cdef Noted *noted
    pair.size = key.size = value.size = 0
    while field_next(&change, &field) > 0:
        if field.kind == KIND_BYTES and field.number == (2 if load.spec.etcd else 1):
            pair = field.bytes
    while field_next(&pair, &field) > 0:
        if field.number == 1:
            key = field.bytes
        elif field.number == 3:
            revision = field.value
        elif field.number == (5 if load.spec.etcd else 4):
            value = field.bytes
    if key.size != KEY_BYTES or not is_value(&value, &load.spec, key.data + KEY_BYTES - PATTERN_BYTES):
        return fail(&load.loop, b"a watcher received a wrong key or value")
    if revision <= watcher.revision:
        return fail(&load.loop, b"a watcher received a revision out of order")
    watcher.revision = revision
    watcher.revision_sum += revision
    watcher.changes += 1
    load.changes += 1
    # An event that arrives before the Put's response counts as zero latency.
    noted = &load.noted[revision % PUTS_NOTED]
    latency_ns = load.loop.now_ns - noted.responded_ns if noted.revision == revision else 0
    load.latencies[bucket_of(latency_ns)] += 1
    return 0


cdef int take_response(Load *load, Stream *stream, Slice message) noexcept nogil:
    """Check a WatchResponse from Regatta or etcd."""
    cdef Field field
    cdef Slice rest = message
    cdef uint64_t watcher = 0, changes = load.changes
    cdef int code
    if load.spec.etcd:                  # its watch_id comes before the events
        while field_next(&rest, &field) > 0 and field.number <= 2:
            if field.number == 2:
                watcher = field.value
        if watcher >= load.watchers_per_stream:
            return fail(&load.loop, b"event for an unknown watcher")
    code = field_next(&message, &field)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == (11 if load.spec.etcd else 2):
            if take_change(load, &stream.watchers[watcher], field.bytes) < 0:
                return -1
        elif load.spec.etcd and field.number == 4 and field.value:
            return fail(&load.loop, b"etcd cancelled a watcher")
        code = field_next(&message, &field)
    if code < 0:
        return fail(&load.loop, b"malformed message")
    load.messages += 1
    if load.changes == changes:
        load.opened += 1
    return 0


cdef int take_put(Load *load, Slice message) noexcept nogil:
    """Record the revision in a PutResponse."""
    cdef Field field
    cdef Slice header
    cdef uint64_t revision = 0
    if field_next(&message, &field) <= 0 or field.number != 1 or field.kind != KIND_BYTES:
        return fail(&load.loop, b"missing header in a PutResponse")
    header = field.bytes
    while field_next(&header, &field) > 0:
        if field.number == 3:
            revision = field.value
    if revision == 0:
        return fail(&load.loop, b"missing revision in a PutResponse")
    load.noted[revision % PUTS_NOTED].revision = revision
    load.noted[revision % PUTS_NOTED].responded_ns = load.loop.now_ns
    load.puts_acknowledged += 1
    load.revision_sum += revision
    return 0


cdef Py_ssize_t take_messages(Connection *connection, Stream *stream, Slice data) noexcept nogil:
    """Process all complete messages; return the number of bytes consumed, or -1."""
    cdef const uint8_t *begin = data.data
    cdef Slice message
    while data.size >= PREFIX_BYTES:
        message.data = data.data + PREFIX_BYTES
        message.size = message_size(data.data)
        if data.data[0] != 0:
            return fail(&connection.load.loop, b"unexpected compressed message")
        if data.size - PREFIX_BYTES < message.size:
            break
        if stream == NULL:
            if take_put(connection.load, message) < 0:
                return -1
        elif take_response(connection.load, stream, message) < 0:
            return -1
        data.data += PREFIX_BYTES + message.size
        data.size -= PREFIX_BYTES + message.size
    return data.data - begin


# --- Frames ------------------------------------------------------------------

cdef inline void write_frame(uint8_t *at, size_t size, int kind, int flags,
                             uint32_t stream) noexcept nogil:
    """Write a frame header."""
    at[0], at[1], at[2] = size >> 16 & 0xFF, size >> 8 & 0xFF, size & 0xFF
    at[3], at[4] = <uint8_t>kind, <uint8_t>flags
    write_u32(at + 5, stream)


cdef int send_frame(Connection *connection, int kind, int flags, uint32_t stream,
                    const void *payload, size_t size) noexcept nogil:
    cdef uint8_t[HEADER_BYTES] header
    write_frame(header, size, kind, flags, stream)
    if (buffer_append(&connection.output, header, HEADER_BYTES) < 0
            or buffer_append(&connection.output, payload, size) < 0):
        return fail(&connection.load.loop, b"out of memory")
    return 0


cdef int open_window(Connection *connection, uint32_t stream, size_t *received) noexcept nogil:
    """Send WINDOW_UPDATE for a stream, or for the connection (0), once half the window is used."""
    cdef uint8_t[4] size
    if received[0] < WINDOW_KEPT_BYTES:
        return 0
    write_u32(size, received[0])
    received[0] = 0
    return send_frame(connection, WINDOW_UPDATE, 0, stream, size, 4)


cdef int take_data(Connection *connection, uint32_t id, Slice data) noexcept nogil:
    cdef Load *load = connection.load
    cdef Stream *stream = NULL
    cdef Buffer *begun
    cdef Py_ssize_t taken
    connection.received += data.size
    if open_window(connection, 0, &connection.received) < 0:
        return -1
    if connection.streams == NULL:
        return 0 if take_messages(connection, NULL, data) == <Py_ssize_t>data.size else fail(
            &load.loop, b"truncated PutResponse")
    if id // 2 >= connection.stream_count:
        return fail(&load.loop, b"data for an unknown stream")
    stream = &connection.streams[id // 2]
    stream.received += data.size
    if open_window(connection, id, &stream.received) < 0:
        return -1
    begun = &stream.begun
    if begun.size:
        if buffer_append(begun, data.data, data.size) < 0:
            return fail(&load.loop, b"out of memory")
        data.data, data.size = begun.data, begun.size
    taken = take_messages(connection, stream, data)
    if taken < 0:
        return -1
    if begun.size == 0:
        return buffer_append(begun, data.data + taken, data.size - taken)
    begun.size -= taken
    memmove(begun.data, begun.data + taken, begun.size)
    if begun.size == 0:
        buffer_free(begun)
    return 0


cdef int take_headers(Connection *connection, Slice block, bint ends) noexcept nogil:
    """Decode a header block. If it ends the stream, fail unless it completes a successful Put."""
    cdef Load *load = connection.load
    cdef nghttp2_nv header
    cdef int flags = 0, status = -1
    cdef Py_ssize_t size
    while not flags & NGHTTP2_HD_INFLATE_FINAL:
        flags = 0
        size = nghttp2_hd_inflate_hd3(connection.inflater, &header, &flags, block.data, block.size, 1)
        if size < 0:
            return fail(&load.loop, b"malformed headers")
        block.data += size
        block.size -= size
        if not flags & NGHTTP2_HD_INFLATE_EMIT:
            continue
        if header.namelen == 11 and memcmp(header.name, b"grpc-status", 11) == 0:
            status = parse_status(header.value, header.valuelen)
        elif header.namelen == 12 and memcmp(header.name, b"grpc-message", 12) == 0:
            size = <Py_ssize_t>min(header.valuelen, <size_t>REASON_BYTES)
            memcpy(load.reason, header.value, size)
            load.reason[size] = 0
    nghttp2_hd_inflate_end_headers(connection.inflater)
    if not ends:
        return 0
    load.status = status
    if connection.streams != NULL:
        return fail(&load.loop, b"a watch stream ended")
    if status != 0:
        return fail(&load.loop, b"a Put failed")
    load.under_way -= 1
    return 0


cdef int take_frame(Connection *connection, int kind, int flags, uint32_t stream, Slice payload) noexcept nogil:
    if kind == DATA and not flags & (PADDED | END_STREAM):
        return take_data(connection, stream, payload)
    if kind == HEADERS and flags & END_HEADERS and not flags & PADDED:
        return take_headers(connection, payload, flags & END_STREAM)
    if kind == SETTINGS:
        return 0 if flags & ACK else send_frame(connection, SETTINGS, ACK, 0, NULL, 0)
    if kind == PING:
        return 0 if flags & ACK else send_frame(connection, PING, ACK, 0, payload.data, payload.size)
    if kind == RST_STREAM:
        return fail(&connection.load.loop, b"the server reset a stream")
    if kind == GOAWAY:
        return fail(&connection.load.loop, b"the server sent GOAWAY")
    if kind in (DATA, HEADERS, CONTINUATION):
        return fail(&connection.load.loop, b"unsupported frame type or flags")
    return 0


cdef int receive(Connection *connection) noexcept nogil:
    """Read up to RECEIVE_BYTES, and process all complete frames."""
    cdef Load *load = connection.load
    cdef uint8_t *at = load.received
    cdef uint8_t *end
    cdef size_t kept = connection.input.size, size
    cdef Slice payload
    cdef Py_ssize_t count
    memcpy(at, connection.input.data, kept)
    count = receive_some(&connection.sock, at + kept, RECEIVE_BYTES - kept)
    if count <= 0:
        return fail(&load.loop, b"connection closed") if count < 0 else 0
    load.loop.now_ns = load.loop.heard_ns = clock_ns()
    end = at + kept + count
    while end - at >= HEADER_BYTES:
        size = <size_t>at[0] << 16 | <size_t>at[1] << 8 | at[2]
        if <size_t>(end - at) < HEADER_BYTES + size:
            break
        payload.data, payload.size = at + HEADER_BYTES, size
        if take_frame(connection, at[3], at[4], read_u32(at + 5), payload) < 0:
            return -1
        at += HEADER_BYTES + size
    connection.input.size = 0
    if end == at:
        buffer_free(&connection.input)
        return 0
    return buffer_append(&connection.input, at, end - at)


cdef int flush(Connection *connection) noexcept nogil:
    """Send pending output until the socket would block."""
    cdef Buffer *output = &connection.output
    cdef size_t sent = 0
    cdef Py_ssize_t count
    while sent < output.size:
        count = send_some(&connection.sock, output.data + sent, output.size - sent)
        if count < 0:
            return fail(&connection.load.loop, b"connection closed")
        if count == 0:
            break
        sent += count
    output.size -= sent
    if output.size:
        memmove(output.data, output.data + sent, output.size)
    want_write(&connection.load.loop, &connection.sock, output.size > 0)
    return 0


cdef int on_ready(Socket *sock) noexcept nogil:
    cdef Connection *connection = <Connection *>sock
    return flush(connection) if receive(connection) == 0 and connection.output.size else 0


# --- Puts --------------------------------------------------------------------

cdef int begin_put(Load *load) noexcept nogil:
    cdef Connection *connection = load.connections
    cdef Buffer *output = &connection.output
    cdef uint32_t stream = connection.next_stream
    cdef const uint8_t *headers = load.first_headers if stream == 1 else load.headers
    cdef size_t headers_size = load.first_size if stream == 1 else load.headers_size
    cdef uint8_t *frame
    cdef size_t size
    if (send_frame(connection, HEADERS, END_HEADERS, stream, headers, headers_size) < 0
            or buffer_reserve(output, HEADER_BYTES + PREFIX_BYTES + REQUEST_BYTES_MAX
                              + load.spec.table_size + load.spec.value_size) < 0):
        return fail(&load.loop, b"out of memory")
    frame = output.data + output.size
    size = write_put(frame + HEADER_BYTES + PREFIX_BYTES, &load.spec, load.puts_begun % load.key_count)
    write_frame(frame, PREFIX_BYTES + size, DATA, END_STREAM, stream)
    write_prefix(frame + HEADER_BYTES, False, size)
    output.size += HEADER_BYTES + PREFIX_BYTES + size
    connection.next_stream += 2
    load.puts_begun += 1
    load.puts_left -= 1
    load.under_way += 1
    return 0


cdef int begin_puts(Load *load) noexcept nogil:
    """Start the Puts that are due, unless the watchers lag too far behind."""
    cdef uint64_t begun = load.puts_begun
    while load.puts_left > 0 and load.under_way < load.under_way_max:
        if load.interval_ns and load.next_ns > load.loop.now_ns:
            break
        if (load.puts_acknowledged + load.under_way) * load.watcher_count > (
                load.changes + load.behind_max * load.watcher_count):
            break
        if begin_put(load) < 0:
            return -1
        load.next_ns += load.interval_ns
    return flush(load.connections) if load.puts_begun != begun else 0


cdef bint is_busy(const Loop *loop) noexcept nogil:
    cdef const Load *load = <const Load *>loop
    return load.puts_left > 0 or load.under_way > 0 or load.changes < load.changes_wanted


cdef void step(Loop *loop) noexcept nogil:
    """Start the Puts that are due, and poll once."""
    cdef Load *load = <Load *>loop
    cdef int wait_ms = 100
    if begin_puts(load) < 0:
        return
    # epoll timeouts are in milliseconds, so busy-wait for the last one before a Put is due.
    if load.interval_ns and load.puts_left > 0 and load.next_ns < loop.now_ns + 100_000_000:
        wait_ms = <int>((max(load.next_ns, loop.now_ns) - loop.now_ns) // 1_000_000)
    poll_sockets(loop, wait_ms, on_ready)
    check_stall(loop, STALL_NS)


# --- Python interface --------------------------------------------------------

class WatchFault(Exception):
    """An event or a response was wrong, or a connection failed."""


@cython.final
@cython.no_gc_clear     # so that close() in __dealloc__ still finds the sockets
cdef class Client:
    """One connection for Puts, and others for watchers. bench.watch.servers encodes its requests.

    *put_headers* are two encoded header blocks: one for the first Put, and one for all later Puts.
    """

    cdef Load *load
    cdef list files             # the poller and the sockets
    cdef tuple headers          # keeps the header blocks alive
    cdef tuple address

    def __cinit__(self, *_, **__):
        self.load = <Load *>calloc(1, sizeof(Load))
        if self.load == NULL:
            raise MemoryError
        self.files = []

    def __init__(self, tuple address, tuple put_headers, *, bytes table, bint etcd=False,
                 uint32_t watched_connections=0, size_t value_size=100, uint32_t key_count=10_000):
        cdef Load *load = self.load
        if not 0 < len(table) <= TABLE_BYTES_MAX or not key_count:
            raise ValueError("invalid table name or number of keys")
        memcpy(load.spec.table, <const char *>table, len(table))
        memcpy(load.spec.family, b"key-", 4)
        load.spec.table_size, load.spec.value_size, load.spec.etcd = len(table), value_size, etcd
        load.key_count, self.address, self.headers = key_count, address, put_headers
        first, later = put_headers
        load.first_headers, load.first_size = <const uint8_t *><const char *>first, len(first)
        load.headers, load.headers_size = <const uint8_t *><const char *>later, len(later)
        load.connections = <Connection *>calloc(1 + watched_connections, sizeof(Connection))
        if load.connections == NULL:
            raise MemoryError
        open_poller(&load.loop, self.files)
        for _ in range(1 + watched_connections):
            self.connect()

    cdef object connect(self):
        cdef Load *load = self.load
        cdef Connection *connection = &load.connections[load.connection_count]
        open_socket(&load.loop, &connection.sock, self.address, self.files).setblocking(False)
        if nghttp2_hd_inflate_new(&connection.inflater):
            raise MemoryError
        load.connection_count += 1
        connection.load, connection.next_stream = load, 1
        preface = PREFACE
        buffer_append(&connection.output, <const char *>preface, len(preface))
        # Disable server push, and use the largest windows.
        send_frame(connection, SETTINGS, 0, 0, b"\0\2\0\0\0\0\0\4\x7f\xff\xff\xff", 12)
        send_frame(connection, WINDOW_UPDATE, 0, 0, b"\x7f\xff\0\0", 4)
        self.check(flush(connection))

    def watch(self, tuple headers, bytes requests, *, uint32_t streams, uint32_t watchers_per_stream=1,
              double patience_s=0.0):
        """Open *streams* streams per watcher connection, and send gRPC-framed *requests* on each.

        With *patience_s*, wait that long for confirmations after every few connections.
        """
        cdef Load *load = self.load
        cdef Connection *connection
        cdef Watcher *watchers
        cdef uint32_t i, j
        first, later = headers
        load.watchers_per_stream = watchers_per_stream
        for i in range(1, load.connection_count):
            connection = &load.connections[i]
            connection.streams = <Stream *>calloc(streams, sizeof(Stream))
            watchers = <Watcher *>calloc(<size_t>streams * watchers_per_stream, sizeof(Watcher))
            if connection.streams == NULL or watchers == NULL:
                raise MemoryError
            connection.stream_count = streams
            for j in range(streams):
                connection.streams[j].watchers = watchers + <size_t>j * watchers_per_stream
                block = later if j else first
                send_frame(connection, HEADERS, END_HEADERS, 2 * j + 1, <const char *>block, len(block))
                # etcd cancels the watchers when the request stream ends.
                send_frame(connection, DATA, 0 if load.spec.etcd else END_STREAM, 2 * j + 1,
                           <const char *>requests, len(requests))
            load.watcher_count += streams * watchers_per_stream
            self.check(flush(connection))
            if patience_s and i % OPENED_AT_ONCE == 0:
                self.wait_until_open(patience_s)

    def run(self, double seconds, *, uint64_t puts=0, double rate=0.0, uint64_t under_way=64,
            uint64_t behind=1000, uint64_t changes=0):
        """Run for *seconds*, or until *puts* Puts and *changes* events; return the duration.

        *rate* is in Puts per second; 0 keeps *under_way* Puts in flight. Puts pause while the
        watchers lag by more than *behind* events. Raises WatchFault.
        """
        cdef Load *load = self.load
        cdef uint64_t start_ns = start_run(&load.loop)
        load.interval_ns = <uint64_t>(1e9 / rate) if rate > 0 else 0
        load.puts_left, load.under_way_max, load.behind_max = puts, under_way, behind
        load.changes_wanted, load.next_ns = changes, start_ns
        run_until(&load.loop, start_ns + <uint64_t>(seconds * 1e9), is_busy, step)
        self.check(0)
        load.puts_left = 0
        return (clock_ns() - start_ns) / 1e9

    def finish(self, double seconds):
        """Wait for all events; raise WatchFault unless each watcher saw every Put exactly once."""
        self.run(seconds)
        self.run(seconds, changes=self.load.puts_acknowledged * self.load.watcher_count)
        self.expect(self.load.puts_acknowledged, self.load.revision_sum)

    def expect(self, uint64_t changes, uint64_t revision_sum):
        """Raise WatchFault unless each watcher received *changes* events with this revision sum."""
        cdef Load *load = self.load
        cdef Connection *connection
        cdef Watcher *watcher
        cdef uint32_t i
        cdef uint64_t j
        for i in range(1, load.connection_count):
            connection = &load.connections[i]
            for j in range(<uint64_t>connection.stream_count * load.watchers_per_stream):
                watcher = &connection.streams[0].watchers[j]
                if watcher.changes != changes or watcher.revision_sum != revision_sum:
                    raise WatchFault(f"a watcher received {watcher.changes} of {changes} events")

    def wait_until_open(self, double seconds):
        """Wait until the server has confirmed each watcher."""
        cdef Load *load = self.load
        end_s = time.monotonic() + seconds
        while load.opened < load.watcher_count:
            if time.monotonic() > end_s:
                raise WatchFault(f"only {load.opened} of {load.watcher_count} watchers were confirmed")
            self.run(0.01, changes=<uint64_t>-1)

    def forget(self):
        """Reset the statistics. All events must have arrived."""
        cdef Load *load = self.load
        cdef uint32_t i
        cdef uint64_t j
        load.puts_acknowledged = load.revision_sum = load.changes = load.messages = 0
        memset(load.latencies, 0, sizeof(load.latencies))
        for i in range(1, load.connection_count):
            for j in range(<uint64_t>load.connections[i].stream_count * load.watchers_per_stream):
                load.connections[i].streams[0].watchers[j].changes = 0
                load.connections[i].streams[0].watchers[j].revision_sum = 0

    cdef object check(self, int code):
        cdef Load *load = self.load
        if load.loop.fault != NULL:
            reason = (<bytes>load.reason).decode(errors="replace")
            raise WatchFault(f"{load.loop.fault.decode()} (grpc-status {load.status}, {reason!r})")

    @property
    def puts(self):
        """The number of acknowledged Puts."""
        return self.load.puts_acknowledged

    @property
    def revision_sum(self):
        """The sum of the revisions of the acknowledged Puts."""
        return self.load.revision_sum

    @property
    def changes(self):
        """The number of events received, all of them verified."""
        return self.load.changes

    @property
    def messages(self):
        """The number of watch responses received."""
        return self.load.messages

    def latency_s(self, double share):
        """Return the *share* quantile of the time from a Put's response to its events."""
        cdef int i = percentile_bucket(self.load.latencies, self.load.changes, share)
        return bucket_begin_ns(i + 1) / 1e9 if i > 0 else 0.0

    def close(self):
        """Close all connections."""
        cdef Connection *connection
        cdef uint32_t i, j
        for i in range(self.load.connection_count):
            connection = &self.load.connections[i]
            nghttp2_hd_inflate_del(connection.inflater)
            buffer_free(&connection.input)
            buffer_free(&connection.output)
            if connection.streams != NULL:
                free(connection.streams[0].watchers)
                for j in range(connection.stream_count):
                    buffer_free(&connection.streams[j].begun)
            free(connection.streams)
        free(self.load.connections)
        self.load.connections, self.load.connection_count = NULL, 0
        close_files(self.files)

    def __dealloc__(self):
        if self.load != NULL:
            self.close()
            free(self.load)
