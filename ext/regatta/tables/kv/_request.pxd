"""Decodes requests that only read."""
from regatta.base.wire._reader cimport Slice
from regatta.storage._record cimport USER_KEY_MAX
from regatta.storage._scan cimport Query

cdef struct Request:            # borrows the message's bytes
    Slice table
    Query query
    bint linearizable           # must include all writes that any node has acknowledged

cdef struct KeysRequest:        # a TxnRequest that only reads single keys; borrows its bytes
    Slice table
    size_t count                # of keys
    bint linearizable

# Decode a TxnRequest. Returns False unless it is valid, has no comparisons, and only reads keys.
cdef bint keys_decode(Slice message, KeysRequest *request) noexcept nogil
# Remove the next read from such a message. Returns False at its end.
cdef bint keys_next(Slice *rest, Query *query) noexcept nogil
# Decode a RangeRequest. Returns -1 if it is malformed.
cdef int request_decode(Slice message, Request *request) noexcept nogil


cdef inline bint request_is_sound(const Request *request) noexcept nogil:
    """Return whether a request is valid, apart from the table's existence."""
    cdef const Query *query = &request.query
    return (request.table.size > 0
            and 1 <= query.key.size <= USER_KEY_MAX
            and query.range_end.size <= USER_KEY_MAX
            and not (query.keys_only and query.count_only)
            # A negative number has the highest bit.
            and (query.limit | query.min_mod_revision | query.max_mod_revision
                 | query.min_create_revision | query.max_create_revision) >= 0)
