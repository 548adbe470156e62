"""Limits what is decompressed, compressed and read in one iteration of the event loop.

Further messages wait for a later iteration, so that other connections are served in between.
"""
from libc.stddef cimport size_t

from regatta.base.http2._stream cimport Message, Stream

cdef enum:
    # A message is always decompressed completely, so the limit may be exceeded by one message.
    UNPACKED_BYTES_MAX = 128 << 10
    PACKED_BYTES_MAX = 512 << 10
    READ_COST_MAX = 128 << 10   # see Reply.cost
    READ_SHARE = 16 << 10       # of that cost, which each session may use in any case
    NATIVE_UNPACKED_BYTES_MAX = 256 << 10   # Python decompresses larger ones in a thread

cdef struct SharedWork:             # of all sessions of a server, for one iteration
    size_t unpacked_bytes           # of requests, excluding small ones
    size_t packed_bytes             # of responses, before compression
    size_t read_cost                # of native calls
    size_t reset_count
    Py_ssize_t waiting_count        # sessions with postponed requests

cdef struct WorkLimit:              # of one session; initially zero
    SharedWork *shared              # NULL for a session without a scheduler
    bint is_resumed                 # the scheduler has resumed the session, which has priority
    size_t unpacked_bytes           # of its requests, including those without compression
    size_t packed_bytes             # of its responses, if *shared* is NULL
    size_t read_cost                # of its native calls
    size_t reset_count              # of *shared*, when *read_cost* was reset

# Reset the limits of a session. Its share of reads is renewed only once in an iteration.
cdef inline void work_renew(WorkLimit *limit) noexcept nogil:
    cdef const SharedWork *shared = limit.shared
    limit.unpacked_bytes = limit.packed_bytes = 0
    if shared != NULL and (shared.read_cost < READ_COST_MAX or shared.reset_count != limit.reset_count):
        limit.read_cost, limit.reset_count = 0, shared.reset_count

# Return whether the stream's next message must wait for a later iteration.
cdef bint work_must_wait(const WorkLimit *limit, const Stream *stream) noexcept nogil
# Count the bytes of a request that is being read.
cdef void work_count(WorkLimit *limit, size_t size) noexcept nogil
# Count the cost of a native call.
cdef void work_count_read(WorkLimit *limit, size_t cost) noexcept nogil
# Decompress a message into memory that is valid until drop_decompressed. Returns 0, or the gRPC
# code of an error, with *message* unchanged and the reason in *text*, which has UNPACK_TEXT_BYTES.
# The code is RESOURCE_EXHAUSTED for more than *bytes_max* bytes.
cdef int work_decompress(WorkLimit *limit, const Stream *stream, Message *message, size_t bytes_max,
                         char *text) noexcept nogil
cdef void drop_decompressed() noexcept nogil
# Compress a response into memory that is valid until the next call. Returns 1, or 0 if it should be
# sent uncompressed: it is small, hardly shrinks, or exceeds the limit of this iteration. Returns -1
# if there is no memory.
cdef int work_compress(WorkLimit *limit, const Stream *stream, Message *message) noexcept nogil
