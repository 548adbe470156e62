"""The interface between an HTTP session and a native handler, which serves calls in C."""
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint8_t, uint64_t

from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer

cdef enum:
    ERROR = 0                   # an exception was raised and logged; handlers must not return this
    FALLBACK = 1                # the call goes to the Python router
    RESPONDED = 2               # the response is in Reply
    PENDING = 3                 # respond_to_pending of Reply.responder will send the response later
    BATCHED = 4                 # on_batched must be called at the end of the input batch
    SET_ASIDE = 5               # as PENDING, but the request is kept for serve_again of Reply.responder

cdef struct Caller:             # a client's permissions, cached by a handler; initially zero
    Buffer authorization        # the header for which they were looked up
    uint64_t version            # version of the permissions, 0 for none
    void *permissions           # borrowed from the handler

cdef struct Reply:              # a unary response; the session owns the memory
    uint8_t *data               # the response message, without gRPC's five-byte prefix
    size_t size                 # its size
    size_t capacity             # bytes allocated; grow with reply_reserve only
    int status                  # a packed status, 0 for OK; if not 0, data is ignored
    const char *message         # grpc-message if status is not 0, borrowed until on_call returns
    size_t batch_index          # set by the handler for a batched call, and passed to on_batched
    size_t cost                 # set by the handler for a long read: about one for each byte that it has read
    bint is_grpc                # only such calls count in the metrics of gRPC
    # For pending calls.
    PyObject *responder         # the call's Responder, borrowed: keep a reference
    Stream *stream              # for respond_to_pending
    int64_t timeout_ns          # NO_TIMEOUT when the client gave none
    # The call's authorization header, borrowed during on_call; size 0 if there is none.
    const uint8_t *authorization
    size_t authorization_size
    # The handler sets this to the address of its Stream pointer, which the session sets to NULL
    # when the stream closes. The handler must set stream.slot to NULL before it frees that pointer.
    Stream **slot

# Begin and end a handler's direct writes into the response buffer of a stream, which must have
# space for a prefix.
cdef void reply_begin(Reply *reply, PyObject *responder, Stream *stream) noexcept nogil
cdef void reply_end(const Reply *reply) noexcept nogil
# Grow the buffer to *capacity* bytes. Returns -1 if there is no memory, else 0.
cdef int reply_reserve(Reply *reply, size_t capacity) noexcept nogil

# reply_lend moves the reply's memory to *buffer*, so that functions can append to it.
# reply_take_back moves it back, with the appended data.
cdef void reply_lend(const Reply *reply, Buffer *buffer) noexcept nogil
cdef void reply_take_back(Reply *reply, const Buffer *buffer) noexcept nogil
# Free the memory of a large response, if the handler declines the call after all.
cdef void reply_shrink(Reply *reply) noexcept nogil

cdef class Responder:
    """A connection with HTTP/2 or HTTP/1.1, as a native handler sees it."""
    cdef bytes client_name      # in the client's certificate, or b""
    cdef Caller caller

    # Send the response to a pending call: *message*, or the error *text* if the packed status
    # *code* is not 0. The stream must be open, and no input may be in progress. This sets the
    # handler's slot to NULL.
    cdef void respond_to_pending(self, Stream *stream, const void *message, size_t size, int code,
                                 const char *text) noexcept
    # Pass a pending gRPC call to Python after all; *message* is its request. As above otherwise.
    cdef void decline_pending(self, Stream *stream, const void *message, size_t size) noexcept
    # Pass a call that was set aside to the handler again, now or soon. As above otherwise.
    cdef void serve_again(self, Stream *stream) noexcept

cdef class NativeHandler:
    # Settings for the connections of its port. The stub describes the last three.
    cdef double ping_interval_s_min     # 0 for the default
    cdef bytes large_prefix             # None unless some methods take larger messages
    cdef size_t large_bytes_max
    cdef public frozenset streamed_paths

    # Return whether on_call may serve calls of this path. Called once the headers are received.
    # Only such calls wait until their message is complete; all others go to the Python router at
    # once.
    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil
    # Called for each complete unary gRPC call with its decompressed message, before any Python
    # object is created for it. *path* and *message* are borrowed during the call.
    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil
    # Called at the end of the input batch for each batched call, in order, unless its stream is
    # closed. If the output limit is reached, on_call is called again later instead. The result is
    # as for on_call, but must not be BATCHED.
    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil
    # Called once after each batch of received bytes in which on_call was called.
    cdef int on_batch_end(self) except -1 nogil
    # Write the 16-byte incarnation of a table, as of the batch's read snapshot if it is open.
    # Returns False if the table does not exist.
    cdef bint find_incarnation(self, uint64_t group, uint8_t *incarnation) noexcept nogil

    # Plain HTTP requests. wants_plain and on_plain correspond to wants and on_call; the request is
    # in the stream. Their responses are gRPC messages or errors, which write_plain converts to the
    # headers and the body of the stream's response. It returns -1 if there is no memory.
    cdef bint wants_plain(self, Stream *stream) noexcept nogil
    cdef int on_plain(self, Reply *reply) except -1 nogil
    cdef int write_plain(self, Stream *stream, const uint8_t *message, size_t size, int code,
                         const char *text) noexcept nogil
