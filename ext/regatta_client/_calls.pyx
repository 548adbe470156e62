"""gRPC calls on the client side of an HTTP/2 connection, with libnghttp2.

This module has no socket and no clock, and one thread at a time may use a session. It imports
nothing from the server, which need not be installed.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.math cimport ceil
from libc.stdint cimport INT32_MAX, int32_t, uint8_t, uint32_t, uint64_t
from libc.stdio cimport snprintf
from libc.string cimport memcmp, memcpy, memmove

from regatta.base.http2._nghttp2_h cimport *
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free

cdef enum:
    HEADERS_MAX = 16
    HEADER_BLOCK_BYTES_MAX = 1 << 20    # servers reject long headers themselves
    PREFIX_BYTES = 5            # of a message: one byte of flags, four of size
    TIMEOUT_BYTES = 24
    NO_STATUS = -1

cdef enum:                      # gRPC status codes
    OK = 0
    UNKNOWN = 2
    RESOURCE_EXHAUSTED = 8
    INTERNAL = 13
    UNAVAILABLE = 14

# gRPC's texts for calls without a status. The module `errors` classifies them for both transports.
cdef bytes BROKEN = b"Socket closed"
cdef bytes NOT_GRPC = b"Received http2 header with status: %d"

cdef nghttp2_session_callbacks *CALLBACKS
cdef nghttp2_option *OPTIONS


@cython.final
@cython.freelist(256)
cdef class Call:
    """A call and its result. The .pyi file documents its members."""

    def __cinit__(self):
        self.code = self.http_status = self.grpc_status = NO_STATUS

    def __dealloc__(self):
        buffer_free(&self.received)


cdef class Session:
    """The calls of a connection. The .pyi file documents its members."""

    def __init__(self, headers, size_t response_bytes_max):
        cdef nghttp2_settings_entry[2] settings
        self.headers, self.response_bytes_max = tuple(headers), response_bytes_max
        self.calls, self.ended = {}, []
        if nghttp2_session_client_new3(&self.h2, CALLBACKS, <void *>self, OPTIONS, NULL):
            raise MemoryError
        settings[0] = [NGHTTP2_SETTINGS_ENABLE_PUSH, 0]
        settings[1] = [NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, INT32_MAX]
        if (nghttp2_submit_settings(self.h2, 0, settings, 2)
                or nghttp2_session_set_local_window_size(self.h2, 0, 0, INT32_MAX)):
            raise MemoryError

    def __dealloc__(self):
        nghttp2_session_del(self.h2)

    @property
    def finished(self):
        return self.is_closed or self.is_leaving and not self.calls

    cpdef Call begin(self, str path, bytes message, double timeout_s, object metadata):
        cdef nghttp2_nv[HEADERS_MAX] headers
        cdef char[TIMEOUT_BYTES] timeout
        cdef nghttp2_data_provider2 provider
        cdef Call call = Call.__new__(Call)
        cdef tuple more = tuple(metadata)
        cdef size_t count = 1
        if 2 + len(self.headers) + len(more) > HEADERS_MAX:
            raise ValueError(f"a call has at most {HEADERS_MAX} headers")
        set_header(&headers[0], ":path", path)
        count += set_headers(&headers[count], self.headers)
        count += set_headers(&headers[count], more)
        if timeout_s > 0:
            headers[count] = [
                <uint8_t *>b"grpc-timeout", <uint8_t *>timeout, 12,
                write_timeout(timeout, timeout_s), <uint8_t>NGHTTP2_NV_FLAG_NONE]
            count += 1
        call.message = <bytes?>message
        provider.source.ptr, provider.read_callback = NULL, on_read
        if not self.is_leaving:
            call.id = nghttp2_submit_request2(self.h2, NULL, headers, count, &provider, NULL)
        if call.id > 0:
            self.calls[call.id] = self.latest = call
        else:                   # for example, the stream IDs are exhausted
            call.code, call.reason, call.is_refused = UNAVAILABLE, BROKEN, True
            self.is_leaving = True
        return call

    def cancel(self, Call call not None, int code, bytes reason not None):
        if call.code == NO_STATUS:
            self.reset(call, code, reason)
            self.deliver_all()

    def ping(self):
        nghttp2_submit_ping(self.h2, 0, NULL)

    cpdef bint receive(self, bytes data) except -1:
        if not self.is_closed and (nghttp2_session_mem_recv2(
                self.h2, <const uint8_t *>PyBytes_AS_STRING(data), len(data)) < 0
                or not nghttp2_session_want_read(self.h2)):
            self.close()
        self.deliver_all()
        return not self.is_closed

    cpdef bytes output(self, size_t bytes_max):
        cdef const uint8_t *data
        cdef nghttp2_ssize size = 1
        cdef Buffer collected = [NULL, 0, 0]
        cdef bytes taken
        while size > 0 and collected.size < bytes_max and not self.is_closed:
            size = nghttp2_session_mem_send2(self.h2, &data)
            if size < 0 or buffer_append(&collected, data, size) < 0:
                self.close()
        taken = PyBytes_FromStringAndSize(<const char *>collected.data, collected.size)
        buffer_free(&collected)
        self.deliver_all()
        return taken

    def close(self):
        cdef Call call
        self.is_closed = self.is_leaving = True
        for call in list(self.calls.values()):
            call.is_refused = not is_sent(call)
            self.end(call, UNAVAILABLE, BROKEN)
        self.deliver_all()

    cdef Call find(self, int32_t stream_id):
        """Return the call of a stream, or None if it has ended."""
        if self.latest is None or self.latest.id != stream_id:
            self.latest = self.calls.get(stream_id)
        return self.latest

    cdef int end(self, Call call, int code, bytes reason) except -1:
        del self.calls[call.id]
        call.code, call.reason, call.message = code, reason, None
        buffer_free(&call.received)
        self.latest = None
        self.ended.append(call)
        return 0

    cdef int reset(self, Call call, int code, bytes reason) except -1:
        """End a call whose stream is open."""
        nghttp2_submit_rst_stream(self.h2, 0, call.id, NGHTTP2_CANCEL)
        return self.end(call, code, reason)

    cdef int check_received(self, Call call) except -1:
        """Fail a call as soon as its data cannot be the start of a single valid message."""
        cdef size_t size
        if call.messages is not None:
            self.take_messages(call)
        if call.received.size < PREFIX_BYTES:
            return 0
        size = message_size(call.received.data)
        if call.received.data[0] != 0 or call.received.size > PREFIX_BYTES + size:
            return self.reset(call, INTERNAL, b"the response is not one uncompressed gRPC message")
        if size > self.response_bytes_max:
            return self.reset(call, RESOURCE_EXHAUSTED, (
                b"Received message larger than max (%d vs. %d)" % (size, self.response_bytes_max)))
        return 0

    cdef int take_messages(self, Call call) except -1:
        """Move the complete messages of a streaming call out of its buffer."""
        cdef uint8_t *data = call.received.data
        cdef size_t left = call.received.size, size
        while left >= PREFIX_BYTES and data[0] == 0:
            size = message_size(data)
            if size > left - PREFIX_BYTES:
                break
            call.messages.append(PyBytes_FromStringAndSize(<char *>data + PREFIX_BYTES, size))
            data, left = data + PREFIX_BYTES + size, left - PREFIX_BYTES - size
        if left < call.received.size:
            memmove(call.received.data, data, left)
            call.received.size = left
        return 0

    cdef int complete(self, Call call) except -1:
        """End a call whose response has ended."""
        cdef Buffer *received = &call.received
        cdef int code = call.grpc_status
        cdef bytes reason = call.reason or b""
        if code == NO_STATUS:
            code, reason = UNKNOWN, NOT_GRPC % call.http_status
        elif call.messages is not None:
            pass                # a stream may end after any number of messages
        elif code == OK and (received.size < PREFIX_BYTES
                             or received.size < PREFIX_BYTES + message_size(received.data)):
            code, reason = INTERNAL, b"the response has no complete message"
        elif code == OK:
            call.response = PyBytes_FromStringAndSize(
                <const char *>received.data + PREFIX_BYTES, received.size - PREFIX_BYTES)
        return self.end(call, code, reason) if is_sent(call) else self.reset(call, code, reason)

    cdef int deliver_all(self) except -1:
        cdef list ended
        while self.ended:
            ended, self.ended = self.ended, []
            for call in ended:
                self.deliver(<Call>call)
        return 0

    cdef int deliver(self, Call call) except -1:
        if call.waiter is not None and not call.waiter.done():
            call.waiter.set_result(None)
        return 0


cdef int set_header(nghttp2_nv *header, str name, str value) except -1:
    """Point a header at two strings, which must stay alive until it is submitted."""
    cdef Py_ssize_t size
    header.name = <uint8_t *>PyUnicode_AsUTF8AndSize(name, &size)
    header.namelen = size
    header.value = <uint8_t *>PyUnicode_AsUTF8AndSize(value, &size)
    header.valuelen = size
    header.flags = <uint8_t>NGHTTP2_NV_FLAG_NONE
    return 0


cdef Py_ssize_t set_headers(nghttp2_nv *headers, tuple pairs) except -1:
    """Point headers at names and values, and return their number."""
    cdef Py_ssize_t index
    cdef tuple pair
    for index, pair in enumerate(pairs):
        name, value = pair
        set_header(&headers[index], name, value)
    return len(pairs)


cdef size_t write_timeout(char *text, double timeout_s) noexcept:
    """Write the value of grpc-timeout, and return its size.

    It is rounded up to three significant digits, so that consecutive calls send the same header.
    """
    cdef uint64_t ms = <uint64_t>ceil(min(timeout_s, 1e7) * 1000), step = 1
    while ms > 1000 * step:
        step *= 10
    ms = (ms + step - 1) // step * step
    if step < 1000:
        return snprintf(text, TIMEOUT_BYTES, "%um", <unsigned int>ms)
    return snprintf(text, TIMEOUT_BYTES, "%uS", <unsigned int>(ms // 1000))


cdef inline bint is_sent(Call call) noexcept:
    """Return whether the whole request is in the output, so that a server may have run it."""
    return call.sent_bytes == PREFIX_BYTES + <size_t>PyBytes_GET_SIZE(call.message)


cdef inline size_t message_size(const uint8_t *prefix) noexcept:
    return <size_t>prefix[1] << 24 | <size_t>prefix[2] << 16 | <size_t>prefix[3] << 8 | prefix[4]


cdef int status_of(const uint8_t *digits, size_t size) noexcept:
    """Parse a header value of one to three digits, or return UNKNOWN."""
    cdef int status = 0
    cdef uint8_t digit
    if not 0 < size <= 3:
        return UNKNOWN
    for digit in digits[:size]:
        if not c'0' <= digit <= c'9':
            return UNKNOWN
        status = 10 * status + digit - c'0'
    return status


# -- libnghttp2 callbacks: they run no Python code, and only record which calls have ended ---------

cdef int on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
                   size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                   void *session) noexcept with gil:
    cdef Call call = (<Session>session).find(frame.hd.stream_id)
    if call is None:
        return 0
    if name_size == 7 and memcmp(name, b":status", 7) == 0:
        call.http_status = status_of(value, value_size)
    elif name_size == 11 and memcmp(name, b"grpc-status", 11) == 0:
        call.grpc_status = status_of(value, value_size)
    elif name_size == 12 and memcmp(name, b"grpc-message", 12) == 0:
        call.reason = (<const char *>value)[:value_size]
    elif name_size == 23 and memcmp(name, b"grpc-status-details-bin", 23) == 0:
        call.details = (<const char *>value)[:value_size]
    return 0


cdef int on_data_chunk(nghttp2_session *h2, uint8_t flags, int32_t stream_id, const uint8_t *data,
                       size_t size, void *session) noexcept with gil:
    cdef Call call = (<Session>session).find(stream_id)
    if call is None or call.http_status != 200:
        return 0
    if buffer_append(&call.received, data, size) < 0:
        return NGHTTP2_ERR_CALLBACK_FAILURE
    return (<Session>session).check_received(call)


cdef int on_frame_received(nghttp2_session *h2, const nghttp2_frame *frame,
                           void *session) noexcept with gil:
    cdef Call call
    if frame.hd.type == NGHTTP2_SETTINGS:
        (<Session>session).is_open = True
    elif frame.hd.type == NGHTTP2_GOAWAY:
        (<Session>session).is_leaving = True
    elif (frame.hd.flags & NGHTTP2_FLAG_END_STREAM
          and (frame.hd.type == NGHTTP2_HEADERS or frame.hd.type == NGHTTP2_DATA)):
        call = (<Session>session).find(frame.hd.stream_id)
        if call is not None:
            (<Session>session).complete(call)
    elif frame.hd.type == NGHTTP2_RST_STREAM:
        call = (<Session>session).find(frame.hd.stream_id)
        if call is not None:
            call.is_reset = True
    return 0


cdef int on_frame_not_sent(nghttp2_session *h2, const nghttp2_frame *frame, int error,
                           void *session) noexcept with gil:
    if frame.hd.type != NGHTTP2_HEADERS:
        return 0
    return on_stream_closed(h2, frame.hd.stream_id, NGHTTP2_REFUSED_STREAM, session)


cdef int on_stream_closed(nghttp2_session *h2, int32_t stream_id, uint32_t error,
                          void *session) noexcept with gil:
    cdef Call call = (<Session>session).find(stream_id)
    if call is None:
        return 0
    # GOAWAY names the last stream that the server has accepted. RST_STREAM gives no such guarantee:
    # HAProxy also sends REFUSED_STREAM for requests that it has forwarded.
    if error == NGHTTP2_REFUSED_STREAM and not (call.is_reset and is_sent(call)):
        call.is_refused = True
        return (<Session>session).end(call, UNAVAILABLE, b"the stream was refused")
    if call.http_status >= 300:     # the error page was cut off
        return (<Session>session).end(call, UNKNOWN, NOT_GRPC % call.http_status)
    return (<Session>session).end(call, INTERNAL, b"Received RST_STREAM with error code %d" % error)


cdef nghttp2_ssize on_read(nghttp2_session *h2, int32_t stream_id, uint8_t *target, size_t size_max,
                           uint32_t *flags, nghttp2_data_source *source,
                           void *session) noexcept with gil:
    """Copy the next part of the request into a DATA frame."""
    cdef Call call = (<Session>session).find(stream_id)
    cdef uint8_t[PREFIX_BYTES] prefix
    cdef size_t whole, size, done = 0
    if call is None:
        return NGHTTP2_ERR_DEFERRED     # its stream is about to be reset
    whole = PyBytes_GET_SIZE(call.message)
    prefix[:] = [0, whole >> 24 & 0xFF, whole >> 16 & 0xFF, whole >> 8 & 0xFF, whole & 0xFF]
    size = min(size_max, PREFIX_BYTES + whole - call.sent_bytes)
    if call.sent_bytes < PREFIX_BYTES:
        done = min(size, PREFIX_BYTES - call.sent_bytes)
        memcpy(target, &prefix[call.sent_bytes], done)
    if done < size:
        memcpy(target + done,
               PyBytes_AS_STRING(call.message) + (call.sent_bytes + done - PREFIX_BYTES), size - done)
    call.sent_bytes += size
    if is_sent(call):
        flags[0] |= NGHTTP2_DATA_FLAG_EOF
    return size


cdef int prepare() except -1:
    """Create the callbacks and options for all sessions."""
    if nghttp2_session_callbacks_new(&CALLBACKS) or nghttp2_option_new(&OPTIONS):
        raise MemoryError
    nghttp2_session_callbacks_set_on_header_callback(CALLBACKS, on_header)
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(CALLBACKS, on_data_chunk)
    nghttp2_session_callbacks_set_on_frame_recv_callback(CALLBACKS, on_frame_received)
    nghttp2_session_callbacks_set_on_frame_not_send_callback(CALLBACKS, on_frame_not_sent)
    nghttp2_session_callbacks_set_on_stream_close_callback(CALLBACKS, on_stream_closed)
    nghttp2_option_set_max_send_header_block_length(OPTIONS, HEADER_BLOCK_BYTES_MAX)
    return 0


prepare()
