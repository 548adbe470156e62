"""A client that puts pairs and has many watchers, and checks every change that each of them gets.

One thread, non-blocking sockets without TLS, and epoll. It reads HTTP/2's frames itself, since a
server may send a million small messages a second: only headers go through libnghttp2.
"""
cimport cython
from cpython.exc cimport PyErr_CheckSignals
from libc.errno cimport EAGAIN, EINTR, errno
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp, memcpy, memmove, memset
from posix.time cimport CLOCK_MONOTONIC, clock_gettime, timespec

from _messages cimport (
    KEY_BYTES, PATTERN_BYTES, PREFIX_BYTES, REQUEST_BYTES_MAX, TABLE_BYTES_MAX, Spec, is_value,
    write_put,
)
from regatta.base.http2._latencies cimport BUCKET_COUNT, bucket_begin_ns, bucket_of
from regatta.base.http2._nghttp2_h cimport nghttp2_nv
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport KIND_BYTES, Field, Slice, field_next

import select
import socket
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

cdef extern from "sys/epoll.h" nogil:
    ctypedef union epoll_data_t:
        void *ptr
    struct epoll_event:
        uint32_t events
        epoll_data_t data
    int EPOLLIN, EPOLLOUT, EPOLL_CTL_ADD, EPOLL_CTL_MOD
    int epoll_ctl(int, int, int, epoll_event *)
    int epoll_wait(int, epoll_event *, int, int)

cdef extern from "sys/socket.h" nogil:
    int MSG_NOSIGNAL
    Py_ssize_t recv(int, void *, size_t, int)
    Py_ssize_t send(int, const void *, size_t, int)

cdef enum:
    RECEIVE_BYTES = 1 << 18
    EVENTS_MAX = 64
    HEADER_BYTES = 9                    # of a frame
    WINDOW_BYTES = 0x7FFFFFFF
    WINDOW_KEPT_BYTES = 1 << 30         # with fewer left, the window is opened again
    SLICE_NS = 100_000_000              # then Python looks for signals
    STALL_NS = 60_000_000_000           # without any byte the server is given up
    PUTS_NOTED = 1 << 16                # the newest whose moment is known
    REASON_BYTES = 200
    OPENED_AT_ONCE = 5                  # connections whose watchers are opened together

cdef enum:                              # frames of HTTP/2, and their flags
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
    uint64_t revision                   # of its last change
    uint64_t changes
    uint64_t revision_sum

cdef struct Stream:                     # with watchers: etcd has several on one
    Buffer begun                        # a message, as far as it came
    Watcher *watchers
    size_t received                     # since its window was opened

cdef struct Connection:
    Load *load
    int descriptor
    bint waits                          # for room in the socket
    nghttp2_hd_inflater *inflater
    Buffer input                        # a frame, as far as it came
    Buffer output
    size_t received                     # since its window was opened
    Stream *streams                     # NULL: for Puts
    uint32_t stream_count
    uint32_t next_stream                # id

cdef struct Noted:
    uint64_t revision
    uint64_t answered_ns

cdef struct Load:
    Spec spec
    uint32_t key_count
    int poller
    Connection *connections             # the first one is for Puts
    uint32_t connection_count
    uint32_t watchers_per_stream
    uint64_t watcher_count
    const uint8_t *first_headers        # of a Put, and then of all later ones
    size_t first_size
    const uint8_t *headers
    size_t headers_size

    uint64_t puts_left                  # that may still begin
    uint64_t puts_begun
    uint64_t under_way
    uint64_t under_way_max
    uint64_t interval_ns                # 0: an answer brings the next Put
    uint64_t next_ns
    uint64_t behind_max                 # changes that watchers may lack, on average

    uint64_t puts_answered
    uint64_t revision_sum               # of their revisions
    uint64_t opened                     # watchers that the server has confirmed
    uint64_t changes                    # that came, to all watchers
    uint64_t messages
    uint64_t changes_wanted             # ends the run
    uint64_t now_ns
    uint64_t heard_ns
    uint64_t[BUCKET_COUNT] latencies    # from a Put's answer to each of its changes
    const char *fault                   # NULL, or what ended it all
    int status                          # grpc-status
    char[REASON_BYTES + 1] reason
    Noted[PUTS_NOTED] noted
    uint8_t[RECEIVE_BYTES] received


cdef inline uint64_t clock_ns() noexcept nogil:
    cdef timespec now
    clock_gettime(CLOCK_MONOTONIC, &now)
    return <uint64_t>now.tv_sec * 1_000_000_000 + <uint64_t>now.tv_nsec


cdef int fail(Load *load, const char *fault) noexcept nogil:
    """Note the first fault, which ends the run."""
    if load.fault == NULL:
        load.fault = fault
    return -1


# --- Messages ----------------------------------------------------------------

cdef int take_change(Load *load, Watcher *watcher, Slice change) noexcept nogil:
    """Check a change: a pair that was put, with a revision above the last one."""
    cdef Field field
    cdef Slice pair, key, value
    cdef uint64_t revision = 0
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
        return fail(load, b"a watcher got another pair than was put")
    if revision <= watcher.revision:
        return fail(load, b"a watcher got a revision that is not above the last one")
    watcher.revision = revision
    watcher.revision_sum += revision
    watcher.changes += 1
    load.changes += 1
    # A change may come before the answer to the Put: that counts as no time at all.
    noted = &load.noted[revision % PUTS_NOTED]
    load.latencies[bucket_of(load.now_ns - noted.answered_ns if noted.revision == revision else 0)] += 1
    return 0


cdef int take_response(Load *load, Stream *stream, Slice message) noexcept nogil:
    """Check a WatchResponse of either server."""
    cdef Field field
    cdef Slice rest = message
    cdef uint64_t watcher = 0, changes = load.changes
    cdef int code
    if load.spec.etcd:                  # its watch_id comes before the events
        while field_next(&rest, &field) > 0 and field.number <= 2:
            if field.number == 2:
                watcher = field.value
        if watcher >= load.watchers_per_stream:
            return fail(load, b"a change came for no watcher")
    code = field_next(&message, &field)
    while code > 0:
        if field.kind == KIND_BYTES and field.number == (11 if load.spec.etcd else 2):
            if take_change(load, &stream.watchers[watcher], field.bytes) < 0:
                return -1
        elif load.spec.etcd and field.number == 4 and field.value:
            return fail(load, b"etcd has ended a watcher")
        code = field_next(&message, &field)
    if code < 0:
        return fail(load, b"a message is malformed")
    load.messages += 1
    if load.changes == changes:
        load.opened += 1
    return 0


cdef int take_put(Load *load, Slice message) noexcept nogil:
    """Note the revision of a Put from its response's header."""
    cdef Field field
    cdef Slice header
    cdef uint64_t revision = 0
    if field_next(&message, &field) <= 0 or field.number != 1 or field.kind != KIND_BYTES:
        return fail(load, b"a Put has no header")
    header = field.bytes
    while field_next(&header, &field) > 0:
        if field.number == 3:
            revision = field.value
    if revision == 0:
        return fail(load, b"a Put has no revision")
    load.noted[revision % PUTS_NOTED].revision = revision
    load.noted[revision % PUTS_NOTED].answered_ns = load.now_ns
    load.puts_answered += 1
    load.revision_sum += revision
    return 0


cdef Py_ssize_t take_messages(Connection *connection, Stream *stream, Slice data) noexcept nogil:
    """Take all messages that are whole; return their bytes, or -1."""
    cdef const uint8_t *begin = data.data
    cdef Slice message
    while data.size >= PREFIX_BYTES:
        message.data = data.data + PREFIX_BYTES
        message.size = (<size_t>data.data[1] << 24 | <size_t>data.data[2] << 16
                        | <size_t>data.data[3] << 8 | data.data[4])
        if data.data[0] != 0:
            return fail(connection.load, b"a message is compressed")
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

cdef inline uint8_t *write_frame(uint8_t *at, size_t size, int kind, int flags, uint32_t stream) noexcept nogil:
    """Write the header of a frame; return the address behind it."""
    at[0], at[1], at[2] = size >> 16 & 0xFF, size >> 8 & 0xFF, size & 0xFF
    at[3], at[4] = <uint8_t>kind, <uint8_t>flags
    at[5], at[6], at[7], at[8] = stream >> 24, stream >> 16 & 0xFF, stream >> 8 & 0xFF, stream & 0xFF
    return at + HEADER_BYTES


cdef int send_frame(Connection *connection, int kind, int flags, uint32_t stream,
                    const void *payload, size_t size) noexcept nogil:
    cdef uint8_t[HEADER_BYTES] header
    write_frame(header, size, kind, flags, stream)
    if (buffer_append(&connection.output, header, HEADER_BYTES) < 0
            or buffer_append(&connection.output, payload, size) < 0):
        return fail(connection.load, b"no memory")
    return 0


cdef int open_window(Connection *connection, uint32_t stream, size_t *received) noexcept nogil:
    """Give back the window of a stream, or of the connection (0), if much of it is used."""
    cdef uint8_t[4] size
    if received[0] < WINDOW_KEPT_BYTES:
        return 0
    size[0], size[1] = received[0] >> 24 & 0xFF, received[0] >> 16 & 0xFF
    size[2], size[3] = received[0] >> 8 & 0xFF, received[0] & 0xFF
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
            load, b"the response to a Put is cut")
    if id // 2 >= connection.stream_count:
        return fail(load, b"data came for no stream")
    stream = &connection.streams[id // 2]
    stream.received += data.size
    if open_window(connection, id, &stream.received) < 0:
        return -1
    begun = &stream.begun
    if begun.size:
        if buffer_append(begun, data.data, data.size) < 0:
            return fail(load, b"no memory")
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
    """Look for a status that is an error; the end of a Put is that of its call."""
    cdef Load *load = connection.load
    cdef nghttp2_nv header
    cdef int flags = 0, status = -1
    cdef Py_ssize_t size
    cdef size_t i
    while not flags & NGHTTP2_HD_INFLATE_FINAL:
        flags = 0
        size = nghttp2_hd_inflate_hd3(connection.inflater, &header, &flags, block.data, block.size, 1)
        if size < 0:
            return fail(load, b"headers are malformed")
        block.data += size
        block.size -= size
        if not flags & NGHTTP2_HD_INFLATE_EMIT:
            continue
        if header.namelen == 11 and memcmp(header.name, b"grpc-status", 11) == 0:
            status = 0
            for i in range(min(header.valuelen, <size_t>3)):
                status = 10 * status + header.value[i] - c'0'
        elif header.namelen == 12 and memcmp(header.name, b"grpc-message", 12) == 0:
            size = <Py_ssize_t>min(header.valuelen, <size_t>REASON_BYTES)
            memcpy(load.reason, header.value, size)
            load.reason[size] = 0
    nghttp2_hd_inflate_end_headers(connection.inflater)
    if not ends:
        return 0
    load.status = status
    if connection.streams != NULL:
        return fail(load, b"a watch has ended")
    if status != 0:
        return fail(load, b"a Put failed")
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
        return fail(connection.load, b"the server reset a stream")
    if kind == GOAWAY:
        return fail(connection.load, b"the server says that the connection ends")
    if kind in (DATA, HEADERS, CONTINUATION):
        return fail(connection.load, b"a frame of a form that this client doesn't know")
    return 0


cdef int receive(Connection *connection) noexcept nogil:
    """Take all that has come, at most RECEIVE_BYTES."""
    cdef Load *load = connection.load
    cdef uint8_t *at = load.received
    cdef uint8_t *end
    cdef size_t kept = connection.input.size, size
    cdef Slice payload
    cdef Py_ssize_t count
    memcpy(at, connection.input.data, kept)
    count = recv(connection.descriptor, at + kept, RECEIVE_BYTES - kept, 0)
    if count < 0 and errno == EAGAIN:
        return 0
    if count <= 0:
        return fail(load, b"the connection ended")
    load.now_ns = load.heard_ns = clock_ns()
    end = at + kept + count
    while end - at >= HEADER_BYTES:
        size = <size_t>at[0] << 16 | <size_t>at[1] << 8 | at[2]
        if <size_t>(end - at) < HEADER_BYTES + size:
            break
        payload.data, payload.size = at + HEADER_BYTES, size
        if take_frame(connection, at[3], at[4], <uint32_t>at[5] << 24 | <uint32_t>at[6] << 16
                      | <uint32_t>at[7] << 8 | at[8], payload) < 0:
            return -1
        at += HEADER_BYTES + size
    connection.input.size = 0
    if end == at:
        buffer_free(&connection.input)
        return 0
    return buffer_append(&connection.input, at, end - at)


cdef int flush(Connection *connection) noexcept nogil:
    """Hand the socket what it takes, and have the poller tell of room for the rest."""
    cdef Buffer *output = &connection.output
    cdef size_t sent = 0
    cdef Py_ssize_t count
    cdef epoll_event event
    while sent < output.size:
        count = send(connection.descriptor, output.data + sent, output.size - sent, MSG_NOSIGNAL)
        if count < 0 and errno != EAGAIN:
            return fail(connection.load, b"the connection ended")
        if count < 0:
            break
        sent += count
    output.size -= sent
    if output.size:
        memmove(output.data, output.data + sent, output.size)
    if connection.waits != (output.size > 0):
        connection.waits = output.size > 0
        event.events = EPOLLIN | (EPOLLOUT if connection.waits else 0)
        event.data.ptr = connection
        epoll_ctl(connection.load.poller, EPOLL_CTL_MOD, connection.descriptor, &event)
    return 0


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
        return fail(load, b"no memory")
    frame = output.data + output.size
    size = write_put(frame + HEADER_BYTES + PREFIX_BYTES, &load.spec, load.puts_begun % load.key_count)
    write_frame(frame, PREFIX_BYTES + size, DATA, END_STREAM, stream)
    frame += HEADER_BYTES
    frame[0], frame[1], frame[2] = 0, size >> 24 & 0xFF, size >> 16 & 0xFF
    frame[3], frame[4] = size >> 8 & 0xFF, size & 0xFF
    output.size += HEADER_BYTES + PREFIX_BYTES + size
    connection.next_stream += 2
    load.puts_begun += 1
    load.puts_left -= 1
    load.under_way += 1
    return 0


cdef int begin_puts(Load *load) noexcept nogil:
    """Begin the Puts that are due, unless the watchers lack too many changes."""
    cdef uint64_t begun = load.puts_begun
    while load.puts_left > 0 and load.under_way < load.under_way_max:
        if load.interval_ns and load.next_ns > load.now_ns:
            break
        if (load.puts_answered + load.under_way) * load.watcher_count > (
                load.changes + load.behind_max * load.watcher_count):
            break
        if begin_put(load) < 0:
            return -1
        load.next_ns += load.interval_ns
    return flush(load.connections) if load.puts_begun != begun else 0


cdef void serve(Load *load, uint64_t until_ns) noexcept nogil:
    """Go on until *until_ns*, a fault, or until all is answered and as many changes came as are wanted."""
    cdef epoll_event[EVENTS_MAX] events
    cdef Connection *connection
    cdef int count, wait_ms, i
    load.now_ns = clock_ns()
    while load.now_ns < until_ns and load.fault == NULL and (
            load.puts_left > 0 or load.under_way > 0 or load.changes < load.changes_wanted):
        if begin_puts(load) < 0:
            return
        # The poller knows milliseconds alone, so the last one before a Put is due is waited awake.
        wait_ms = 100
        if load.interval_ns and load.puts_left > 0 and load.next_ns < load.now_ns + 100_000_000:
            wait_ms = <int>((max(load.next_ns, load.now_ns) - load.now_ns) // 1_000_000)
        count = epoll_wait(load.poller, events, EVENTS_MAX, wait_ms)
        if count < 0 and errno != EINTR:
            fail(load, b"the poller failed")
        for i in range(count):
            connection = <Connection *>events[i].data.ptr
            if load.fault == NULL and receive(connection) == 0 and connection.output.size:
                flush(connection)
        load.now_ns = clock_ns()
        if load.now_ns > load.heard_ns + STALL_NS:
            fail(load, b"nothing came for a long time")


# --- The face for Python -----------------------------------------------------

class WatchFault(Exception):
    """A change, a response or a connection was not as it must be."""


@cython.final
@cython.no_gc_clear     # so that close() finds its sockets, whenever it is called
cdef class Client:
    """A connection for Puts, and others for watchers. The functions of bench.watch.requests make its bytes.

    *put_headers* are two encoded header blocks: of the first Put, and of all later ones.
    """

    cdef Load *load
    cdef object poller
    cdef list sockets
    cdef tuple headers          # keeps their memory
    cdef tuple address

    def __cinit__(self, *_, **__):
        self.load = <Load *>calloc(1, sizeof(Load))
        if self.load == NULL:
            raise MemoryError
        self.sockets = []

    def __init__(self, tuple address, tuple put_headers, *, bytes table, bint etcd=False,
                 uint32_t watched_connections=0, size_t value_size=100, uint32_t key_count=10_000):
        cdef Load *load = self.load
        if not 0 < len(table) <= TABLE_BYTES_MAX or not key_count:
            raise ValueError("the table's name or the number of keys can't be used")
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
        self.poller = select.epoll()
        load.poller = self.poller.fileno()
        for _ in range(1 + watched_connections):
            self.connect()

    cdef object connect(self):
        cdef Load *load = self.load
        cdef Connection *connection = &load.connections[load.connection_count]
        cdef epoll_event event
        made = socket.create_connection(self.address)
        self.sockets.append(made)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        made.setblocking(False)
        if nghttp2_hd_inflate_new(&connection.inflater):
            raise MemoryError
        load.connection_count += 1
        connection.load, connection.descriptor, connection.next_stream = load, made.fileno(), 1
        preface = PREFACE
        buffer_append(&connection.output, <const char *>preface, len(preface))
        # No pushes, and the largest windows.
        send_frame(connection, SETTINGS, 0, 0, b"\0\2\0\0\0\0\0\4\x7f\xff\xff\xff", 12)
        send_frame(connection, WINDOW_UPDATE, 0, 0, b"\x7f\xff\0\0", 4)
        event.events, event.data.ptr = EPOLLIN, connection
        epoll_ctl(load.poller, EPOLL_CTL_ADD, connection.descriptor, &event)
        self.check(flush(connection))

    def watch(self, tuple headers, bytes requests, *, uint32_t streams, uint32_t watchers_per_stream=1,
              double patience_s=0.0):
        """Open so many streams on each connection but the first, each with *requests*, framed for gRPC.

        With *patience_s*, wait for a few connections at a time.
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
                # etcd ends its watchers with the request's stream.
                send_frame(connection, DATA, 0 if load.spec.etcd else END_STREAM, 2 * j + 1,
                           <const char *>requests, len(requests))
            load.watcher_count += streams * watchers_per_stream
            self.check(flush(connection))
            if patience_s and i % OPENED_AT_ONCE == 0:
                self.wait_until_open(patience_s)

    def run(self, double seconds, *, uint64_t puts=0, double rate=0.0, uint64_t under_way=64,
            uint64_t behind=1000, uint64_t changes=0):
        """Put for so long, or so many pairs, and until so many changes have come; return the seconds.

        *rate* is in Puts a second; 0 keeps as many *under_way*, as long as the watchers lack no more
        than *behind* changes. Raises WatchFault.
        """
        cdef Load *load = self.load
        cdef uint64_t start_ns = clock_ns(), end_ns, now_ns
        end_ns = start_ns + <uint64_t>(seconds * 1e9)
        load.interval_ns = <uint64_t>(1e9 / rate) if rate > 0 else 0
        load.puts_left, load.under_way_max, load.behind_max = puts, under_way, behind
        load.changes_wanted = changes
        load.now_ns = load.next_ns = load.heard_ns = now_ns = start_ns
        while now_ns < end_ns and load.fault == NULL and (
                load.puts_left or load.under_way or load.changes < changes):
            with nogil:
                serve(load, min(end_ns, now_ns + SLICE_NS))
            PyErr_CheckSignals()
            now_ns = clock_ns()
        self.check(0)
        load.puts_left = 0
        return (clock_ns() - start_ns) / 1e9

    def finish(self, double seconds):
        """Wait for all changes; raise WatchFault unless each watcher got every Put exactly once."""
        self.run(seconds)
        self.run(seconds, changes=self.load.puts_answered * self.load.watcher_count)
        self.expect(self.load.puts_answered, self.load.revision_sum)

    def expect(self, uint64_t changes, uint64_t revision_sum):
        """Raise WatchFault unless each watcher got so many changes, whose revisions have this sum."""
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
                    raise WatchFault(f"a watcher got {watcher.changes} changes of {changes}")

    def wait_until_open(self, double seconds):
        """Wait until the server has confirmed each watcher."""
        cdef Load *load = self.load
        end_s = time.monotonic() + seconds
        while load.opened < load.watcher_count:
            if time.monotonic() > end_s:
                raise WatchFault(f"only {load.opened} of {load.watcher_count} watchers were confirmed")
            self.run(0.01, changes=<uint64_t>-1)

    def forget(self):
        """Begin to count anew; all changes must have come."""
        cdef Load *load = self.load
        cdef uint32_t i
        cdef uint64_t j
        load.puts_answered = load.revision_sum = load.changes = load.messages = 0
        memset(load.latencies, 0, sizeof(load.latencies))
        for i in range(1, load.connection_count):
            for j in range(<uint64_t>load.connections[i].stream_count * load.watchers_per_stream):
                load.connections[i].streams[0].watchers[j].changes = 0
                load.connections[i].streams[0].watchers[j].revision_sum = 0

    cdef object check(self, int code):
        cdef Load *load = self.load
        if load.fault != NULL:
            reason = (<bytes>load.reason).decode(errors="replace")
            raise WatchFault(f"{load.fault.decode()} (grpc-status {load.status}, {reason!r})")

    @property
    def puts(self):
        """How many Puts were answered."""
        return self.load.puts_answered

    @property
    def revision_sum(self):
        """The sum of their revisions."""
        return self.load.revision_sum

    @property
    def changes(self):
        """How many changes came, every one of them right."""
        return self.load.changes

    @property
    def messages(self):
        """In how many messages."""
        return self.load.messages

    def latency_s(self, double share):
        """Return the time from a Put's answer to a change below which a *share* of all changes stayed."""
        cdef uint64_t seen = 0, wanted = <uint64_t>(share * self.load.changes)
        cdef uint32_t i
        for i in range(BUCKET_COUNT):
            seen += self.load.latencies[i]
            if seen > wanted:
                return bucket_begin_ns(i + 1) / 1e9 if i else 0.0
        return 0.0

    def close(self):
        """Cut all connections."""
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
        for made in self.sockets:
            made.close()
        self.sockets.clear()
        if self.poller is not None:
            self.poller.close()
            self.poller = None

    def __dealloc__(self):
        if self.load != NULL:
            self.close()
            free(self.load)
