"""A table that is being copied from another node, and the format of the pieces that are sent.

A record in ``meta``: ``c`` + group id -> the progress of the copy. Its pairs are stored under a
table id that is not in the catalogue until the copy is installed. Each piece has the log entries
that bring the pairs copied so far up to a later index, and the next pairs in key order as of that
index. Functions return 0, one of the codes below or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport INCARNATION_SIZE
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._pairs cimport Table
from regatta.storage._record cimport USER_KEY_MAX
from regatta.storage._replay cimport Part

cdef enum:
    COPY_BEGUN = 0
    COPY_COMPLETE = 1
    COPY_INSTALLED = 2          # it has replaced the table; the log is not yet reset to its index

    # Distinct from LMDB's codes.
    PIECE_MALFORMED = -13
    PIECE_UNEXPECTED = -14      # the piece doesn't continue the copy
    PIECE_SHORT = -15           # pairs are missing after the last piece

    PAIR_FIELD = 1              # of a piece: a KeyValue
    PIECE_LAST = 1              # a flag: no keys follow

    MEMBERS_RECORD = 1          # instead of a group id: the record of the members follows
    TABLE_IS_AWAITED = 1        # a flag of a TableHead: it is followed, and lacks its first copy

cdef struct PieceHead:          # little-endian; the entries and then the pairs follow
    uint64_t after_index        # of the copy before this piece; 0 for the first piece
    uint64_t index              # of the copy after this piece
    uint64_t term
    uint64_t closed_index
    uint64_t key_count          # of the whole table at that index
    uint64_t byte_count
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t flags
    uint32_t entries_size

cdef struct EntryHead:          # then the command, then its marks
    uint64_t revision
    uint32_t command_size
    uint32_t marks_size

cdef struct Copy:
    uint64_t index              # of the last entry that the copy includes, and its term
    uint64_t term
    uint64_t closed_index       # as in the catalogue's record of the table
    Table table
    uint32_t state
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t last_size
    uint8_t[USER_KEY_MAX] last  # the last key copied

# A copied catalogue: this head, then its tables in the order of their groups.
cdef struct CatalogueHead:      # little-endian
    uint64_t next_group
    uint64_t deleted_index

# After the tables may be the record of the members, stored like a name, with the id of the cluster.
cdef struct TableHead:          # little-endian; the name follows
    uint64_t group
    uint64_t first_index
    uint8_t[INCARNATION_SIZE] incarnation
    uint32_t name_size
    uint32_t flags

# Read the next table of a copied catalogue; False at its end.
cdef bint table_next_in(const uint8_t **at, size_t *size, TableHead *head, Slice *name) noexcept nogil
cdef bint catalogue_has(const uint8_t *at, size_t size, uint64_t group) noexcept nogil

cdef int copy_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, Copy *copy) noexcept nogil
cdef int copy_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const Copy *copy) noexcept nogil
cdef int copy_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
# Return whether a piece is the first one of a copy.
cdef bint piece_is_first(Slice piece) noexcept nogil
# Add a piece to a copy; the caller stores *copy* afterwards.
cdef int copy_add(MDB_txn *txn, MDB_dbi data, MDB_dbi meta, Copy *copy, Slice piece) noexcept nogil
# Apply the entries of a piece to the part of the table that was copied.
cdef int replay_piece(MDB_txn *txn, MDB_dbi data, Part *part, Slice entries) noexcept nogil
