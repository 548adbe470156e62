"""Zero-copy reader for a group's entries in the log environment."""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_txn

cdef enum:
    ENTRY_KEY_SIZE = 16         # group and index

    # Distinct from LMDB's codes.
    ENTRY_DAMAGED = -16
    ENTRY_MISSING = -17         # the entry is missing, but later ones exist

cdef struct EntryHead:          # the payload follows; little-endian
    uint32_t checksum           # covers the key and everything after this field
    uint32_t kind               # 0 for a command; other kinds are internal to Raft
    uint64_t term

cdef struct StoredEntry:        # borrowed until log_end
    uint64_t index
    uint64_t term
    uint32_t kind
    Slice data

cdef struct LogReader:
    MDB_txn *txn
    MDB_cursor *cursor
    uint64_t group
    uint64_t index              # index of the next entry
    bint is_begun

# Start reading at entry *first*; always call log_end afterwards. Returns 0 or an LMDB code.
cdef int log_begin(LogReader *reader, Environment environment, uint64_t group, uint64_t first) noexcept
# Returns 0, MDB_NOTFOUND after the last entry, one of the codes above or an LMDB code.
cdef int log_next(LogReader *reader, StoredEntry *entry) noexcept nogil
cdef void log_end(LogReader *reader) noexcept nogil
