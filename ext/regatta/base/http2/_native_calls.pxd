"""Passes calls to the NativeHandler, in libnghttp2's callbacks and at the end of a batch.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from cpython.object cimport PyObject
from libc.stdint cimport uint8_t
from libc.string cimport memcpy

from regatta.base.http2._coding cimport UNPACK_TEXT_BYTES, decompression_cost
from regatta.base.http2._flow_control cimport flow_reserve
from regatta.base.http2._grpc cimport INTERNAL, RESOURCE_EXHAUSTED
from regatta.base.http2._handler cimport (
    BATCHED, ERROR, FALLBACK, PENDING, SET_ASIDE, Reply, reply_begin, reply_end,
)
from regatta.base.http2._linked_list cimport link_alone, link_append, link_remove
from regatta.base.http2._output_limit cimport calls_must_wait
from regatta.base.http2._responses cimport send_error, send_grpc_error, with_outcome
from regatta.base.http2._stream cimport (
    PREFIX_BYTES, Message, Stream, stream_prefix, stream_take, stream_text,
)
from regatta.base.http2._streams cimport Streams, count_memory
from regatta.base.http2._work_limit cimport (
    NATIVE_UNPACKED_BYTES_MAX, drop_decompressed, work_compress, work_count, work_count_read, work_decompress,
)
from regatta.base.wire._buffer cimport BUFFER_KEPT_BYTES, buffer_free, buffer_reserve, buffer_resize


cdef inline int serve_native(Streams streams, Stream *stream) noexcept nogil:
    """Pass the call to the handler."""
    cdef char[UNPACK_TEXT_BYTES] text
    cdef Message message
    cdef Reply reply
    cdef int code = 0, failed
    if not stream.grpc:
        return serve_plain(streams, stream)
    stream_take(stream, &message)
    if message.compressed:
        if decompression_cost(stream.coding, message.size) > NATIVE_UNPACKED_BYTES_MAX:
            return decline(streams, stream)
        code = work_decompress(
            &streams.work_limit, stream, &message, NATIVE_UNPACKED_BYTES_MAX, text)
    else:
        work_count(&streams.work_limit, message.size)
    if code == RESOURCE_EXHAUSTED:
        failed = decline(streams, stream)
    elif code:
        failed = send_grpc_error(streams, stream, 200, with_outcome(stream, code), text)
    elif buffer_reserve(&stream.response, PREFIX_BYTES) < 0:
        failed = -1
    else:
        reply_begin(&reply, <PyObject *>streams, stream)
        failed = finish_native(
            streams, stream, &reply, ask_handler(streams, stream, &message, &reply))
    if message.compressed:
        drop_decompressed()
    return failed


cdef inline int serve_plain(Streams streams, Stream *stream) noexcept nogil:
    """Pass a plain HTTP request to the handler."""
    cdef Reply reply
    work_count(&streams.work_limit, stream.body.size)
    if buffer_reserve(&stream.response, PREFIX_BYTES) < 0:
        return -1
    reply_begin(&reply, <PyObject *>streams, stream)
    return finish_native(streams, stream, &reply, ask_handler_plain(streams, &reply))


cdef inline int respond_to_batched(Streams streams) noexcept nogil:
    """Call on_batched for each batched call."""
    cdef Stream *stream
    cdef Reply reply
    while not link_alone(&streams.batched):
        stream = <Stream *>streams.batched.after.owner
        link_remove(&stream.postponed)
        if calls_must_wait(&streams.output_limit):
            stream.taken = 0        # on_call will be called again
            link_append(&streams.postponed, &stream.postponed)
            continue
        reply_begin(&reply, <PyObject *>streams, stream)
        if finish_native(streams, stream, &reply, ask_handler_again(streams, stream, &reply)) < 0:
            streams.broken = True
    return 0


cdef inline int finish_native(Streams streams, Stream *stream, Reply *reply,
                              int outcome) noexcept nogil:
    """Process the handler's result, and return the response's memory to the stream."""
    reply_end(reply)
    if reply.cost:
        work_count_read(&streams.work_limit, reply.cost)
    if outcome == BATCHED:
        stream.batch_index = reply.batch_index
        link_append(&streams.batched, &stream.postponed)
        return 0
    if outcome == FALLBACK:
        return decline(streams, stream)
    if outcome == ERROR:
        return send_error(streams, stream, 500, INTERNAL, b"internal error")
    if outcome == PENDING:
        stream.slot = reply.slot
        streams.abandon_request(stream)
        return 0
    if outcome == SET_ASIDE:
        stream.slot, stream.taken = reply.slot, 0
        count_memory(streams, stream)
        return 0
    if not stream.grpc:
        return send_plain(streams, stream, reply.data, reply.size, reply.status, reply.message)
    if reply.status:
        return send_grpc_error(streams, stream, 200, reply.status, reply.message)
    return send_native(streams, stream, reply)


cdef inline int send_native(Streams streams, Stream *stream, Reply *reply) noexcept nogil:
    """Send the response in the reply."""
    cdef Message message = [reply.data, reply.size, False]
    cdef int is_compressed = work_compress(&streams.work_limit, stream, &message)
    if is_compressed < 0:
        return -1
    if is_compressed:
        memcpy(reply.data, message.data, message.size)      # the compressed message is shorter
        stream.is_compressed = True
    stream_prefix(stream.response.data, is_compressed, message.size)
    stream.response.size = PREFIX_BYTES + message.size
    stream.finished = True
    streams.output_limit.unsent_bytes += stream.response.size
    if stream.response.capacity > BUFFER_KEPT_BYTES:
        buffer_resize(&stream.response, stream.response.size)  # frees unused memory
    if stream.body.capacity > BUFFER_KEPT_BYTES:
        stream.taken = stream.scanned = 0
        buffer_free(&stream.body)
        if flow_reserve(&streams.flow_control, streams.h2, stream, 0):
            streams.output_due = True
    count_memory(streams, stream)
    streams.submit_native(stream)
    return 0


cdef inline int send_plain(Streams streams, Stream *stream, const uint8_t *message, size_t size,
                           int code, const char *text) noexcept nogil:
    """Send the handler's message or error as the response to a plain HTTP request."""
    if streams.handler.write_plain(stream, message, size, code, text) < 0:
        return -1
    stream.finished = True
    streams.output_limit.unsent_bytes += stream.response.size
    streams.abandon_request(stream)
    streams.submit_native(stream)
    return 0


cdef inline int decline(Streams streams, Stream *stream) noexcept nogil:
    """Pass a call to Python that the handler has declined."""
    stream.taken = 0
    stream.native = False
    stream.dispatched = True
    streams.notify(stream)
    return 0


cdef inline int ask_handler(Streams streams, const Stream *stream, const Message *message,
                            Reply *reply) noexcept nogil:
    # If on_call raises an exception, Python's unraisable hook logs it and the result is 0, ERROR.
    streams.handler_asked = True
    return streams.handler.on_call(<const char *>stream_text(stream, stream.path),
                                   stream.path.size, message.data, message.size, reply)


cdef inline int ask_handler_plain(Streams streams, Reply *reply) noexcept nogil:
    streams.handler_asked = True
    return streams.handler.on_plain(reply)      # as in ask_handler


cdef inline int ask_handler_again(Streams streams, const Stream *stream,
                                  Reply *reply) noexcept nogil:
    return streams.handler.on_batched(stream.batch_index, reply)      # as in ask_handler
