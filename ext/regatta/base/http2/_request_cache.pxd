"""Caches the headers of a connection's last request, so that the same block is not decoded again.

Most clients send the same bytes for each call. They decode to the same headers while the HPACK
table is unchanged, and a block is only cached if it has not changed the table itself. libnghttp2
has validated its headers, and makes all other checks for each request: see nghttp2-repeated.patch.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from libc.stddef cimport size_t
from libc.stdint cimport int32_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp

from regatta.base.http2._nghttp2_h cimport nghttp2_session
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer, buffer_append, buffer_free

cdef enum:
    CACHED_BYTES_MAX = 2048     # of a block, and of its decoded headers

cdef struct RequestCache:       # initially zero
    Buffer block                # empty if nothing is cached
    uint64_t table              # the state of the HPACK table for which the block is valid
    uint32_t http_flags         # libnghttp2's flags for the block
    Stream decoded              # only its header fields are used
    # The block that is being decoded, borrowed from the input, and the state of the table before.
    const uint8_t *new_block
    size_t new_size
    uint64_t new_table
    int32_t new_id              # of its stream

ctypedef uint32_t (*RecallBlock)(const uint8_t *, size_t, void *) noexcept nogil

cdef extern from * nogil:
    """
    #ifdef NGHTTP2_STATICLIB
    #include "../nghttp2_session.h"

    static inline uint32_t regatta_http_flags(nghttp2_session *session, int32_t id) {
        nghttp2_stream *stream = nghttp2_session_get_stream(session, id);
        if (stream == NULL || stream->content_length != -1
            || stream->http_flags & (NGHTTP2_HTTP_FLAG_PRIORITY | NGHTTP2_HTTP_FLAG_BAD_PRIORITY)) {
            return 0;
        }
        return stream->http_flags;
    }

    #define regatta_set_recall(session, recall) ((session)->recall_block = (recall))
    #define regatta_inflater_table(session) nghttp2_hd_table_state(&(session)->hd_inflater.ctx)
    #else   /* The system's library decodes every block. */
    #define regatta_http_flags(session, id) 0
    #define regatta_set_recall(session, recall) ((void)0)
    #define regatta_inflater_table(session) 0
    #endif
    """
    # Register a callback that runs before each request header block that has arrived whole.
    void set_recall "regatta_set_recall"(nghttp2_session *, RecallBlock)
    # Return a number that changes whenever the table for received headers does.
    uint64_t inflater_table "regatta_inflater_table"(nghttp2_session *)
    # Return the flags of a request's headers, or 0 if libnghttp2 keeps more state than the flags.
    uint32_t http_flags "regatta_http_flags"(nghttp2_session *, int32_t)


cdef inline uint32_t cache_recall(RequestCache *cache, nghttp2_session *h2, Stream *stream,
                                  const uint8_t *block, size_t size) noexcept nogil:
    """Copy the cached headers to a stream and return their flags; return 0 on a cache miss."""
    cdef uint64_t table = inflater_table(h2)
    if (size > 0 and size == cache.block.size and table == cache.table
            and memcmp(block, cache.block.data, size) == 0
            and copy_headers(stream, &cache.decoded) == 0):
        return cache.http_flags
    cache.new_block, cache.new_size, cache.new_table, cache.new_id = block, size, table, stream.id
    return 0


cdef inline void cache_keep(RequestCache *cache, nghttp2_session *h2,
                            const Stream *stream) noexcept nogil:
    """Cache the headers that a stream has just received, if their block can be reused."""
    if (cache.new_id != stream.id or cache.new_table != inflater_table(h2) or stream.headers_overflow
            or max(cache.new_size, stream.headers.size) > CACHED_BYTES_MAX):
        return
    cache.block.size = 0
    cache.table, cache.http_flags = cache.new_table, http_flags(h2, stream.id)
    if cache.http_flags and copy_headers(&cache.decoded, stream) == 0:
        buffer_append(&cache.block, cache.new_block, cache.new_size)


cdef inline void cache_free(RequestCache *cache) noexcept nogil:
    buffer_free(&cache.block)
    buffer_free(&cache.decoded.headers)


cdef inline int copy_headers(Stream *to, const Stream *source) noexcept nogil:
    """Copy all stream fields that received headers set. Returns -1 if there is no memory."""
    to.headers.size = 0
    if buffer_append(&to.headers, source.headers.data, source.headers.size) < 0:
        return -1
    to.header_list_bytes, to.needs_check = source.header_list_bytes, source.needs_check
    to.method, to.path = source.method, source.path
    to.authority, to.authorization = source.authority, source.authorization
    to.content_type, to.encoding = source.content_type, source.encoding
    to.timeout, to.content_length = source.timeout, source.content_length
    return 0
