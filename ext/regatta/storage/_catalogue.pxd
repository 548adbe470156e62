"""The catalogue: the records in ``meta`` that describe tables and each group's applied state.

- ``g`` + group id: a group and its metadata.
- ``t`` + name, ``v`` + table id: the id of the table's group.
- ``x`` + id: data awaiting deletion (a replaced table's keys or a deleted group's outcomes).
- ``e`` + name + revision: a former table of that name (`storage._eras`).
- ``i``: the counters.
- ``members``: the cluster members.

Table ids only increase, and an emptied table gets a new one. A reader that has cached the tables
below some id therefore finds all newer tables in the ``v`` records from that id on. Functions
return 0, an LMDB code, or CATALOGUE_DAMAGED for a record that fails its checksum.
"""
from libc.stdint cimport uint8_t, uint16_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport ROLE_FOLLOWED, TableMeta
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._table_sizes cimport Table
from regatta.storage._undo cimport Era

cpdef enum:
    META_GROUP = 1000           # the group of the catalogue itself

cdef enum:
    NAME_SIZE_MAX = 255
    MEMBERSHIP_SIZE_MAX = 512   # an encoded ConfState: 40 members with the longest ids
    FIRST_TABLE_GROUP = 10001
    INCARNATION_SIZE = 16
    CATALOGUE_DAMAGED = -10     # distinct from LMDB's codes, which are errno values or below -30000
    TABLE_DAMAGED = -11         # likewise; damage was found in the table's pages
    TABLE_AWAITED = -18         # likewise; the table lacks its initial copy from another cluster

    # Migration levels of the catalogue.
    LEVEL_HISTORY = 3           # adds ``v`` records, incarnations and notes of deleted keys
    LEVEL_TABLE_META = 4        # tables have metadata
    LEVEL_ERAS = 5              # tables have a history of their keys

cdef uint64_t REVISION_FLOOR_MAX    # leaves headroom for any realistic number of writes

cdef struct LocalState:         # stored verbatim, little-endian; a snapshot does not carry it
    Era era
    uint64_t hold               # unless 0, history is recorded for running scans even if it is off
    uint64_t has_live_copy      # writes also change a staged table; see `storage._staging`

cdef struct LastWrite:          # stored verbatim, little-endian; see `storage._last_write`
    uint64_t revision           # the table has had no write after this revision
    uint64_t written_ms         # 0 if unknown

cdef struct Group:
    uint64_t id
    uint64_t applied_index      # last entry whose effects are in this transaction's data
    uint64_t applied_term
    Table table                 # all zeroes for the catalogue's own group
    uint32_t name_size          # size of the table name; 0 for the catalogue's own group
    uint8_t[NAME_SIZE_MAX] name
    uint32_t membership_size    # 0 while the members are unknown
    uint8_t[MEMBERSHIP_SIZE_MAX] membership     # as of applied_index, an encoded ConfState
    uint64_t first_index        # first log index, after the logs of all deleted tables
    uint64_t closed_index       # index of the entry that closed the table for deletion, or 0
    # Random bytes that distinguish a table from earlier tables of the same name, and from itself
    # before a reset. For the catalogue's group: the cluster id, or zeroes until one is needed.
    uint8_t[INCARNATION_SIZE] incarnation
    TableMeta meta
    LocalState local
    LastWrite last_write
    LastWrite inherited_write   # the last write from the upstream cluster before a promotion

cdef struct Counters:
    uint64_t next_group
    uint64_t next_table
    uint64_t version            # grows when a table is created, emptied, replaced or deleted
    uint64_t deleted_index      # highest log index of all deleted tables; grows with each deletion
    uint16_t installed          # tables replaced by a snapshot or a restore, modulo 65,536
    uint16_t level              # LEVEL_*

# Return whether a table has the revisions of an upstream cluster.
cdef inline bint has_upstream_revisions(const Group *group) noexcept nogil:
    return group.meta.role == ROLE_FOLLOWED and not group.meta.upstream.was_own

cdef inline uint64_t group_revision(const Group *group) noexcept nogil:
    if has_upstream_revisions(group):
        return group.meta.upstream.revision
    return group.applied_index + group.meta.revision_offset

# Set *key* to the key of the cluster members record.
cdef inline void members_key(MDB_val *key) noexcept nogil:
    key.mv_data, key.mv_size = <char *>b"members", 7

# Set *key* to the key of the record of the cluster's role.
cdef inline void role_key(MDB_val *key) noexcept nogil:
    key.mv_data, key.mv_size = <char *>b"leadership", 10

# MDB_NOTFOUND if there is no such group.
cdef int group_load(MDB_txn *txn, MDB_dbi meta, uint64_t id, Group *group) noexcept nogil
cdef int group_store(MDB_txn *txn, MDB_dbi meta, const Group *group) noexcept nogil
cdef int group_remove(MDB_txn *txn, MDB_dbi meta, uint64_t id) noexcept nogil
# Derive the incarnation of a group that an earlier version created.
cdef int incarnation_derive(MDB_txn *txn, MDB_dbi meta, Group *group) noexcept nogil
# Parse a group record; MDB_NOTFOUND if the key belongs to another kind of record.
cdef int group_parse(const MDB_val *key, const MDB_val *value, Group *group) noexcept nogil
cdef int counters_load(MDB_txn *txn, MDB_dbi meta, Counters *counters) noexcept nogil
cdef int counters_store(MDB_txn *txn, MDB_dbi meta, const Counters *counters) noexcept nogil
cdef int name_lookup(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t *group) noexcept nogil
# Load the group of the table of that name. MDB_NOTFOUND if there is none.
cdef int table_load(MDB_txn *txn, MDB_dbi meta, Slice name, Group *group) noexcept nogil
cdef int name_store(MDB_txn *txn, MDB_dbi meta, Slice name, uint64_t group) noexcept nogil
cdef int name_remove(MDB_txn *txn, MDB_dbi meta, Slice name) noexcept nogil
# Move *cursor* to the first name in byte order, or to the next one. *name* is borrowed from the
# transaction. MDB_NOTFOUND if there is none.
cdef int name_first(MDB_cursor *cursor, Slice *name, uint64_t *group) noexcept nogil
cdef int name_next(MDB_cursor *cursor, Slice *name, uint64_t *group) noexcept nogil
# Add or remove the record that maps a table id to its group.
cdef int table_add(MDB_txn *txn, MDB_dbi meta, uint64_t table, uint64_t group) noexcept nogil
cdef int table_remove(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil
# Move *cursor* to the first table with at least that id, or to the next one. MDB_NOTFOUND if there
# is none.
cdef int table_seek(MDB_cursor *cursor, uint64_t least, uint64_t *table, uint64_t *group) noexcept nogil
cdef int table_next(MDB_cursor *cursor, uint64_t *table, uint64_t *group) noexcept nogil
cdef int garbage_add(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil
# MDB_NOTFOUND if there is none.
cdef int garbage_first(MDB_txn *txn, MDB_dbi meta, uint64_t *table) noexcept nogil
cdef int garbage_remove(MDB_txn *txn, MDB_dbi meta, uint64_t table) noexcept nogil
