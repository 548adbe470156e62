"""Records which keys a log entry deleted, where its commands alone do not show that.

A delete gets a note if it found nothing, if it deleted a range of up to limits.deleted_keys_max
keys, or if it is an EXPIRE. Any other delete removed what its command says: the key, or the whole
range. An entry's notes, if any, are stored next to its outcome. Each note consists of the number of
deletes since the previous note, the number of keys, and the size and bytes of each key. All numbers
are varints.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._scan cimport Query

cdef struct Deletions:          # for one entry; initialize with zeroes, free with deletions_free
    Buffer notes
    uint64_t passed             # deletes since the last note
    Buffer keys                 # keys of the range being deleted
    bint is_long                # the range has too many keys for a note
    bint avoids_pages           # do not read the range, so that a damaged table can be emptied

cdef struct DeletionMark:       # a savepoint for deletions_undo
    size_t notes_size
    uint64_t passed

cdef struct DeletionReader:     # reads an entry's notes; initialize with deletions_read
    Slice notes                 # the bytes after the header of the next note
    uint64_t passed             # deletes before the next note
    uint64_t key_count          # keys in the next note
    bint has_next


cdef inline void deletions_reset(Deletions *deletions) noexcept nogil:
    deletions.notes.size = deletions.passed = 0


cdef inline DeletionMark deletions_mark(const Deletions *deletions) noexcept nogil:
    return DeletionMark(deletions.notes.size, deletions.passed)


cdef inline void deletions_undo(Deletions *deletions, DeletionMark mark) noexcept nogil:
    deletions.notes.size, deletions.passed = mark.notes_size, mark.passed


cdef void deletions_free(Deletions *deletions) noexcept nogil
# Collect the keys of a range before it is deleted. Returns 0 or an LMDB code.
cdef int deletions_look(Deletions *deletions, MDB_txn *txn, MDB_dbi data, uint64_t table,
                        const Query *query) noexcept nogil
# Record a delete. For a range, call deletions_look first; its first *deleted* keys were removed.
# Returns -1 if out of memory.
cdef int deletions_add(Deletions *deletions, const Query *query, uint64_t deleted) noexcept nogil
# To note individual keys as one delete, call deletions_begin, deletions_take for each key, and
# deletions_end. The last two return -1 if out of memory.
cdef inline void deletions_begin(Deletions *deletions) noexcept nogil:
    deletions.keys.size = 0


cdef int deletions_take(Deletions *deletions, Slice key) noexcept nogil
cdef int deletions_end(Deletions *deletions, uint64_t count) noexcept nogil

# Both return -1 if the notes are malformed.
cdef int deletions_read(DeletionReader *reader, Slice notes) noexcept nogil
# Advance to the next delete. Returns 1 if it has a note, and then sets *keys* and *count*.
cdef int deletion_next(DeletionReader *reader, Slice *keys, uint64_t *count) noexcept nogil
# Consume the next key. Returns False if it is malformed.
cdef bint deleted_key_next(Slice *keys, Slice *key) noexcept nogil
