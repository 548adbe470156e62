"""The client side of an HTTP/2 connection, with libnghttp2.

It has no socket and no clock, and is unaware of gRPC: bodies are bytes. Received bytes are buffered
until they are taken, and the peer may send more after allow(). Request data waits here for the
peer's window. All calls must come from one thread, with the GIL.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from libc.stdint cimport int32_t, uint8_t, uint32_t
from libc.stdlib cimport free, malloc
from libc.string cimport memcpy

from regatta.base.http2._memory cimport block_memory
from regatta.base.http2._nghttp2_h cimport *
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free, buffer_recycle

cdef enum:
    CONNECTION_WINDOW_BYTES = 1 << 20           # of untaken responses, for all requests together
    HEADER_BLOCK_BYTES_MAX = 1 << 20            # generous: forwarded headers were already checked

cdef nghttp2_session_callbacks *CALLBACKS
cdef nghttp2_option *OPTIONS


@cython.final
cdef class ClientRequest:
    """A request and its response. The stub describes its members."""

    cdef Client client          # None once the request is finished or dropped
    cdef int32_t id
    cdef Buffer body            # request data that libnghttp2 has yet to send
    cdef size_t sent_bytes      # how much of *body* has been sent
    cdef bint body_ended
    cdef Buffer response        # received data that was not taken
    cdef size_t held            # bytes taken since the last allow()
    cdef bint is_changed        # is in the client's list *changed*
    cdef readonly list headers, trailers
    cdef readonly bint ended, failed
    cdef public object listener

    def __dealloc__(self):
        buffer_free(&self.body)
        buffer_free(&self.response)

    @property
    def pending_bytes(self):
        return self.body.size - self.sent_bytes

    def send(self, bytes data not None):
        if self.client is None or self.body_ended:
            return
        if buffer_append(&self.body, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data)) < 0:
            raise MemoryError
        self.client.pending_bytes += PyBytes_GET_SIZE(data)
        self.resume()

    def end(self):
        if self.client is None or self.body_ended:
            return
        self.body_ended = True
        self.resume()

    cdef int resume(self) except -1:
        # This fails if libnghttp2 was not waiting for data, which is fine.
        nghttp2_session_resume_data(self.client.h2, self.id)
        return self.client.wake()

    def take(self):
        cdef bytes taken
        if self.response.size == 0:
            return b""
        taken = PyBytes_FromStringAndSize(<const char *>self.response.data, self.response.size)
        self.held += self.response.size
        buffer_recycle(&self.response)
        return taken

    def allow(self):
        if self.held == 0 or self.client is None:
            return
        if not self.ended:
            nghttp2_session_consume_stream(self.client.h2, self.id, self.held)
        nghttp2_session_consume_connection(self.client.h2, self.held)
        self.held = 0
        self.client.wake()

    def drop(self):
        cdef Client client = self.client
        if client is None:
            return
        self.listener = None
        client.streams.pop(self.id, None)
        if not (self.ended and self.body_ended and self.sent_bytes == self.body.size):
            nghttp2_submit_rst_stream(client.h2, 0, self.id, NGHTTP2_CANCEL)
        nghttp2_session_consume_connection(client.h2, self.held + self.response.size)
        self.detach()
        client.wake()

    cdef void discard_body(self) noexcept:
        """Discard the unsent data of the request."""
        self.client.pending_bytes -= self.body.size - self.sent_bytes
        self.body_ended = True
        self.sent_bytes = 0
        buffer_recycle(&self.body)

    cdef void detach(self) noexcept:
        self.discard_body()
        self.client = None
        self.held = 0


@cython.final
cdef class Client:
    """The client side of an HTTP/2 connection. The stub describes its members."""

    cdef nghttp2_session *h2    # NULL after close()
    cdef dict streams           # ClientRequest by stream id, until it is dropped
    cdef list changed           # requests whose listeners must be called
    cdef object on_output
    cdef bint is_running, notified, output_due
    cdef readonly bint leaving
    cdef readonly size_t pending_bytes

    def __cinit__(self, object on_output):
        cdef nghttp2_settings_entry[1] settings
        self.streams, self.changed = {}, []
        self.on_output = on_output
        self.output_due = True
        if nghttp2_session_client_new3(&self.h2, CALLBACKS, <void *>self, OPTIONS, block_memory()):
            raise MemoryError
        settings[0] = [NGHTTP2_SETTINGS_ENABLE_PUSH, 0]
        if (nghttp2_submit_settings(self.h2, 0, settings, 1)
                or nghttp2_session_set_local_window_size(self.h2, 0, 0, CONNECTION_WINDOW_BYTES)):
            raise MemoryError

    def __dealloc__(self):
        nghttp2_session_del(self.h2)

    @property
    def finished(self):
        if self.h2 == NULL or self.leaving and not self.streams:
            return True
        return not nghttp2_session_want_read(self.h2) and not nghttp2_session_want_write(self.h2)

    def widen_window(self, int32_t size):
        if self.h2 == NULL or size <= CONNECTION_WINDOW_BYTES:
            return
        if nghttp2_session_set_local_window_size(self.h2, 0, 0, size):
            raise MemoryError
        self.wake()

    def ping(self):
        if self.h2 != NULL and nghttp2_submit_ping(self.h2, 0, NULL):
            raise MemoryError
        self.wake()

    def ask(self, list headers not None, object listener):
        cdef nghttp2_data_provider2 provider
        cdef nghttp2_nv *pairs
        cdef ClientRequest request = ClientRequest.__new__(ClientRequest)
        cdef Py_ssize_t index
        cdef bytes name, value
        request.listener = listener
        if self.h2 == NULL:
            request.failed = True
            return request
        pairs = <nghttp2_nv *>malloc(max(len(headers), 1) * sizeof(nghttp2_nv))
        if pairs == NULL:
            raise MemoryError
        try:
            for index, (name, value) in enumerate(headers):
                pairs[index].name = <uint8_t *>PyBytes_AS_STRING(name)
                pairs[index].namelen = PyBytes_GET_SIZE(name)
                pairs[index].value = <uint8_t *>PyBytes_AS_STRING(value)
                pairs[index].valuelen = PyBytes_GET_SIZE(value)
                pairs[index].flags = <uint8_t>NGHTTP2_NV_FLAG_NONE
            provider.source.ptr = NULL
            provider.read_callback = on_read
            request.id = nghttp2_submit_request2(
                self.h2, NULL, pairs, len(headers), &provider, NULL)
        finally:
            free(pairs)
        if request.id < 0:
            # Probably the stream ids are used up, so further requests need another connection.
            self.leaving = request.failed = True
            return request
        request.client = self
        self.streams[request.id] = request
        self.wake()
        return request

    def receive(self, bytes data not None):
        cdef nghttp2_ssize failed
        if self.h2 == NULL:
            return False
        self.is_running = True
        failed = nghttp2_session_mem_recv2(
            self.h2, <const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))
        self.output_due = True
        self.leaving = self.leaving or not nghttp2_session_want_read(self.h2)
        self.call_listeners()
        self.is_running = False
        return failed >= 0

    def output(self, Py_ssize_t bytes_max):
        cdef const uint8_t *data
        cdef nghttp2_ssize size = 0
        cdef Buffer collected = [NULL, 0, 0]
        cdef bytes taken
        self.notified = False
        self.is_running = True
        while self.h2 != NULL and self.output_due and <Py_ssize_t>collected.size < bytes_max:
            size = nghttp2_session_mem_send2(self.h2, &data)
            if size > 0 and buffer_append(&collected, data, size) < 0:
                buffer_free(&collected)
                raise MemoryError
            if size <= 0:
                self.output_due = False
                self.call_listeners()     # listeners may send more data now
        taken = PyBytes_FromStringAndSize(<const char *>collected.data, collected.size)
        buffer_free(&collected)
        self.is_running = False
        if size < 0:
            self.leaving = True
        return taken

    def close(self):
        cdef ClientRequest request
        if self.h2 == NULL:
            return
        nghttp2_session_del(self.h2)
        self.h2 = NULL
        self.leaving = True
        for request in list(self.streams.values()):
            request.failed = request.failed or not request.ended
            request.detach()
            self.mark_changed(request)
        self.streams.clear()
        self.call_listeners()

    cdef int mark_changed(self, ClientRequest request) except -1:
        if not request.is_changed:
            request.is_changed = True
            self.changed.append(request)
        return 0

    cdef int call_listeners(self) except -1:
        """Call the listeners of all changed requests."""
        cdef ClientRequest request
        cdef list changed
        while self.changed:
            changed, self.changed = self.changed, []
            for request in changed:
                request.is_changed = False
                if request.listener is not None:
                    request.listener()
        return 0

    cdef int wake(self) except -1:
        """Call on_output, unless the owner is going to call output() anyway."""
        self.output_due = True
        if not self.is_running and not self.notified and self.h2 != NULL:
            self.notified = True
            self.on_output()
        return 0


# -- libnghttp2's callbacks ------------------------------------------------------------------------

cdef int on_begin_headers(nghttp2_session *h2, const nghttp2_frame *frame,
                          void *client) noexcept with gil:
    cdef ClientRequest request = (<Client>client).streams.get(frame.hd.stream_id)
    if request is None:
        return 0
    # Informational responses (1xx) may come before the final one.
    if request.headers is None or frame.headers.cat == NGHTTP2_HCAT_RESPONSE:
        request.headers = []
    else:
        request.trailers = []
    return 0


cdef int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                   size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                   void *client) noexcept with gil:
    cdef ClientRequest request = (<Client>client).streams.get(frame.hd.stream_id)
    if request is not None:
        into = request.headers if request.trailers is None else request.trailers
        into.append(((<const char *>name)[:name_size], (<const char *>value)[:value_size]))
    return 0


cdef int on_data_chunk(nghttp2_session *h2, uint8_t flags, int32_t stream_id, const uint8_t *data,
                       size_t size, void *client) noexcept with gil:
    cdef ClientRequest request = (<Client>client).streams.get(stream_id)
    if request is None:
        nghttp2_session_consume_connection(h2, size)
        return 0
    if buffer_append(&request.response, data, size) < 0:
        return NGHTTP2_ERR_CALLBACK_FAILURE
    (<Client>client).mark_changed(request)
    return 0


cdef int on_frame_received(nghttp2_session *h2, const nghttp2_frame *frame,
                           void *client) noexcept with gil:
    cdef ClientRequest request
    if frame.hd.type == NGHTTP2_GOAWAY:
        (<Client>client).leaving = True
        return 0
    if ((frame.hd.type != NGHTTP2_DATA and frame.hd.type != NGHTTP2_HEADERS)
            or not frame.hd.flags & NGHTTP2_FLAG_END_STREAM):
        return 0
    request = (<Client>client).streams.get(frame.hd.stream_id)
    if request is not None:
        request.ended = True
        (<Client>client).mark_changed(request)
    return 0


cdef int on_frame_not_sent(nghttp2_session *h2, const nghttp2_frame *frame, int error,
                           void *client) noexcept with gil:
    if frame.hd.type == NGHTTP2_HEADERS:
        fail_request(<Client>client, frame.hd.stream_id)
    return 0


cdef int on_stream_closed(nghttp2_session *h2, int32_t stream_id, uint32_t error_code,
                          void *client) noexcept with gil:
    fail_request(<Client>client, stream_id)
    return 0


cdef void fail_request(Client client, int32_t stream_id) noexcept:
    """End a request whose stream is closed; the received data can still be taken."""
    cdef ClientRequest request = client.streams.get(stream_id)
    if request is None:
        return
    request.failed = not request.ended
    request.discard_body()
    client.mark_changed(request)


cdef Py_ssize_t on_read(nghttp2_session *h2, int32_t stream_id, uint8_t *target, size_t size_max,
                        uint32_t *flags, nghttp2_data_source *source,
                        void *client) noexcept with gil:
    """Copy a part of the request's data into the next DATA frame."""
    cdef ClientRequest request = (<Client>client).streams.get(stream_id)
    cdef size_t size
    if request is None:
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE
    size = min(size_max, request.body.size - request.sent_bytes)
    if size == 0 and not request.body_ended:
        return NGHTTP2_ERR_DEFERRED
    if size:
        memcpy(target, request.body.data + request.sent_bytes, size)
        request.sent_bytes += size
        (<Client>client).pending_bytes -= size
    if request.sent_bytes == request.body.size:
        request.sent_bytes = 0
        buffer_recycle(&request.body)
        if request.body_ended:
            flags[0] |= NGHTTP2_DATA_FLAG_EOF
        (<Client>client).mark_changed(request)
    return size


cdef int prepare() except -1:
    """Create the callbacks and options for all clients."""
    if nghttp2_session_callbacks_new(&CALLBACKS) or nghttp2_option_new(&OPTIONS):
        raise MemoryError
    nghttp2_session_callbacks_set_on_begin_headers_callback(CALLBACKS, on_begin_headers)
    nghttp2_session_callbacks_set_on_header_callback(CALLBACKS, on_header)
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(CALLBACKS, on_data_chunk)
    nghttp2_session_callbacks_set_on_frame_recv_callback(CALLBACKS, on_frame_received)
    nghttp2_session_callbacks_set_on_frame_not_send_callback(CALLBACKS, on_frame_not_sent)
    nghttp2_session_callbacks_set_on_stream_close_callback(CALLBACKS, on_stream_closed)
    nghttp2_option_set_no_auto_window_update(OPTIONS, 1)
    nghttp2_option_set_max_send_header_block_length(OPTIONS, HEADER_BLOCK_BYTES_MAX)
    return 0


prepare()
