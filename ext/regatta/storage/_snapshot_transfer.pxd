"""The receiving side of a snapshot transfer, and the format of its chunks.

The record ``c`` + group id in ``meta`` holds the progress. The received keys are stored under a
table id that is not in the catalogue until the snapshot is installed. Each chunk contains the log
entries that bring the keys received so far up to a later index, and the next keys, in order, as of
that index. Functions return 0, one of the codes below or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport INCARNATION_SIZE
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._record cimport USER_KEY_MAX
from regatta.storage._replay cimport Part
from regatta.storage._table_sizes cimport Table

cdef enum:
    TRANSFER_BEGUN = 0
    TRANSFER_COMPLETE = 1
    TRANSFER_INSTALLED = 2      # it has replaced the table; the log is not yet reset to its index

    # Distinct from LMDB's codes.
    CHUNK_MALFORMED = -13
    CHUNK_UNEXPECTED = -14      # the chunk does not continue the transfer
    CHUNK_SHORT = -15           # keys are missing after the last chunk

    PAIR_FIELD = 1              # field of a chunk: a KeyValue
    CHUNK_LAST = 1              # a flag: no keys follow
    CHUNK_ESTIMATED = 2         # a flag: the byte count may be wrong

    MEMBERS_RECORD = 1          # in place of a group id: the members record follows
    ROLE_RECORD = 2             # likewise: the record of the cluster's role follows
    TABLE_IS_AWAITED = 1        # a TableHead flag: the table is followed and lacks its initial copy
    TABLE_IS_HIDDEN = 2         # another one

cdef struct ChunkHead:          # little-endian; followed by the entries, then the KeyValues
    uint64_t after_index        # snapshot index before this chunk; 0 for the first chunk
    uint64_t index              # snapshot index after this chunk
    uint64_t term
    uint64_t closed_index
    uint64_t key_count          # keys in the whole table at that index
    uint64_t byte_count
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t flags
    uint32_t entries_size

cdef struct EntryHead:          # followed by the command, then its marks
    uint64_t revision
    uint32_t command_size
    uint32_t marks_size

cdef struct Transfer:
    uint64_t index              # index and term of the last entry that the snapshot includes
    uint64_t term
    uint64_t closed_index       # as in the catalogue's record of the table
    Table table
    uint32_t state
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t last_size
    uint8_t[USER_KEY_MAX] last  # the last key received

# A catalogue snapshot: this header, then its tables sorted by group.
cdef struct CatalogueHead:      # little-endian
    uint64_t next_group
    uint64_t deleted_index

# The tables may be followed by the members record, stored like a name, with the cluster id.
cdef struct TableHead:          # little-endian; the name follows
    uint64_t group
    uint64_t first_index
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t name_size
    uint32_t flags

# Read the next table of a catalogue snapshot. Returns False at the end.
cdef bint table_next_in(const uint8_t **at, size_t *size, TableHead *head, Slice *name) noexcept nogil
cdef bint catalogue_has(const uint8_t *at, size_t size, uint64_t group) noexcept nogil

cdef int transfer_load(MDB_txn *txn, MDB_dbi meta, uint64_t group,
                       Transfer *transfer) noexcept nogil
cdef int transfer_store(MDB_txn *txn, MDB_dbi meta, uint64_t group,
                        const Transfer *transfer) noexcept nogil
cdef int transfer_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil

cdef inline bint transfer_is_complete(const Transfer *transfer, uint64_t index) noexcept nogil:
    return transfer.state == TRANSFER_COMPLETE and transfer.index == index

# Return whether a chunk is the first of a transfer.
cdef bint chunk_is_first(Slice chunk) noexcept nogil
# Add a chunk to a snapshot; the caller stores *transfer* afterwards.
cdef int transfer_add_chunk(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Transfer *transfer,
                            Slice chunk) noexcept nogil
# Apply the entries of a chunk to the part of the table received so far.
cdef int replay_chunk(MDB_txn *txn, MDB_dbi data, Part *part, Slice entries) noexcept nogil
