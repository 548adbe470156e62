"""The keys that the deletes of a log entry deleted, where their commands don't tell.

A delete is noted if it found nothing, or if it deleted a range of up to limits.deleted_keys_max
keys. So is what an EXPIRE deleted. Other deletes are what their commands say: the key, or the whole range. The notes of an entry
are stored beside its outcome, unless there are none. For each noted delete, in their order: how
many deletes came since the last noted one, the number of its keys, and then size and bytes of each
key. All numbers are varints.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._scan cimport Query

cdef struct Deletions:          # of one entry; start with all zeroes, end with deletions_free
    Buffer notes
    uint64_t passed             # deletes since the last noted one
    Buffer keys                 # of the range that is being deleted
    bint is_long                # it has more keys than are noted
    bint avoids_pages           # don't read them: a damaged table can still be emptied

cdef struct DeletionMark:       # a moment to go back to
    size_t notes_size
    uint64_t passed

cdef struct DeletionReader:     # of an entry's notes; deletions_read begins
    Slice notes                 # behind the next noted delete
    uint64_t passed             # deletes before it
    uint64_t key_count          # of it
    bint has_next


cdef inline void deletions_reset(Deletions *deletions) noexcept nogil:
    deletions.notes.size = deletions.passed = 0


cdef inline DeletionMark deletions_mark(const Deletions *deletions) noexcept nogil:
    return DeletionMark(deletions.notes.size, deletions.passed)


cdef inline void deletions_undo(Deletions *deletions, DeletionMark mark) noexcept nogil:
    deletions.notes.size, deletions.passed = mark.notes_size, mark.passed


cdef void deletions_free(Deletions *deletions) noexcept nogil
# Read the keys of a range that is to be deleted. Returns 0 or an LMDB code.
cdef int deletions_look(Deletions *deletions, MDB_txn *txn, MDB_dbi data, uint64_t table,
                        const Query *query) noexcept nogil
# Add a delete. Of a range, which was looked at before, the first *deleted* keys are gone. Returns -1
# if there is no memory.
cdef int deletions_add(Deletions *deletions, const Query *query, uint64_t deleted) noexcept nogil
# Note one more of the keys that deletions_end adds as those of one delete, after deletions_begin. Both
# return -1 if there is no memory.
cdef inline void deletions_begin(Deletions *deletions) noexcept nogil:
    deletions.keys.size = 0


cdef int deletions_take(Deletions *deletions, Slice key) noexcept nogil
cdef int deletions_end(Deletions *deletions, uint64_t count) noexcept nogil

# Both return -1 if the notes are malformed.
cdef int deletions_read(DeletionReader *reader, Slice notes) noexcept nogil
# Go on to the next delete. Returns 1 if it is noted: then *keys* has its *count* keys.
cdef int deletion_next(DeletionReader *reader, Slice *keys, uint64_t *count) noexcept nogil
# Take the next key. Returns False if it is malformed.
cdef bint deleted_key_next(Slice *keys, Slice *key) noexcept nogil
