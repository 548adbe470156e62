"""Writes the frames of a short response to a plain HTTP request, without libnghttp2's queues.

Most of its headers are the same as in the previous response, and so is their HPACK index. The index
is verified against the table each time, which is faster than searching the table.

All functions are inline, to be compiled into the module that links libnghttp2.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t
from libc.string cimport memcmp, memcpy

from regatta.base.http2._nghttp2_h cimport (
    NGHTTP2_DATA, NGHTTP2_FLAG_END_HEADERS, NGHTTP2_FLAG_END_STREAM, NGHTTP2_HEADERS, nghttp2_nv,
    nghttp2_session,
)
from regatta.base.http2._short_responses cimport HEAD_BYTES, deflate, write_frame
from regatta.base.http2._stream cimport Stream
from regatta.base.wire._buffer cimport Buffer, buffer_reserve

cdef enum:
    PLAIN_HEADERS_MAX = 13
    PLAIN_PAIRS_BYTES_MAX = 512     # of a response's headers, as pairs
    # An encoded header is at most a few bytes longer than its pair.
    PLAIN_BLOCK_BYTES = 2 * PLAIN_PAIRS_BYTES_MAX
    INDEXED = 0x80                  # in the first byte of a header, RFC 7541, 6.1
    SHORT_LENGTH_MAX = 126          # longer strings need several bytes for their length

cdef struct PlainIndexes:           # initially zero
    uint8_t[PLAIN_HEADERS_MAX] known    # of each header in the previous response, or 0

cdef extern from * nogil:
    """
    #ifdef NGHTTP2_STATICLIB
    #include "../nghttp2_session.h"
    #define regatta_table_entry(session, index) \\
        nghttp2_hd_deflate_get_table_entry(&(session)->hd_deflater, index)
    #else   /* The system's library sends every response. */
    #define regatta_table_entry(session, index) NULL
    #endif
    """
    # Return an entry of the table for sent headers, or NULL.
    const nghttp2_nv *table_entry "regatta_table_entry"(nghttp2_session *, size_t)


cdef inline bint has_short_head(const Stream *stream, size_t count) noexcept nogil:
    """Return whether write_plain_response can encode the *count* headers of a response."""
    return count <= PLAIN_HEADERS_MAX and stream.trailers.size <= PLAIN_PAIRS_BYTES_MAX


cdef inline int write_plain_response(Buffer *output, PlainIndexes *indexes, nghttp2_session *h2,
                                     const Stream *stream, const nghttp2_nv *headers,
                                     size_t count) noexcept nogil:
    """Append the frames of a stream's response. Returns -1 on failure."""
    cdef uint8_t[PLAIN_BLOCK_BYTES] block
    cdef size_t size = 0, i
    cdef Py_ssize_t added
    cdef int end = 0 if stream.response.size else NGHTTP2_FLAG_END_STREAM
    for i in range(count):
        added = encode_header(h2, &block[size], PLAIN_BLOCK_BYTES - size, &headers[i],
                              &indexes.known[i])
        if added < 0:
            return -1
        size += added
    if buffer_reserve(output, 2 * HEAD_BYTES + size + stream.response.size) < 0:
        return -1
    write_frame(output, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | end, stream.id, block, size)
    if not end:
        write_frame(output, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, stream.id, stream.response.data,
                    stream.response.size)
    return 0


cdef inline Py_ssize_t encode_header(nghttp2_session *h2, uint8_t *at, size_t capacity,
                                     const nghttp2_nv *header, uint8_t *index) noexcept nogil:
    """Encode one header, and update its index. Returns its size, or a negative number."""
    cdef const nghttp2_nv *entry
    cdef Py_ssize_t size
    if is_volatile(header) and max(header.namelen, header.valuelen) <= SHORT_LENGTH_MAX:
        # A literal that is not added to the table, RFC 7541, 6.2.2.
        at[0], at[1], at[2 + header.namelen] = 0, header.namelen, header.valuelen
        memcpy(at + 2, header.name, header.namelen)
        memcpy(at + 3 + header.namelen, header.value, header.valuelen)
        return 3 + header.namelen + header.valuelen
    entry = table_entry(h2, index[0])
    if (entry != NULL and entry.namelen == header.namelen and entry.valuelen == header.valuelen
            and memcmp(entry.name, header.name, header.namelen) == 0
            and memcmp(entry.value, header.value, header.valuelen) == 0):
        at[0] = INDEXED | index[0]
        return 1
    size = deflate(h2, at, capacity, header, 1)
    index[0] = at[0] - INDEXED if size == 1 and at[0] > INDEXED else 0
    return size


cdef inline bint is_volatile(const nghttp2_nv *header) noexcept nogil:
    """Return whether a header changes so often that it would flood the table."""
    return (header.namelen == 4 and memcmp(header.name, b"etag", 4) == 0
            or header.namelen == 4 and memcmp(header.name, b"date", 4) == 0
            or header.namelen == 14 and memcmp(header.name, b"content-length", 14) == 0
            or header.namelen > 8 and memcmp(header.name, b"regatta-", 8) == 0)
