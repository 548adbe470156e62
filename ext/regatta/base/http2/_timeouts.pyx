from regatta.base import limits

from regatta.base.http2._linked_list cimport link_alone

cdef enum:
    # The share of the held bytes that must be received or sent to count as progress: of a stream,
    # and of a connection.
    STREAM_SHARE = 16
    CONNECTION_SHARE = 64

# What a stream waits for.
cdef enum:
    HANDLER = 0                 # the handler, which has time limits of its own
    READER = 1                  # the client, to read the response
    QUEUE = 2                   # other calls of its connection
    SENDER = 3                  # the client, to send the request

cdef double headers_s_max = limits.headers_s_max
cdef double request_idle_s_max = limits.request_idle_s_max
cdef double response_idle_s_max = limits.response_idle_s_max
cdef double response_idle_tight_s_max = limits.response_idle_tight_s_max
cdef double queue_s_max = limits.queue_s_max


cdef double progress_idle_s(Progress *progress, size_t held_bytes, double now) noexcept nogil:
    if (progress.marked_s == 0.0 or progress.moved_bytes - progress.marked_bytes
            >= max(held_bytes // CONNECTION_SHARE, <size_t>1)):
        progress.marked_bytes, progress.marked_s = progress.moved_bytes, now
    return now - progress.marked_s


cdef int phase_of(const Stream *stream) noexcept nogil:
    if stream.finished or stream.sent < stream.response.size:
        return READER
    if not link_alone(&stream.window_wait) or not link_alone(&stream.postponed):
        return QUEUE
    if stream.ended or (stream.may_be_silent and stream.scanned == stream.body.size):
        return HANDLER
    return SENDER


cdef Timeout check_timeout(Stream *stream, double now, double progress_s, bint tight) noexcept nogil:
    cdef size_t held = stream.response.size - stream.sent + stream.body.size
    cdef int phase = phase_of(stream)
    cdef double idle_s
    if (phase != stream.phase or stream.marked_s == 0.0
            or stream.moved_bytes - stream.marked_bytes >= max(held // STREAM_SHARE, <size_t>1)):
        stream.phase, stream.marked_bytes, stream.marked_s = phase, stream.moved_bytes, now
        return IN_TIME
    idle_s = now - stream.marked_s
    if phase == READER:
        return RESPONSE_TIMEOUT if idle_s >= (
            response_idle_tight_s_max if tight else response_idle_s_max) else IN_TIME
    if phase == SENDER:
        return REQUEST_TIMEOUT if idle_s >= request_idle_s_max else IN_TIME
    if phase == QUEUE and (idle_s >= queue_s_max or (
            idle_s >= response_idle_s_max and now - progress_s >= response_idle_s_max)):
        return QUEUE_TIMEOUT
    return IN_TIME
