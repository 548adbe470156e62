"""The metadata of a table (mvcc.v1.TableMeta), as commands carry it and the catalogue stores it."""
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice

cdef enum:
    ROLE_ORDINARY = 0
    ROLE_KAFKA = 1
    ROLE_FOLLOWED = 2
    CLUSTER_ID_SIZE = 16

cdef struct Upstream:           # all zeroes unless the table is followed and has a complete copy
    uint8_t[CLUSTER_ID_SIZE] cluster
    uint64_t revision
    uint32_t checksum
    uint8_t has_diverged
    uint8_t was_own
    uint8_t is_held
    uint8_t needs_copy

cdef struct Promotion:          # all zeroes unless the table was promoted, or has handed over
    uint64_t revision
    uint64_t last_index
    uint64_t floor

cdef struct TableOptions:
    uint64_t history_retention_ms
    uint64_t quota_bytes        # 0 for none

cdef struct KeySpace:           # all zeroes unless the table is served through etcd's API
    uint64_t changed            # revision of the last change to a key
    uint64_t compacted

cdef struct TableMeta:          # stored verbatim, little-endian; has no padding
    uint16_t role               # ROLE_*
    uint8_t is_hidden
    uint8_t has_logical_quota
    uint32_t quota_keys         # an option; 0 for none
    Upstream upstream
    Promotion promotion
    uint64_t revision_offset
    TableOptions options
    KeySpace key_space          # stored apart from the other fields

# Return whether a followed table still lacks its initial copy, and so cannot be read.
cdef inline bint is_awaited(const TableMeta *meta) noexcept nogil:
    return meta.role == ROLE_FOLLOWED and meta.upstream.revision == 0

# Return whether a table follows since a switchover, and has own writes earlier in its log.
cdef inline bint has_handed_over(const TableMeta *meta) noexcept nogil:
    return meta.role == ROLE_FOLLOWED and meta.promotion.floor != 0 and not meta.upstream.was_own

# Return whether a table keeps no history. *is_on_by_default* is the node's setting.
cdef inline bint is_history_off(const TableOptions *options, bint is_on_by_default) noexcept nogil:
    return options.history_retention_ms == <uint64_t>-1 or not (
        options.history_retention_ms or is_on_by_default)

# Merge an encoded TableMeta into *meta*. Returns -1 if it is malformed.
cdef int meta_merge(Slice message, TableMeta *meta) noexcept nogil
# Do the same for a message of *count* integers, and a struct with the same field order.
cdef int numbers_merge(Slice message, uint64_t *numbers, uint32_t count) noexcept nogil
