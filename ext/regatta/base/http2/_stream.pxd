"""The state of a stream: its request and its response. This module does not use libnghttp2."""
from cpython.object cimport PyObject
from libc.stdint cimport int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, strlen

from regatta.base.http2._header_pairs cimport Span, pairs_append
from regatta.base.http2._linked_list cimport Link
from regatta.base.wire._buffer cimport Buffer

cdef enum:
    STREAM_BYTES = 1024         # memory of a stream without its buffers, including libnghttp2's
    PREFIX_BYTES = 5            # of a gRPC message: one byte of flags, four of size

cdef struct Message:            # of a request; borrowed
    const uint8_t *data
    size_t size
    bint compressed             # in the encoding that grpc-encoding named

cdef enum Scan:                 # result of stream_scan
    SCAN_FINE = 0
    SCAN_TOO_LARGE = 1          # the message is over the limit; partial_bytes is its size
    SCAN_COMPRESSED = 2
    SCAN_BAD_FLAG = 3

cdef enum:
    FAULT_TEXT_BYTES = 96

cdef struct Stream
cdef struct Source              # base of objects that send messages to streams without a Call

ctypedef void (*SourceEvent)(Source *source) noexcept nogil

cdef struct Source:             # its functions must not call libnghttp2
    SourceEvent on_closed       # the stream is closed, and about to be freed
    SourceEvent on_sent         # all messages so far are sent
    # The remaining fields belong to Streams, see attach. A stream is idle while it has nothing to
    # send: its Stream is then freed, and only these fields remain.
    Stream *stream              # NULL while it is idle
    Link idle                   # in Streams.idle
    int32_t id

cdef struct Stream:
    # The fields needed to send a message to a waiting stream come first, in as few cache lines as
    # possible. Invariant of the response: sent <= response.size.
    int32_t id
    bint data_deferred          # libnghttp2 waits for nghttp2_session_resume_data
    Buffer response
    size_t sent
    Source *source              # sends the messages of a stream without a Call, or NULL
    size_t moved_bytes          # bytes received and sent

    Link live                   # in Streams.live, the list of all streams
    Link changed                # in Streams.changed, if Python must be notified
    # In Streams.postponed, if the call waits for the output limit or for a later iteration of the
    # event loop, or in Streams.batched until the input batch ends.
    Link postponed
    Link responded  # in Streams.responded, if libnghttp2 has not been given the response
    Link window_wait            # in FlowControl.waiting, if it waits for memory for a large request
    Link decompress_wait        # in Streams.decompress_wait, if a message waits to be decompressed
    bint may_decompress         # may decompress in this iteration, regardless of the limit
    PyObject *call              # owned reference to the Call, or NULL
    size_t batch_index          # Reply.batch_index of a batched call
    Stream **slot               # the handler's pointer to the stream of a pending call
    bint grpc
    bint native                 # the native handler is called once the request is complete
    bint dispatched             # passed to Python, as a Call
    bint ended                  # the request side has ended
    bint failed                 # the session has sent an error, or the peer has reset the stream
    bint finished               # the response is complete
    bint closed                 # closed by libnghttp2
    bint headers_overflow
    bint needs_check            # Python must check its origin, host or maximum age

    # The request's headers and pseudo-headers, as pairs; the spans are positions in this buffer.
    Buffer headers
    size_t header_list_bytes    # as HTTP/2 counts them, with 32 bytes more for each
    Span method, path, authority, authorization
    Span content_type, encoding, timeout, content_length
    size_t announced_bytes      # the body's content-length, at most just over the limit
    int coding                  # of requests, from grpc-encoding
    int response_coding         # of responses: the same if the client accepts it
    int64_t timeout_ns          # NO_TIMEOUT when the client gave none
    int64_t set_aside_ns        # when the native handler first set the call aside, or 0
    int wait_count              # how often it has waited for the disk
    uint64_t confirmed_group    # whose leader has confirmed that the call may read here, or 0
    int route, route_options    # the native handler's notes on a plain HTTP request

    # The request's body. Invariant: taken <= scanned <= body.size.
    Buffer body
    size_t taken                # processed bytes
    size_t scanned              # gRPC: the beginning of the first incomplete message
    size_t partial_bytes        # gRPC: size of that message, 0 while its prefix is incomplete
    size_t message_bytes_max    # gRPC: the limit on one message
    uint32_t message_count      # gRPC: total number of complete messages
    size_t discarded_bytes      # received after the response was complete
    size_t reserved_bytes       # reserved from the connection's memory for large requests

    bint response_begun
    bint is_compressed          # the message of a native handler
    bint data_forgotten         # libnghttp2 needs the response's data provider again
    bint broken                 # the response cannot be completed, so the stream must be reset
    Buffer trailers             # as pairs, empty for grpc-status 0; for plain HTTP, the headers

    # Memory accounting, by the full capacity of buffers, and progress.
    size_t call_bytes           # estimated memory of its Python objects
    size_t counted_bytes        # its part of Streams.held_bytes
    bint is_endless             # a long-lived stream
    size_t endless_bytes        # its part of Streams.endless_bytes
    size_t endless_unsent_bytes  # its part of OutputLimit.endless_bytes
    size_t marked_bytes         # moved_bytes at the time marked_s
    double marked_s             # time of the last progress or change of phase; 0.0 for never
    int phase                   # what the stream waited for at that time, see _timeouts
    bint may_be_silent          # there is no time limit between messages
    bint is_blocked             # its call waits until it is writable

# Return a stream from the pool; NULL if there is no memory.
cdef Stream *stream_new(int32_t stream_id) noexcept nogil
# Free most streams in the pool.
cdef void streams_trim() noexcept nogil
# Return a stream to the pool. It must be in no list and hold no reference.
cdef void stream_free(Stream *stream) noexcept nogil

cdef inline const uint8_t *stream_text(const Stream *stream, Span span) noexcept nogil:
    return stream.headers.data + span.offset


cdef inline bint stream_equals(const Stream *stream, Span span, const char *text) noexcept nogil:
    """Return whether a header's value is *text*."""
    return span.size == strlen(text) and memcmp(stream_text(stream, span), text, span.size) == 0


cdef inline int stream_header(Stream *stream, const uint8_t *name, size_t name_size,
                              const uint8_t *value, size_t value_size) noexcept nogil:
    """Store a header of the request, and the position of its value if the session needs it.

    Returns -1 if there is no memory.
    """
    cdef Span span
    if pairs_append(&stream.headers, name, name_size, value, value_size) < 0:
        return -1
    span.offset = <uint32_t>(stream.headers.size - value_size)
    span.size = <uint32_t>value_size
    if name_size == 5 and memcmp(name, b":path", 5) == 0:
        stream.path = span
    elif name_size == 7 and memcmp(name, b":method", 7) == 0:
        stream.method = span
    elif name_size == 12 and memcmp(name, b"content-type", 12) == 0:
        stream.content_type = span
    elif name_size == 12 and memcmp(name, b"grpc-timeout", 12) == 0:
        stream.timeout = span
    elif name_size == 13 and memcmp(name, b"grpc-encoding", 13) == 0:
        stream.encoding = span
    elif name_size == 13 and memcmp(name, b"authorization", 13) == 0:
        if stream.authorization.size == 0:      # the first one counts
            stream.authorization = span
    elif name_size == 14 and memcmp(name, b"content-length", 14) == 0:
        stream.content_length = span
    elif (name_size == 10 and memcmp(name, b":authority", 10) == 0
            or name_size == 4 and memcmp(name, b"host", 4) == 0 and stream.authority.size == 0):
        stream.authority = span
    # Headers that only browsers send, and one that makes a call wait, which needs Python.
    elif (name_size == 6 and memcmp(name, b"origin", 6) == 0
            or name_size == 14 and memcmp(name, b"sec-fetch-site", 14) == 0
            or name_size == 20 and memcmp(name, b"regatta-min-revision", 20) == 0):
        stream.needs_check = True
    return 0


# Add received bytes to the body and find the messages in them.
# Returns -1 when there is no memory.
cdef int stream_receive(Stream *stream, const uint8_t *data, size_t size) noexcept nogil
cdef Scan stream_scan(Stream *stream) noexcept nogil
# Return the gRPC code for a failed scan, and write the reason to *text*, which has
# FAULT_TEXT_BYTES.
cdef int stream_fault(const Stream *stream, int scan, char *text) noexcept nogil

# Point *message* at the next complete message, without prefix, and count it as taken.
# Returns False if there is none. The bytes stay until the next call on this stream's body.
cdef bint stream_take(Stream *stream, Message *message) noexcept nogil
# Return whether the next message is complete and compressed.
cdef inline bint stream_next_is_compressed(const Stream *stream) noexcept nogil:
    return stream.taken < stream.scanned and stream.body.data[stream.taken] != 0
# Drop headers that a native call does not need, if they take much memory.
cdef void stream_slim(Stream *stream) noexcept nogil
# Free the memory of the part of the response that was sent, if it is large.
cdef void stream_compact(Stream *stream) noexcept nogil
# Drop the taken part of the body.
cdef void stream_trim(Stream *stream) noexcept nogil

cdef inline void stream_prefix(uint8_t *prefix, bint compressed, size_t size) noexcept nogil:
    """Write the five-byte prefix of a message of *size* bytes."""
    prefix[0] = compressed
    prefix[1] = <uint8_t>(size >> 24)
    prefix[2] = <uint8_t>(size >> 16)
    prefix[3] = <uint8_t>(size >> 8)
    prefix[4] = <uint8_t>size


# Append one message with its prefix to the response. Returns -1 when there is no memory.
cdef int stream_respond(Stream *stream, bint compressed, const void *message,
                        size_t size) noexcept nogil
