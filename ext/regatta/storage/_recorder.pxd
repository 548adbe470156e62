"""Writes the history of the keys that the data thread changes.

History is local to a node, and no command reads it. So the recorder may give up a table's history
at any time, by raising its floor, without changing what a command does. Functions return 0 or an
LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.base.wire._table_meta cimport KeySpace
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._put_notes cimport PutNotes
from regatta.storage._undo cimport Era

cdef enum:
    # Nodes stamp their own proposals, so times can run backwards slightly. After a larger step, the
    # earlier time came from a wrong clock.
    REORDERED_MS_MAX = 60_000

cdef struct Recorder:           # initialize with zeroes, then set *history* and *bytes_max*
    MDB_dbi history
    uint64_t bytes_max          # an era with more bytes than this records nothing
    MDB_cursor *undos           # both belong to the write transaction; NULL until recorder_open
    MDB_cursor *tombstones
    bint met_damage             # a page or a record of the history is damaged
    Buffer old                  # scratch space for a replaced record
    PutNotes notes
    # The table that is being changed.
    Era *era
    KeySpace *key_space         # unlike the history, it is the same on all replicas
    uint64_t table
    bint is_on                  # its history is kept
    # The entry that is being applied.
    uint64_t revision
    uint64_t time_ms
    Slice author
    uint64_t step               # as in Undo
    bint expires                # it deletes expired keys
    bint has_loss               # it has changed keys without undo records

cdef struct RecorderMark:       # a savepoint for recorder_undo
    Era era
    KeySpace key_space
    size_t notes_size
    uint64_t notes_revision


cdef inline RecorderMark recorder_mark(const Recorder *recorder) noexcept nogil:
    return RecorderMark(recorder.era[0], recorder.key_space[0], recorder.notes.bytes.size, recorder.notes.revision)


cdef inline void recorder_undo(Recorder *recorder, RecorderMark mark) noexcept nogil:
    """Return to a savepoint, after a nested transaction was aborted."""
    recorder.era[0], recorder.key_space[0] = mark.era, mark.key_space
    recorder.notes.bytes.size, recorder.notes.revision = mark.notes_size, mark.notes_revision


cdef inline void key_space_begin(Recorder *recorder) noexcept nogil:
    """Give the table a key space unless it has one. It begins with the state before the entry."""
    if recorder.key_space.changed == 0:
        recorder.key_space.changed = max(recorder.revision - 1, <uint64_t>1)


cdef inline void key_space_change(Recorder *recorder) noexcept nogil:
    """Note that the entry has changed a key."""
    if recorder.key_space.changed:
        recorder.key_space.changed = recorder.revision


cdef inline bint is_recording(const Recorder *recorder) noexcept nogil:
    """Return whether the next change gets an undo record. *recorder* may be NULL."""
    return (recorder != NULL and recorder.is_on and recorder.era.byte_count <= recorder.bytes_max
            and recorder.era.floor < recorder.revision and recorder.era.changed <= recorder.revision)


# Open the cursors unless they are open. Not within a nested transaction.
cdef int recorder_open(Recorder *recorder, MDB_txn *txn) noexcept nogil
cdef void recorder_close(Recorder *recorder) noexcept nogil
# Forget the cursors and notes of a transaction that has ended.
cdef void recorder_reset(Recorder *recorder) noexcept nogil
cdef void recorder_free(Recorder *recorder) noexcept nogil
# Begin an entry. A *time_ms* of 0, from an older proposer, stands for the current time.
cdef void recorder_stamp(Recorder *recorder, uint64_t revision, uint64_t time_ms,
                         Slice author, uint64_t change_id) noexcept nogil
# Record that the entry changes the stored *key*. *old* is its record, or NULL for none. *how* is
# UNDO_DELETED, UNDO_TTL_ADDED, or 0 for a put.
cdef int record_change(Recorder *recorder, const MDB_val *key, const MDB_val *old, int how) noexcept nogil
# Record that the entry has changed keys without undo records.
cdef void record_loss(Recorder *recorder) noexcept nogil
# Return *code*, and set met_damage if it means that the history is damaged.
cdef int history_checked(Recorder *recorder, int code) noexcept nogil
# Return the wall clock in Unix milliseconds.
cdef uint64_t wall_ms() noexcept nogil
