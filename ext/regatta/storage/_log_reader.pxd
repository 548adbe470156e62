"""Reads a group's entries from the log's environment, without copies."""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._reader cimport Slice
from regatta.storage._env cimport Environment
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_txn

cdef enum:
    ENTRY_KEY_SIZE = 16         # group and index

    # Distinct from LMDB's codes.
    ENTRY_DAMAGED = -16
    ENTRY_MISSING = -17         # there are only later ones

cdef struct EntryHead:          # the payload follows; little-endian
    uint32_t checksum           # of the key and of everything after this field
    uint32_t kind               # 0: a command; others are Raft's own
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
    uint64_t index              # of the next entry
    bint is_begun

# Begin to read at the entry *first*; call log_end in any case. Returns 0 or an LMDB code.
cdef int log_begin(LogReader *reader, Environment environment, uint64_t group, uint64_t first) noexcept
# Returns 0, MDB_NOTFOUND after the last entry, one of the codes above or an LMDB code.
cdef int log_next(LogReader *reader, StoredEntry *entry) noexcept nogil
cdef void log_end(LogReader *reader) noexcept nogil
