"""The streams of an HTTP/2 connection on the server side."""
from libc.stdint cimport int32_t, uint8_t, uint32_t

from regatta.base.http2._abuse_limits cimport AbuseLimits
from regatta.base.http2._budget cimport Budget
from regatta.base.http2._flow_control cimport FlowControl
from regatta.base.http2._frame_checks cimport FrameChecks
from regatta.base.http2._handler cimport NativeHandler, Responder
from regatta.base.http2._linked_list cimport Link
from regatta.base.http2._nghttp2_h cimport nghttp2_frame, nghttp2_nv, nghttp2_session
from regatta.base.http2._output_limit cimport OutputLimit
from regatta.base.http2._plain_responses cimport PlainIndexes
from regatta.base.http2._request_cache cimport RequestCache
from regatta.base.http2._scheduler cimport Scheduler
from regatta.base.http2._short_responses cimport ResponseBlocks
from regatta.base.http2._stream cimport STREAM_BYTES, Source, Stream
from regatta.base.http2._timeouts cimport Progress
from regatta.base.http2._work_limit cimport WorkLimit
from regatta.base.wire._buffer cimport Buffer

cdef class Streams(Responder):
    # The connection.
    cdef nghttp2_session *h2            # NULL after close()
    cdef bint output_due                # libnghttp2 may have something to send
    cdef bint input_closed              # no more input is processed; remaining output is sent
    cdef bint draining                  # the first GOAWAY is sent, without a last stream
    cdef bint drained                   # the final GOAWAY is queued or sent, with the last stream
    cdef bint broken                    # the connection is no longer usable
    cdef size_t consumed_bytes          # of the connection's window, by the current input
    cdef Buffer ready                   # frames that are sent before libnghttp2's output
    cdef size_t ready_bytes             # size of *ready* when it was last taken
    cdef int32_t overflown_id           # a stream whose window the peer has made too large, or 0
    cdef RequestCache request_cache
    cdef ResponseBlocks response_blocks
    cdef PlainIndexes plain_indexes

    # Limits.
    cdef AbuseLimits abuse_limits
    cdef FlowControl flow_control
    cdef FrameChecks frame_checks
    cdef OutputLimit output_limit
    cdef Progress progress
    cdef WorkLimit work_limit

    # Its streams: the heads of lists, linked by the members of the same names, and their memory.
    cdef Link live, changed, postponed, decompress_wait, responded
    cdef Link batched                   # linked by *postponed*
    cdef Link new_calls                 # calls that wait for busy_calls_max, linked by *changed*
    cdef Link resting                   # have a source and nothing to send, linked by *postponed*
    cdef Link idle                      # sources of idle streams
    cdef Stream *latest                 # the last result of find(), or NULL
    cdef Stream *incoming               # the stream whose headers are being received, or NULL
    cdef Py_ssize_t call_count
    cdef Py_ssize_t outstanding_count   # streams with a complete request
    cdef int busy_calls                 # calls that Python is handling, except long-lived streams
    cdef size_t held_bytes              # counting the full capacity of their buffers
    cdef size_t endless_bytes           # the part that long-lived streams hold, except for unread requests
    cdef size_t budgeted_received, budgeted_unsent      # as counted in the process's budget

    # The client, and the handler.
    cdef bint checks_hosts              # Python must check calls for untrusted hosts
    cdef Buffer trusted_host            # the last authority that was accepted as this node
    cdef NativeHandler handler
    cdef bint handler_asked             # on_call was called since the last on_batch_end

    # The owner, a Session.
    cdef object session                 # a weak reference
    cdef object on_output
    cdef Scheduler scheduler            # shared by all sessions, or None
    cdef bint is_running                # the session is running, and will process new output itself
    cdef bint is_notified               # on_output was called, and output() was not called since
    cdef bint is_queued                 # the scheduler will resume the session

    # Call on_output if there is output, and queue the session for postponed work, unless it is
    # running.
    cdef int wake(self) except -1
    cdef int queue_up(self) except -1
    cdef bint has_postponed(self) noexcept nogil
    # Free libnghttp2's session and all streams; those with a Call stay in *changed*.
    cdef void close(self) noexcept

    # Bytes in and out.
    cdef int receive(self, const uint8_t *data, size_t size) noexcept nogil
    cdef int reset_overflown(self) noexcept nogil
    cdef bytes take_ready(self)
    cdef bytes take_output(self, size_t bytes_max)
    cdef int collect_output(self, size_t bytes_max) noexcept nogil
    cdef void update_output_limit(self) noexcept nogil

    # Called by libnghttp2, through _callbacks.
    cdef Stream *find(self, int32_t stream_id) noexcept nogil
    cdef int headers_begun(self, int stream_id) noexcept nogil
    cdef int header_received(self, Stream *stream, const uint8_t *name, size_t name_size,
                             const uint8_t *value, size_t value_size) noexcept nogil
    cdef int data_received(self, Stream *stream, bint last, const uint8_t *data,
                           size_t size) noexcept nogil
    cdef int frame_received(self, const nghttp2_frame *frame) noexcept nogil
    cdef int data_sent(self, Stream *stream, const uint8_t *frame_header,
                       size_t size) noexcept nogil
    cdef int stream_closed(self, Stream *stream, bint failed) noexcept nogil

    # Received requests.
    cdef int request_begun(self, Stream *stream) noexcept nogil
    cdef bint is_trusted(self, const Stream *stream) noexcept nogil
    cdef int grpc_begun(self, Stream *stream, int kind) noexcept nogil
    cdef int plain_begun(self, Stream *stream) noexcept nogil
    cdef int messages_received(self, Stream *stream) noexcept nogil
    cdef int request_ended(self, Stream *stream) noexcept nogil
    # Increase the peer's window, if possible.
    cdef void update_window(self, Stream *stream) noexcept nogil
    # Open the windows of large requests that wait for memory.
    cdef void grant_windows(self) noexcept nogil
    # Drop the request, since the response is complete, and ignore any more of it.
    cdef void abandon_request(self, Stream *stream) noexcept nogil

    # Passing calls to the handler or to Python.
    cdef int leave_to_python(self, Stream *stream) noexcept nogil
    cdef int admit(self, Stream *stream) noexcept nogil
    cdef int serve(self, Stream *stream) noexcept nogil
    # Attach a source to a stream without a Call; the stream goes idle when it has nothing to send.
    cdef void attach(self, Stream *stream, Source *source) noexcept nogil
    # Detach a stream from its source, and return it; NULL if there is no memory.
    cdef Stream *take_back(self, Source *source) noexcept nogil
    # Send messages, with their prefixes. Returns -1 if there is no memory. No input may be in
    # progress.
    cdef int push(self, Source *source, const void *messages, size_t size) noexcept
    cdef void make_idle(self, Stream *stream) noexcept nogil
    cdef Stream *make_active(self, Source *source) noexcept nogil
    cdef int idle_closed(self, int32_t stream_id) noexcept nogil
    cdef int forget_idle(self, Source *source) noexcept nogil
    # Notify Python of a change of the stream, unless its call is postponed.
    cdef void notify(self, Stream *stream) noexcept nogil

    # Call on_batched for batched calls; end_batch also ends the batch.
    cdef int serve_batched(self) noexcept nogil
    cdef int end_batch(self) noexcept nogil

    # Responses, see also _responses. These return -1 if there is no memory.
    cdef int submit(self, Stream *stream, const nghttp2_nv *headers, size_t count,
                    bint with_data) noexcept nogil
    # Queue a native handler's complete response, except a gRPC error, for the next output.
    cdef void submit_native(self, Stream *stream) noexcept nogil
    # Add the first such response to the output, or leave it to libnghttp2.
    cdef int send_responses(self) noexcept nogil
    cdef int send_plain_response(self, Stream *stream) noexcept nogil
    # Account for a response that was added to the output, and close its stream.
    cdef int close_responded(self, Stream *stream) noexcept nogil
    # Continue sending a response that has more data.
    cdef int resume_data(self, Stream *stream) noexcept nogil
    cdef int reset(self, Stream *stream, uint32_t error_code) noexcept nogil
    # Return how many bytes of a response the peer's windows allow.
    cdef inline int32_t window_of(self, const Stream *stream) noexcept nogil
    # Return whether the peer's window is open enough to build a part of the response.
    cdef bint has_open_window(self, const Stream *stream) noexcept nogil

    # The end of the connection.
    cdef bint is_finished(self) noexcept nogil
    # Return whether some response could still be completed if the peer sent nothing more.
    cdef bint can_respond(self) noexcept nogil
    cdef int ping(self) noexcept nogil
    # Ask the peer to begin no more calls.
    cdef int start_drain(self) noexcept nogil
    # Send the final GOAWAY, unless it was sent already; *text* is for the peer's log.
    cdef int send_goaway(self, uint32_t error_code, const char *text) noexcept nogil
    # Process no more input, and close the connection after a GOAWAY.
    cdef int end_connection(self, uint32_t error_code, const char *text) noexcept nogil
    # Reset all streams at once.
    cdef int terminate(self, uint32_t error_code) noexcept nogil


cdef inline void count_unsent(Streams streams, Stream *stream) noexcept nogil:
    """Update the count of what long-lived streams have not sent."""
    cdef size_t size = 0
    if (stream.is_endless or stream.source != NULL) and not stream.closed:
        size = stream.response.size - stream.sent
    streams.output_limit.endless_bytes += size - stream.endless_unsent_bytes
    stream.endless_unsent_bytes = size


cdef inline void count_memory(Streams streams, Stream *stream) noexcept nogil:
    """Update the memory count of a stream; called whenever its buffers have changed."""
    cdef size_t size = (STREAM_BYTES + stream.headers.capacity + stream.body.capacity
                        + stream.response.capacity + stream.trailers.capacity + stream.call_bytes)
    streams.held_bytes += size - stream.counted_bytes
    stream.counted_bytes = size
    count_unsent(streams, stream)
    if stream.is_endless or stream.endless_bytes:
        size = size - (stream.body.capacity if stream.body.size else 0) if stream.is_endless else 0
        streams.endless_bytes += size - stream.endless_bytes
        stream.endless_bytes = size


cdef inline void update_budget(Streams streams, Budget *budget) noexcept nogil:
    """Update the process's budget with the memory of the streams."""
    cdef size_t unsent = min(streams.output_limit.unsent_bytes, streams.held_bytes)
    cdef size_t received = streams.held_bytes - unsent
    budget.unsent += unsent - streams.budgeted_unsent
    budget.received += received - streams.budgeted_received
    streams.budgeted_unsent, streams.budgeted_received = unsent, received
