from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.object cimport PyObject
from cpython.ref cimport Py_DECREF, Py_INCREF
from libc.stdint cimport uint8_t
from libc.stdio cimport snprintf

from regatta.base.http2._coding cimport UNPACK_TEXT_BYTES, coding_name, decompression_error
from regatta.base.http2._grpc cimport NO_TIMEOUT
from regatta.base.http2._header_pairs cimport pairs_append
from regatta.base.http2._headers cimport (
    RESPONSE_HEADERS_MAX, add_pairs, add_status, begin_count, begin_headers, header_of,
    list_headers, set_plain_headers,
)
from regatta.base.http2._linked_list cimport link_alone, link_append, link_remove
from regatta.base.http2._output_limit cimport OutputLimit, calls_must_wait, endless_must_wait
from regatta.base.http2._responses cimport finish_grpc
from regatta.base.http2._stream cimport (
    PREFIX_BYTES, Message, stream_respond, stream_next_is_compressed, stream_prefix, stream_take,
    stream_trim,
)
from regatta.base.http2._streams cimport count_memory
from regatta.base.http2._work_limit cimport (
    drop_decompressed, work_must_wait, work_compress, work_decompress,
)
from regatta.base.wire._buffer cimport buffer_append, buffer_recycle, buffer_reserve

cdef enum:
    CALL_BYTES = 8192           # estimated memory of a call's Python objects
    HEADER_COPIES = 5           # memory of headers as Python objects, in multiples of their size


cdef class Call:
    """A call that Python handles. The stub describes its members."""

    @property
    def connection(self):
        session = self.streams.session()
        return None if session is None else session.connection

    @property
    def ended(self):
        if self.stream == NULL:
            return self.ended_before
        return self.stream.ended and link_alone(&self.stream.decompress_wait)

    @property
    def cancelled(self):
        return self.failed_before if self.stream == NULL else self.stream.failed

    @property
    def writable(self):
        cdef Stream *stream = self.stream
        if stream == NULL:
            return False
        if stream.sent < stream.response.size:
            stream.is_blocked |= stream.may_be_silent
            return False
        return not self.check_full()

    @property
    def buffer_full(self):
        return self.check_full()

    cdef bint check_full(self) noexcept:
        cdef Stream *stream = self.stream
        cdef OutputLimit *limit
        cdef bint must_wait
        if stream == NULL:
            return False
        limit = &self.streams.output_limit
        if stream.is_endless:
            must_wait = endless_must_wait(limit, stream.sent < stream.response.size)
        else:
            must_wait = calls_must_wait(limit)
        if not must_wait and self.streams.has_open_window(stream):
            return False
        limit.was_full |= must_wait
        limit.has_blocked = stream.is_blocked = True
        return True

    @property
    def has_second_message(self):
        cdef Stream *stream = self.stream
        return stream != NULL and (stream.message_count > 1 or (
            stream.message_count == 1 and stream.scanned < stream.body.size))

    @property
    def unread_bytes(self):
        return 0 if self.stream == NULL else self.stream.body.size - self.stream.taken

    @property
    def unsent_bytes(self):
        return 0 if self.stream == NULL else self.stream.response.size - self.stream.sent

    def trust_authority(self):
        self.streams.trusted_host.size = 0
        if buffer_append(&self.streams.trusted_host, PyBytes_AS_STRING(self.authority),
                         PyBytes_GET_SIZE(self.authority)) < 0:
            raise MemoryError

    def allow_silence(self):
        if self.stream != NULL:
            self.stream.may_be_silent = True

    def set_endless(self):
        self.leave_busy()
        if self.stream != NULL and not self.stream.closed:
            self.stream.is_endless = True
            count_memory(self.streams, self.stream)

    cdef void leave_busy(self) noexcept:
        if self.is_busy:
            self.is_busy = False
            self.streams.busy_calls -= 1

    def next_message(self):
        cdef Stream *stream = self.stream
        cdef Message message
        cdef char[UNPACK_TEXT_BYTES] text
        cdef int code
        cdef bytes taken
        if stream == NULL:
            return None
        if work_must_wait(&self.streams.work_limit, stream):
            link_append(&self.streams.decompress_wait, &stream.decompress_wait)
            self.streams.wake()
            return None
        stream.may_decompress = False
        if not stream_take(stream, &message):
            return None
        if message.compressed:
            code = work_decompress(
                &self.streams.work_limit, stream, &message, stream.message_bytes_max, text)
            if code:
                drop_decompressed()
                raise decompression_error(code, text)
        taken = PyBytes_FromStringAndSize(<const char *>message.data, message.size)
        drop_decompressed()
        stream_trim(stream)
        self.streams.update_window(stream)
        self.streams.wake()
        return taken

    @property
    def next_is_compressed(self):
        cdef Stream *stream = self.stream
        return stream != NULL and stream.taken != stream.scanned and stream_next_is_compressed(stream)

    def take_compressed(self):
        cdef Stream *stream = self.stream
        cdef Message message
        cdef bytes taken
        if stream == NULL or not stream_take(stream, &message):
            return b""
        taken = PyBytes_FromStringAndSize(<const char *>message.data, message.size)
        stream_trim(stream)
        self.streams.update_window(stream)
        self.streams.wake()
        return taken

    def take_body(self):
        cdef Stream *stream = self.stream
        cdef bytes taken
        if stream == NULL or stream.body.size == 0:
            return b""
        taken = PyBytes_FromStringAndSize(<const char *>stream.body.data, stream.body.size)
        buffer_recycle(&stream.body)
        self.streams.update_window(stream)
        self.streams.wake()
        return taken

    def take_messages(self):
        cdef Stream *stream = self.stream
        cdef bytes taken
        if stream == NULL or stream.taken == stream.scanned:
            return b""
        taken = PyBytes_FromStringAndSize(
            <const char *>stream.body.data + stream.taken, stream.scanned - stream.taken)
        stream.taken = stream.scanned
        stream_trim(stream)
        self.streams.update_window(stream)
        self.streams.wake()
        return taken

    def send_data(self, bytes data not None, *, bint encoded):
        cdef Stream *stream = self.stream
        cdef int coding
        if stream == NULL or stream.finished or not data or self.method == b"HEAD":
            return
        if buffer_append(&stream.response, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data)) < 0:
            raise MemoryError
        self.streams.output_limit.unsent_bytes += PyBytes_GET_SIZE(data)
        count_memory(self.streams, stream)
        coding = stream.response_coding if encoded else 0
        self.begin(begin_headers(coding), begin_count(stream, coding))
        self.streams.wake()

    cdef int send_parts(self, Slice head, Slice body) except -1:
        cdef Stream *stream = self.stream
        if stream == NULL or stream.finished:
            return 0
        if buffer_append(&stream.response, head.data, head.size) < 0 or buffer_append(&stream.response, body.data, body.size) < 0:
            raise MemoryError
        self.streams.output_limit.unsent_bytes += head.size + body.size
        count_memory(self.streams, stream)
        self.begin(NULL, 0)
        self.streams.wake()
        return 0

    def send_head(self, int status, object headers):
        cdef Stream *stream = self.stream
        cdef nghttp2_nv[RESPONSE_HEADERS_MAX] begin
        if stream == NULL or stream.finished or stream.response_begun:
            return
        self.put_head(&stream.trailers, status, headers)
        self.begin(begin, set_plain_headers(begin, &stream.trailers))
        self.streams.wake()

    def end_response(self, *, bint complete=True):
        cdef Stream *stream = self.stream
        if stream == NULL or stream.finished or not stream.response_begun:
            return
        stream.finished, stream.broken = complete, not complete
        self.begin(NULL, 0)
        self.streams.abandon_request(stream)
        self.streams.wake()

    def send_message(self, bytes message not None, *, bint compressed=False):
        cdef Stream *stream = self.stream
        cdef Message compressed_message = [
            <const uint8_t *>PyBytes_AS_STRING(message), PyBytes_GET_SIZE(message), compressed]
        cdef int found
        if stream == NULL or stream.finished:
            return
        if compressed and stream.response_coding == 0:
            raise ValueError("the client does not accept this encoding")
        if not compressed:
            found = work_compress(&self.streams.work_limit, stream, &compressed_message)
            if found < 0:
                raise MemoryError
            compressed_message.compressed = found > 0
        if stream_respond(stream, compressed_message.compressed, compressed_message.data,
                          compressed_message.size) < 0:
            raise MemoryError
        self.streams.output_limit.unsent_bytes += PREFIX_BYTES + compressed_message.size
        count_memory(self.streams, stream)
        # The headers say that messages may be compressed; each message has its own flag.
        self.begin(begin_headers(stream.response_coding),
                   begin_count(stream, stream.response_coding))
        self.streams.wake()

    def send_part(self, bytes message not None, size_t start, size_t size, *, bint compressed):
        cdef Stream *stream = self.stream
        cdef size_t whole = PyBytes_GET_SIZE(message), before
        cdef uint8_t[PREFIX_BYTES] prefix
        if stream == NULL or stream.finished or start >= whole:
            return
        # Reserve the rest now, since growing the buffer would copy it.
        if buffer_reserve(&stream.response, PREFIX_BYTES + whole - start) < 0:
            raise MemoryError
        before = stream.response.size
        stream_prefix(prefix, compressed, whole)
        buffer_append(&stream.response, prefix, 0 if start else PREFIX_BYTES)
        buffer_append(&stream.response, PyBytes_AS_STRING(message) + start,
                      min(size, whole - start))
        self.streams.output_limit.unsent_bytes += stream.response.size - before
        count_memory(self.streams, stream)
        self.begin(begin_headers(stream.response_coding),
                   begin_count(stream, stream.response_coding))
        self.streams.wake()

    def finish(self, int code=0, str message not None="", object trailers=()):
        cdef Stream *stream = self.stream
        cdef bytes text
        if stream == NULL or stream.finished:
            return
        if code or message or trailers or not stream.response_begun:
            text = message.encode("utf-8", "replace")
            if add_status(&stream.trailers, code, text, PyBytes_GET_SIZE(text)) < 0:
                raise MemoryError
            add_pairs(&stream.trailers, trailers)
        if finish_grpc(self.streams, stream, 200) < 0:
            raise MemoryError
        self.streams.wake()

    def respond(self, int status, object headers, bytes body not None):
        cdef Stream *stream = self.stream
        cdef nghttp2_nv[RESPONSE_HEADERS_MAX] begin
        if stream == NULL or stream.finished:
            return
        self.put_head(&stream.trailers, status, headers)
        if self.method == b"HEAD":
            body = b""
        if buffer_append(&stream.response, PyBytes_AS_STRING(body), PyBytes_GET_SIZE(body)) < 0:
            raise MemoryError
        self.streams.output_limit.unsent_bytes += stream.response.size
        count_memory(self.streams, stream)
        stream.finished = True
        self.begin(begin, set_plain_headers(begin, &stream.trailers))
        self.streams.abandon_request(stream)
        self.streams.wake()

    cdef int put_head(self, Buffer *pairs, int status, object headers) except -1:
        cdef char[16] digits
        cdef int digits_size = snprintf(digits, sizeof(digits), "%d", status)
        if pairs_append(pairs, b":status", 7, digits, digits_size) < 0:
            raise MemoryError
        if self.added_headers:
            headers = [*headers, *[pair for pair in self.added_headers if pair not in headers]]
        return add_pairs(pairs, headers)

    cdef int begin(self, const nghttp2_nv *headers, size_t count) except -1:
        """Send the headers unless they were sent already, and continue sending the response."""
        cdef Stream *stream = self.stream
        cdef bint with_data = stream.response.size > 0 or not stream.finished
        cdef int failed
        if stream.response_begun:
            failed = self.streams.resume_data(stream)
        else:
            failed = self.streams.submit(stream, headers, count, with_data)
        if failed < 0:
            raise MemoryError
        return 0

    cdef void detach(self) noexcept:
        self.leave_busy()
        self.ended_before = self.stream.ended
        self.failed_before = self.stream.failed
        self.stream = NULL


cdef Call make_call(Streams streams, Stream *stream):
    cdef Call call = Call.__new__(Call)
    cdef const char *text = <const char *>stream.headers.data
    call.streams = streams
    call.stream = stream
    call.is_busy = True
    streams.busy_calls += 1
    call.encoding = coding_name(stream.coding).decode()
    call.response_encoding = coding_name(stream.response_coding).decode()
    call.is_grpc = stream.grpc
    call.path = (text + stream.path.offset)[:stream.path.size]
    call.method = (text + stream.method.offset)[:stream.method.size]
    call.timeout_ns = None if stream.timeout_ns == NO_TIMEOUT else stream.timeout_ns
    call.headers = list_headers(&stream.headers)
    call.authority = (header_of(&stream.headers, b":authority")
                      or header_of(&stream.headers, b"host"))
    call.needs_check = stream.needs_check
    stream.call_bytes = CALL_BYTES + HEADER_COPIES * stream.headers.size
    stream.path.size = stream.method.size = stream.content_type.size = stream.encoding.size = 0
    buffer_recycle(&stream.headers)
    count_memory(streams, stream)
    return call


cdef Stream *release_stream(Call call) noexcept:
    cdef Stream *stream = call.stream
    if stream == NULL or stream.finished or stream.failed or not stream.response_begun:
        return NULL
    call.detach()
    link_remove(&stream.changed)
    stream.call, stream.call_bytes = NULL, 0
    stream.dispatched = stream.is_blocked = stream.is_endless = False
    count_memory(call.streams, stream)
    Py_DECREF(call)
    return stream


cdef Call take_stream(Streams streams, Source *source):
    cdef Stream *stream = streams.take_back(source)
    cdef Call call
    if stream == NULL:
        raise MemoryError
    call = make_call(streams, stream)
    Py_INCREF(call)
    stream.call, stream.dispatched = <PyObject *>call, True
    return call
