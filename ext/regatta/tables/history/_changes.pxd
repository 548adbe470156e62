"""Encodes the changes made by log entries as WatchResponse messages."""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._put_notes cimport PutNote
from regatta.tables.history._event_details cimport Previous

cdef enum:                      # fields of WatchResponse
    REVISION_FIELD = 1
    CHANGES_FIELD = 2
    MORE_FIELD = 3
    TOKEN_FIELD = 9
    WRITTEN_FIELD = 13
    ENDING_BYTES_MAX = 112      # maximum output of ending_write
    # Size limit of a response. Only a response with a single change may exceed it.
    RESPONSE_BYTES_MAX = 1 << 20

cdef struct Selection:          # the watched keys, and what is sent of them
    Slice key
    Slice range_end             # empty: exactly key; one zero byte: no end
    bint keys_only
    bint prev_kv
    bint every_key

cdef bint selects(const Selection *selection, Slice key) noexcept nogil
# Clip a deleted range to the selection. Returns False if they do not overlap. A single key has an
# empty range_end.
cdef bint select_range(const Selection *selection, Slice *key, Slice *range_end) noexcept nogil
# Return the size of the previous value in a change. *previous* is only read if it is selected.
cdef size_t previous_size(const Selection *selection, const Previous *previous) noexcept nogil
# Append a change to a WatchResponse. Both return -1 if memory runs out.
cdef int put_append(Buffer *out, const Selection *selection, const Pair *pair, const PutNote *note,
                    const Previous *previous) noexcept nogil
cdef int delete_append(Buffer *out, const Selection *selection, Slice key, Slice range_end,
                       uint64_t revision, bint expired, const Previous *previous) noexcept nogil
# Write the last fields of a WatchResponse, and return the address after them. If *revision*
# continues in the next response, *sent_count* is the number of its changes so far; otherwise it is
# 0. The resume token (see `regatta.tables.watch.resume_tokens`) is omitted if *incarnation* is
# NULL, and so is *written_ms*: the time of the last write up to *revision*, or 0.
cdef uint8_t *ending_write(uint8_t *at, const uint8_t *incarnation, uint64_t revision,
                           uint64_t sent_count, uint64_t written_ms) noexcept nogil
