"""The records of the ``history`` database, and the search for a key's earlier versions.

- Undo record: table id with the highest bit set, revision (8 bytes each, big-endian), user key. It
  holds the record that this revision replaced, and the time and author of the change.
- Tombstone: table id, user key. It holds the revision that last deleted the key or added a TTL.

The versions of a key form a chain: a record's mod_revision addresses the next older undo record.
Deletes and added TTLs leave no mod_revision, so they form a second chain from the tombstone: their
undo records link to the previous one. Functions return 0, an LMDB code or one of the codes below.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn, MDB_val
from regatta.storage._record cimport TABLE_ID_SIZE, number_read, number_write

cdef enum:
    UNDO_DAMAGED = -21          # distinct from LMDB's codes: a record is damaged or missing
    PAST_WALKING = -22          # likewise: the search for a version needs more steps

    UNDO_DELETED = 1            # flags: the revision deleted the key
    UNDO_EXPIRED = 2            # it did so because the key had expired
    UNDO_TTL_ADDED = 4          # it gave the key a TTL
    UNDO_AFTER_TTL = 8          # it replaced a record whose TTL was added
    UNDO_HAS_STEP = 16          # only as stored: the step follows the link, as a varint; since format 16
    UNDO_IN_TOMBSTONE = UNDO_DELETED | UNDO_TTL_ADDED
    UNDO_LINKED = UNDO_IN_TOMBSTONE | UNDO_AFTER_TTL

    UNDO_KEY_HEAD = 16          # bytes of an undo record's key before the user key
    UNDO_KEY_MAX = 1041         # fits a user key and one more byte
    UNDO_HEAD = 14              # checksum, flags, author size and time
    TOMBSTONE_SIZE = 12         # checksum and revision
    AUTHOR_SIZE_MAX = 255

# The history of one table id. A table begins a new era whenever it is emptied or replaced.
cdef struct Era:                # stored verbatim, little-endian
    uint64_t floor              # the oldest revision that can be read
    uint64_t floor_ms           # the oldest time that can be read
    uint64_t changed            # revision of the last change; at least *floor*
    uint64_t changed_ms         # time of that change; 0 if unknown
    uint64_t byte_count         # disk space of the undo records and tombstones

cdef struct Undo:               # a parsed undo record; borrows its bytes
    int flags                   # UNDO_*
    uint64_t time_ms
    uint64_t link               # with UNDO_LINKED: the revision that the tombstone had before, or 0
    Slice author
    MDB_val old                 # the replaced record as it was stored; empty for none
    uint64_t step               # the revisions since its change began, counting both ends; 0 without a change id

cdef struct Past:               # reads the keys of one table id as of a revision
    MDB_txn *txn
    MDB_dbi history
    uint64_t table
    uint64_t revision
    # The revision of the next undo record to read. Once a key is found to be missing or to have a
    # TTL: the revision that last deleted it or added a TTL, or 0.
    uint64_t next


cdef inline uint64_t undo_prefix(uint64_t table) noexcept nogil:
    return table | <uint64_t>1 << 63


cdef inline void undo_key(uint8_t *scratch, uint64_t table, uint64_t revision, Slice key,
                          MDB_val *stored) noexcept nogil:
    """Write the key of an undo record to *scratch*, which has UNDO_KEY_MAX bytes."""
    number_write(scratch, undo_prefix(table))
    number_write(scratch + TABLE_ID_SIZE, revision)
    if key.size:
        memcpy(scratch + UNDO_KEY_HEAD, key.data, key.size)
    stored.mv_data, stored.mv_size = scratch, UNDO_KEY_HEAD + key.size


cdef inline bint undo_key_parse(const MDB_val *stored, uint64_t table, uint64_t *revision,
                                Slice *key) noexcept nogil:
    """Split the key of an undo record. Returns False unless it belongs to *table*."""
    cdef const uint8_t *at = <const uint8_t *>stored.mv_data
    if not UNDO_KEY_HEAD < stored.mv_size < UNDO_KEY_MAX or number_read(at) != undo_prefix(table):
        return False
    revision[0] = number_read(at + TABLE_ID_SIZE)
    key.data, key.size = at + UNDO_KEY_HEAD, stored.mv_size - UNDO_KEY_HEAD
    return True


cdef inline Slice user_key(const MDB_val *stored) noexcept nogil:
    """Return the user key in the key of a record or a tombstone."""
    return Slice(<const uint8_t *>stored.mv_data + TABLE_ID_SIZE, stored.mv_size - TABLE_ID_SIZE)


# Return the disk space that a record of these sizes takes.
cdef uint64_t record_cost(size_t key_size, size_t value_size) noexcept nogil
cdef size_t undo_size(const Undo *undo) noexcept nogil
# Fill *scratch*, which is undo_size(undo) bytes long.
cdef void undo_write(const MDB_val *key, MDB_val *slot, const Undo *undo) noexcept nogil
# Parse an undo record without verifying its checksum.
cdef int undo_parse(const MDB_val *value, Undo *undo) noexcept nogil
# Verify and parse an undo record.
cdef int undo_open(const MDB_val *key, const MDB_val *value, Undo *undo) noexcept nogil
# MDB_NOTFOUND if the revision did not change the key.
cdef int undo_load(MDB_txn *txn, MDB_dbi history, uint64_t table, uint64_t revision, Slice key,
                   Undo *undo) noexcept nogil
# *revision* is 0 if the key has no tombstone.
cdef int tombstone_load(MDB_txn *txn, MDB_dbi history, const MDB_val *key, uint64_t *revision) noexcept nogil
cdef void tombstone_write(const MDB_val *key, MDB_val *slot, uint64_t revision) noexcept nogil
cdef int tombstone_open(const MDB_val *key, const MDB_val *value, uint64_t *revision) noexcept nogil
# Find the last change of an era up to *revision*. Both results are 0 if no record of it is left.
cdef int change_up_to(MDB_txn *txn, MDB_dbi history, uint64_t table, uint64_t *revision,
                      uint64_t *time_ms) noexcept nogil

# Begin the search for the version of the stored *key*. *value* is its current record, or has NULL
# data if there is none. *deleted* is the revision in its tombstone (0 for none), or NULL to look
# that up. Returns 0 and sets *value* to the version, MDB_NOTFOUND, or PAST_WALKING.
cdef int past_begin(Past *past, const MDB_val *key, MDB_val *value,
                    const uint64_t *deleted) noexcept nogil
# Read one undo record after PAST_WALKING. The results are those of past_begin.
cdef int past_step(Past *past, const MDB_val *key, MDB_val *value) noexcept nogil
# Search as above until the version is found, or *steps* has counted down to 0.
cdef int past_find(Past *past, const MDB_val *key, MDB_val *value, uint64_t *steps) noexcept nogil
