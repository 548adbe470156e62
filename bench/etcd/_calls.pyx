"""A gRPC client without TLS, which passes encoded messages to and from Python.

A call costs a few microseconds, where grpcio needs about a hundred. Updates, watch events and the
keys of a page are too many for Python, so they are checked here.
"""
cimport cython
from cpython.exc cimport PyErr_CheckSignals
from libc.stdint cimport int32_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy, memmove, memset

from _loop cimport (
    Loop, Socket, check_stall, clock_ns, close_files, open_poller, open_socket, poll_sockets,
    receive_some, send_some, start_run, want_write,
)
from _messages cimport (
    FAMILY_BYTES, KEY_BYTES, PREFIX_BYTES, REQUEST_BYTES_MAX, Spec, begin_request, check_pair,
    field_begin, key_write, message_size, spec_list_values, value_size_of, write_prefix, write_put,
)
from regatta.base.http2._nghttp2_h cimport *
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_reserve
from regatta.base.wire._reader cimport KIND_BYTES, Field, Slice, field_next
from regatta.base.wire._varint cimport varint_size, varint_write

from collections import deque

from regatta.etcd.pb.kv_pb2 import Event
from regatta.etcd.pb.rpc_pb2 import TxnResponse, WatchResponse
from testing.program import ProgramError

cdef enum:
    RECEIVE_BYTES = 1 << 18
    WINDOW_BYTES = 1 << 30
    HEADER_COUNT = 6
    STALL_NS = 120_000_000_000      # fail after this long without input

cdef struct Link:
    Socket sock                     # must be first
    void *connection

cdef nghttp2_session_callbacks *CALLBACKS
cdef uint8_t[RECEIVE_BYTES] received


cdef int append(Buffer *buffer, const void *data, size_t size) except -1:
    if buffer_append(buffer, data, size) < 0:
        raise MemoryError
    return 0


cdef void consume(Buffer *buffer, size_t size) noexcept:
    """Remove the first *size* bytes."""
    buffer.size -= size
    if size and buffer.size:
        memmove(buffer.data, buffer.data + size, buffer.size)


cdef int next_field(Slice *rest, Field *field) except -1:
    """Consume a field of a message; return whether there was one."""
    cdef int code = field_next(rest, field)
    if code < 0:
        raise ProgramError("malformed message")
    return code


cdef Field field_of(Slice message, uint32_t number) except *:
    """Return the first field with this number, or an empty one."""
    cdef Field field
    while next_field(&message, &field):
        if field.number == number:
            return field
    memset(&field, 0, sizeof(field))
    return field


cdef uint64_t revision_of(Slice response) except? 0:
    """Return the revision in the header of a response."""
    return field_of(field_of(response, 1).bytes, 3).value


cdef Spec spec_of(family) except *:
    """Return the description of the keys and values of a bench.load.pairs.Family."""
    cdef Spec spec
    cdef bytes name = family.name
    memset(&spec, 0, sizeof(spec))
    memcpy(spec.family, <const char *>name, FAMILY_BYTES)
    spec.etcd, spec.value_size = True, family.value_bytes
    return spec


# --- Calls -------------------------------------------------------------------

cdef class Call:
    """A call that passes each response to *on_response*. Unless it *streams*, it has one request."""

    cdef Connection connection
    cdef int32_t stream
    cdef bint streams
    cdef bytes path, status, reason
    cdef object on_response
    cdef uint64_t responses
    cdef Buffer unsent
    cdef Buffer begun               # an incomplete response

    def __init__(self, bytes path not None, on_response, bint streams=False):
        self.path, self.on_response, self.streams = path, on_response, streams
        self.status, self.reason = b"none", b""

    def __dealloc__(self):
        buffer_free(&self.unsent)
        buffer_free(&self.begun)

    cpdef send(self, bytes request):
        """Queue a request; the client's next poll sends it."""
        cdef uint8_t[PREFIX_BYTES] prefix
        write_prefix(prefix, False, len(request))
        append(&self.unsent, prefix, PREFIX_BYTES)
        append(&self.unsent, <const char *>request, len(request))
        if self.connection is not None:
            nghttp2_session_resume_data(self.connection.session, self.stream)
            self.connection.touch()

    cdef int take_response(self, Slice message) except -1:
        self.on_response(message.data[:message.size])
        return 0

    cdef int take_data(self, const uint8_t *data, size_t size) except -1:
        cdef size_t done = 0
        cdef Slice message
        append(&self.begun, data, size)
        while self.begun.size - done >= PREFIX_BYTES:
            data = self.begun.data + done
            message.data, message.size = data + PREFIX_BYTES, message_size(data)
            if self.begun.size - done - PREFIX_BYTES < message.size:
                break
            self.responses += 1
            self.take_response(message)
            done += PREFIX_BYTES + message.size
        consume(&self.begun, done)
        return 0

    cdef int end(self) except -1:
        if self.streams or self.status != b"0" or self.responses != 1 or self.begun.size:
            raise ProgramError(
                f"{self.path.decode()} ended after {self.responses} responses: "
                f"grpc-status {self.status.decode()} {self.reason.decode(errors='replace')}")
        return 0


@cython.final
cdef class Updates:
    """Updates keys as Kubernetes does: if mod_revision is the known one, put, or else read.

    A key is never updated twice at once, so every comparison must succeed. Version v of key n has
    the value of key n + v - 1.
    """

    cdef Spec spec
    cdef object values                  # keeps spec.values alive
    cdef uint64_t end_ns
    cdef object idle                    # numbers of the keys that are not being updated
    cdef readonly list revisions        # of each key
    cdef readonly list versions         # of each key
    cdef readonly list acknowledged     # the revisions of all updates

    def __init__(self, family, list revisions not None, order):
        """Update the new keys of *family* in this *order*, cyclically."""
        self.spec, self.idle, self.acknowledged = spec_of(family), deque(order), []
        self.values = spec_list_values(&self.spec, family.values)
        self.revisions, self.versions = revisions, [1] * len(revisions)

    def run(self, Client client not None, int streams, double seconds):
        """Keep *streams* updates in flight on each connection; return how many have completed."""
        before = len(self.acknowledged)
        self.end_ns = clock_ns() + <uint64_t>(seconds * 1e9)
        for connection in client.connections * streams:
            if self.idle:
                self.begin(connection)
        client.run_until(self.is_idle, "updates")
        return len(self.acknowledged) - before

    def is_idle(self):
        """Return whether no update is in flight."""
        return len(self.idle) == len(self.revisions)

    cdef int begin(self, Connection connection) except -1:
        cdef Update call = Update(b"/etcdserverpb.KV/Txn", None)
        cdef uint32_t number = self.idle.popleft()
        if buffer_reserve(&call.unsent, PREFIX_BYTES + REQUEST_BYTES_MAX + self.spec.value_size) < 0:
            raise MemoryError
        call.updates, call.number = self, number
        call.unsent.size = PREFIX_BYTES + write_update(
            call.unsent.data + PREFIX_BYTES, &self.spec, number, self.revisions[number],
            self.versions[number])
        write_prefix(call.unsent.data, False, call.unsent.size - PREFIX_BYTES)
        connection.start(call)
        return 0

    cdef int finish(self, Update call, Slice response) except -1:
        cdef uint64_t revision = revision_of(response), previous = self.revisions[call.number]
        cdef Slice put = field_of(field_of(response, 3).bytes, 2).bytes
        if not field_of(response, 2).value or revision <= previous or revision_of(put) != revision:
            raise ProgramError(f"wrong response to the update of key {call.number}: "
                               f"{TxnResponse.FromString(response.data[:response.size])}")
        self.acknowledged.append(revision)
        self.revisions[call.number] = revision
        self.versions[call.number] += 1
        self.idle.append(call.number)
        return self.begin(call.connection) if clock_ns() < self.end_ns else 0


cdef size_t write_update(uint8_t *to, const Spec *spec, uint32_t number, uint64_t revision,
                         uint32_t version) noexcept:
    """Write a TxnRequest that replaces this revision and version of a key; return its size."""
    cdef size_t key_size = 2 + KEY_BYTES
    cdef size_t value_size = value_size_of(spec, number + version)
    cdef size_t put_size = key_size + 1 + varint_size(value_size) + value_size
    cdef uint8_t *at = field_begin(to, 0x0A, 2 + key_size + 1 + varint_size(revision))  # compare
    at[0], at[1] = 0x10, 2                                          # target: MOD
    at = field_begin(at + 2, 0x1A, KEY_BYTES)
    key_write(at, spec, number)
    at[KEY_BYTES] = 0x30                                            # mod_revision
    at = varint_write(at + KEY_BYTES + 1, revision)
    at = field_begin(at, 0x12, 1 + varint_size(put_size) + put_size)    # success
    at = field_begin(at, 0x12, put_size)
    write_put(at, spec, number + version)
    begin_request(at, spec, number)                                 # replaces the key
    at = field_begin(at + put_size, 0x1A, 2 + key_size)             # failure
    return <size_t>(begin_request(field_begin(at, 0x0A, key_size), spec, number) - to)


@cython.final
cdef class Update(Call):
    """The update of one key."""

    cdef Updates updates
    cdef uint32_t number

    cdef int take_response(self, Slice message) except -1:
        return self.updates.finish(self, message)


@cython.final
cdef class Events:
    """The events that all watchers must receive. The first watcher to get one adds it."""

    cdef readonly list encoded
    cdef readonly uint64_t created      # watchers that the server has confirmed
    cdef readonly uint64_t delivered    # events that the watchers have received in total

    def __init__(self):
        self.encoded = []


@cython.final
cdef class Watch(Call):
    """A stream with *watcher_count* watchers, whose events are compared with *events*."""

    cdef Events events
    cdef readonly list positions        # the number of events of each watcher

    def __init__(self, Events events not None, int watcher_count):
        super().__init__(b"/etcdserverpb.Watch/Watch", None, True)
        self.events, self.positions = events, [0] * watcher_count

    cdef int take_response(self, Slice message) except -1:
        cdef Slice rest = message
        cdef Field field
        cdef uint64_t watcher = 0
        while next_field(&rest, &field):
            if field.number == 2:
                watcher = field.value
            elif field.number == 3:
                self.events.created += field.value
            elif field.number == 4 and field.value:
                response = WatchResponse.FromString(message.data[:message.size])
                raise ProgramError(f"a watcher was canceled: {response}")
        while next_field(&message, &field):
            if field.number == 11 and field.kind == KIND_BYTES:
                self.take_event(watcher, field.bytes)
        return 0

    cdef int take_event(self, uint64_t watcher, Slice event) except -1:
        cdef list known = self.events.encoded
        cdef Py_ssize_t position
        cdef bytes first
        if watcher >= <uint64_t>len(self.positions):
            raise ProgramError(f"event for the unknown watcher {watcher}")
        position = self.positions[watcher]
        if position == len(known):
            known.append(event.data[:event.size])
        first = known[position]
        if <size_t>len(first) != event.size or memcmp(<const char *>first, event.data, event.size):
            # The same event may be encoded in several ways.
            one, other = Event.FromString(first), Event.FromString(event.data[:event.size])
            if one != other:
                raise ProgramError(f"watchers received different events:\n{one}\n{other}")
        self.positions[watcher] = position + 1
        self.events.delivered += 1
        return 0


def read_page(bytes page not None, family, uint64_t first, uint64_t revision):
    """Check that a RangeResponse has consecutive keys of *family*, from number *first* on.

    No key may be newer than *revision*, unless that is 0. Return the header's revision, the number
    of keys, `more` and `count`. Raises ProgramError.
    """
    cdef Slice rest
    cdef Field field
    cdef Spec spec = spec_of(family)
    cdef const char *fault
    cdef uint64_t newest, found = 0, count = 0
    cdef bint more = False
    rest.data, rest.size = <const uint8_t *><const char *>page, len(page)
    spec.revision, newest = revision, revision_of(rest)
    while next_field(&rest, &field):
        if field.number == 2:
            fault = check_pair(field.bytes, &spec, first + found)
            if fault != NULL:
                raise ProgramError(f"key {first + found} of a list: {fault.decode()}")
            found += 1
        elif field.number == 3:
            more = field.value != 0
        elif field.number == 4:
            count = field.value
    return newest, found, more, count


# --- libnghttp2 callbacks ----------------------------------------------------

cdef nghttp2_ssize on_read(nghttp2_session *session, int32_t stream, uint8_t *to, size_t size,
                           uint32_t *flags, nghttp2_data_source *source, void *user) noexcept with gil:
    cdef Call call = <Call>source.ptr
    size = min(size, call.unsent.size)
    if size == 0:
        return NGHTTP2_ERR_DEFERRED
    memcpy(to, call.unsent.data, size)
    consume(&call.unsent, size)
    if call.unsent.size == 0 and not call.streams:
        flags[0] |= NGHTTP2_DATA_FLAG_EOF
    return <nghttp2_ssize>size


cdef int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                   size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                   void *user) noexcept with gil:
    cdef Call call = (<Connection>user).calls[frame.hd.stream_id]
    if name_size == 11 and memcmp(name, b"grpc-status", 11) == 0:
        call.status = value[:value_size]
    elif name_size == 12 and memcmp(name, b"grpc-message", 12) == 0:
        call.reason = value[:value_size]
    return 0


cdef int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data,
                 size_t size, void *user) noexcept with gil:
    try:
        (<Call>nghttp2_session_get_stream_user_data(session, stream)).take_data(data, size)
    except BaseException as error:
        (<Connection>user).client.fail(error)
    return 0


cdef int on_close(nghttp2_session *session, int32_t stream, uint32_t code, void *user) noexcept with gil:
    cdef Connection connection = <Connection>user
    try:
        (<Call>connection.calls.pop(stream)).end()
    except BaseException as error:
        connection.client.fail(error)
    return 0


# --- Connections -------------------------------------------------------------

@cython.final
cdef class Connection:
    """A connection of a Client."""

    cdef Link link
    cdef Client client
    cdef nghttp2_session *session
    cdef dict calls                 # by stream id
    cdef Buffer output
    cdef bint is_touched            # it is in the client's list of connections to flush

    def __init__(self, Client client not None, tuple address):
        cdef nghttp2_settings_entry window
        self.client, self.calls, self.link.connection = client, {}, <void *>self
        open_socket(&client.loop, &self.link.sock, address, client.files).setblocking(False)
        if nghttp2_session_client_new3(&self.session, CALLBACKS, <void *>self, NULL, NULL) != 0:
            raise MemoryError
        window.settings_id, window.value = NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES
        nghttp2_submit_settings(self.session, NGHTTP2_FLAG_NONE, &window, 1)
        nghttp2_session_set_local_window_size(self.session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES)
        self.flush()

    def __dealloc__(self):
        nghttp2_session_del(self.session)
        buffer_free(&self.output)

    cpdef start(self, Call call):
        """Open a stream for *call*."""
        cdef nghttp2_nv[HEADER_COUNT] headers
        cdef nghttp2_data_provider2 provider
        cdef bytes name, value
        cdef int i = 0
        cdef tuple texts = (
            (b":method", b"POST"), (b":scheme", b"http"), (b":authority", b"localhost"),
            (b":path", call.path), (b"content-type", b"application/grpc"), (b"te", b"trailers"))
        for name, value in texts:
            headers[i].name, headers[i].namelen = <uint8_t *><char *>name, len(name)
            headers[i].value, headers[i].valuelen = <uint8_t *><char *>value, len(value)
            headers[i].flags = NGHTTP2_NV_FLAG_NONE
            i += 1
        provider.source.ptr, provider.read_callback = <void *>call, on_read
        call.stream = nghttp2_submit_request2(
            self.session, NULL, headers, HEADER_COUNT, &provider, <void *>call)
        if call.stream < 0:
            raise ProgramError("could not open a stream")
        call.connection, self.calls[call.stream] = self, call
        self.touch()

    def call(self, bytes path, bytes request, on_response):
        """Start a unary call, which passes its response to *on_response*."""
        cdef Call call = Call(path, on_response)
        call.send(request)
        self.start(call)

    cdef int touch(self) except -1:
        if not self.is_touched:
            self.is_touched = True
            self.client.touched.append(self)
        return 0

    cdef int flush(self) except -1:
        """Send pending output until the socket would block."""
        cdef const uint8_t *chunk
        cdef Py_ssize_t size = nghttp2_session_mem_send2(self.session, &chunk)
        while size > 0:
            append(&self.output, chunk, size)
            size = nghttp2_session_mem_send2(self.session, &chunk)
        if size == 0 and self.output.size:
            size = send_some(&self.link.sock, self.output.data, self.output.size)
        if size < 0:
            raise ProgramError("connection closed")
        consume(&self.output, size)
        want_write(&self.client.loop, &self.link.sock, self.output.size > 0)
        return 0

    cdef int receive(self) except -1:
        cdef Py_ssize_t size = receive_some(&self.link.sock, received, RECEIVE_BYTES)
        if size < 0:
            raise ProgramError("connection closed")
        if size > 0:
            self.client.loop.heard_ns = self.client.loop.now_ns
        if nghttp2_session_mem_recv2(self.session, received, size) < 0:
            raise ProgramError("malformed HTTP/2")
        return self.flush()


cdef int on_ready(Socket *sock) noexcept with gil:
    cdef Connection connection = <Connection>(<Link *>sock).connection
    try:
        connection.receive()
    except BaseException as error:
        connection.client.fail(error)
    return 0


@cython.final
cdef class Client:
    """Connections to one server. After an exception, the client is unusable."""

    cdef Loop loop
    cdef list files                 # the poller and the sockets
    cdef list touched               # connections that may have output
    cdef object error               # the first exception of a callback
    cdef readonly list connections

    def __init__(self, tuple address, int connection_count):
        self.files, self.touched = [], []
        open_poller(&self.loop, self.files)
        self.connections = [Connection(self, address) for _ in range(connection_count)]

    cdef void fail(self, error) noexcept:
        if self.error is None:
            self.error = error

    cpdef poll(self, int wait_ms):
        """Send the queued requests, wait up to *wait_ms* for input, and process it."""
        cdef Connection connection
        while self.touched:
            connection = self.touched.pop()
            connection.is_touched = False
            connection.flush()
        with nogil:
            poll_sockets(&self.loop, wait_ms, on_ready)
        if self.error is not None:
            raise self.error
        PyErr_CheckSignals()

    def run_until(self, is_done, str what):
        """Poll until *is_done* returns true. Raises ProgramError if the server falls silent."""
        start_run(&self.loop)
        while not is_done():
            self.poll(100)
            check_stall(&self.loop, STALL_NS)
            if self.loop.fault != NULL:
                raise ProgramError(f"{what}: {self.loop.fault.decode()}")

    def close(self):
        """Close all connections."""
        close_files(self.files)


nghttp2_session_callbacks_new(&CALLBACKS)
nghttp2_session_callbacks_set_on_header_callback(CALLBACKS, on_header)
nghttp2_session_callbacks_set_on_data_chunk_recv_callback(CALLBACKS, on_data)
nghttp2_session_callbacks_set_on_stream_close_callback(CALLBACKS, on_close)
