"""Decodes read-only requests."""
from libc.stdint cimport uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._record cimport USER_KEY_MAX, is_lease_key
from regatta.storage._scan cimport Query

cdef struct Request:            # borrows the message's bytes
    Slice table
    Query query
    bint linearizable           # must include all writes that any node has acknowledged
    uint64_t revision           # 0 for the newest
    bint needs_node             # it asks for a time or a hold, which the native handler cannot serve

cdef struct KeysRequest:        # a TxnRequest that only reads single keys; borrows its bytes
    Slice table
    size_t count                # number of keys
    bint linearizable

# Decode a TxnRequest. Returns False unless it is valid, has no comparisons, and only reads keys.
cdef bint keys_decode(Slice message, KeysRequest *request) noexcept nogil
# Consume the next read of a TxnRequest accepted by keys_decode. Returns False at the end.
cdef bint keys_next(Slice *rest, Query *query) noexcept nogil
# Decode a RangeRequest. Returns -1 if it is malformed.
cdef int request_decode(Slice message, Request *request) noexcept nogil


cdef inline bint request_is_sound(const Request *request) noexcept nogil:
    """Return whether a request is valid. Does not check that the table exists."""
    cdef const Query *query = &request.query
    return (request.table.size > 0
            and 1 <= query.key.size <= USER_KEY_MAX
            and query.range_end.size <= USER_KEY_MAX
            and not (is_lease_key(query.key) and query.range_end.size == 0)
            and not (query.keys_only and query.count_only)
            # The bitwise OR is negative if any of the numbers is.
            and (query.limit | query.min_mod_revision | query.max_mod_revision
                 | query.min_create_revision | query.max_create_revision) >= 0)
