"""Inbound flow control: grants the windows of streams, within the memory that a connection may use.

Invariant: the received part of a stream's request and the open window together have at most
WINDOW_BYTES plus the bytes that the stream has reserved from the connection's memory for large
requests.

All functions are inline, to be compiled into the module that links libnghttp2. Those that return a
bint return whether a WINDOW_UPDATE must be sent.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int32_t

from regatta.base.http2._budget cimport budget_is_tight, process_budget
from regatta.base.http2._linked_list cimport Link, link_alone, link_append, link_init, link_remove
from regatta.base.http2._nghttp2_h cimport (
    nghttp2_session, nghttp2_session_get_stream_local_window_size, nghttp2_submit_window_update,
)
from regatta.base.http2._stream cimport Stream
from regatta.base.http2._window cimport WINDOW_BYTES, lacks_window, wanted_bytes

cdef struct FlowControl:
    Link waiting                    # streams that wait for memory, linked by *window_wait*
    size_t large_bytes_max          # memory for large requests
    size_t large_bytes_left         # the free part of it


cdef inline void flow_init(FlowControl *flow, size_t large_bytes_max) noexcept nogil:
    link_init(&flow.waiting, NULL)
    flow.large_bytes_max = flow.large_bytes_left = large_bytes_max


cdef inline bint flow_update(FlowControl *flow, nghttp2_session *h2, Stream *stream) noexcept nogil:
    """Increase the peer's window if possible, after data was received or taken."""
    cdef size_t held = stream.body.size - stream.taken
    cdef size_t opened = opened_bytes(h2, stream)
    cdef size_t wanted, increase
    cdef bint is_due = flow_reserve(
        flow, h2, stream, max(held + opened, <size_t>WINDOW_BYTES) - WINDOW_BYTES)
    wanted = wanted_bytes(stream, held)
    if stream.ended or wanted <= held + opened:
        return is_due
    increase = wanted - held - opened
    if wanted > WINDOW_BYTES:
        link_append(&flow.waiting, &stream.window_wait)
        return flow_grant(flow, h2) or is_due
    # A smaller increase is not worth a frame, unless the peer needs it to complete a message.
    if increase >= WINDOW_BYTES // 2 or lacks_window(stream, opened):
        return open_window(h2, stream, increase) or is_due
    return is_due


cdef inline bint flow_reserve(FlowControl *flow, nghttp2_session *h2, Stream *stream,
                              size_t size) noexcept nogil:
    """Set the memory that the stream has reserved; an increase must be available."""
    cdef bint freed = size < stream.reserved_bytes
    flow.large_bytes_left += stream.reserved_bytes
    flow.large_bytes_left -= size
    stream.reserved_bytes = size
    return freed and flow_grant(flow, h2)


cdef inline bint flow_grant(FlowControl *flow, nghttp2_session *h2) noexcept nogil:
    """Grant free memory to the waiting streams, in order."""
    cdef Stream *stream
    cdef size_t held, opened, wanted
    cdef bint is_due = False
    while not link_alone(&flow.waiting):
        stream = <Stream *>flow.waiting.after.owner
        held = stream.body.size - stream.taken
        opened = opened_bytes(h2, stream)
        wanted = wanted_bytes(stream, held)
        if wanted - WINDOW_BYTES > flow.large_bytes_left + stream.reserved_bytes:
            break
        if (flow.large_bytes_left + stream.reserved_bytes < flow.large_bytes_max
                and budget_is_tight(process_budget())):
            break                   # under memory pressure, only one stream may have a reservation
        link_remove(&stream.window_wait)
        if wanted > held + opened:
            is_due = flow_reserve(flow, h2, stream, wanted - WINDOW_BYTES) or is_due
            is_due = open_window(h2, stream, wanted - held - opened) or is_due
    return is_due


cdef inline size_t opened_bytes(nghttp2_session *h2, const Stream *stream) noexcept nogil:
    """Return the size of the stream's open window."""
    if stream.ended or h2 == NULL:
        return 0
    return max(nghttp2_session_get_stream_local_window_size(h2, stream.id), 0)


cdef inline bint open_window(nghttp2_session *h2, const Stream *stream,
                             size_t increase) noexcept nogil:
    if h2 == NULL:
        return False
    # This only fails if there is no memory. Then the peer waits until its request times out.
    nghttp2_submit_window_update(h2, 0, stream.id, <int32_t>increase)
    return True
