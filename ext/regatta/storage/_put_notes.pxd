"""Records the create_revision of each put, and the expiry time that it kept, for watch events.

A log entry shows neither, and the key may have changed again when a watcher reads the entry. The
notes of consecutive entries share one outcome record, which has the index of the last of them. A
note consists of varints: the put's revision minus that of the previous note; twice the distance to
its create_revision, plus 1 if an expiry time follows; and that expiry time. For a key with a
version, the expiry time is replaced by 0, the kept expiry time, the version and the lease.
"""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn

cdef struct PutNote:
    uint64_t revision
    uint64_t create_revision
    uint64_t kept_expiry_ms     # 0 unless the put kept an expiry time
    uint64_t version            # as in the key's record
    uint64_t lease

cdef struct PutNotes:           # the notes that are not stored yet; initialize with zeroes
    Buffer bytes
    uint64_t revision           # of the last note

cdef struct PutNoteReader:
    MDB_cursor *cursor
    uint64_t group
    Slice rest                  # the notes after *next* in the current record
    PutNote next
    bint has_next

# Returns -1 if out of memory.
cdef int put_notes_add(PutNotes *notes, PutNote note) noexcept nogil

# The other functions return 0 or an LMDB code. Start at the log entry *first*; always call
# put_notes_end afterwards.
cdef int put_notes_begin(PutNoteReader *reader, MDB_txn *txn, MDB_dbi meta, uint64_t group,
                         uint64_t first) noexcept nogil
# Read the note of the next put, which has *revision*. Call it for every put, in order. Returns
# MDB_NOTFOUND if an older version has applied the put, or its note is damaged.
cdef int put_notes_next(PutNoteReader *reader, uint64_t revision, PutNote *note) noexcept nogil
cdef void put_notes_end(PutNoteReader *reader) noexcept nogil
