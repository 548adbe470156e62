"""Outcomes of log entries whose effect cannot be derived from the entry: one mark per command.

With the marks, a node that has received only part of a table can apply later entries to that part
(`storage._replay`). An entry whose marks are all MARK_DONE has no record. Each of these records in
``meta`` starts with a checksum:

- ``o`` + group id + index: the marks, up to the last one that is not MARK_DONE.
- ``d`` + group id + index: the deleted keys (`storage._deletions`).
- ``n`` + group id + index: notes on the puts of the entries up to it (`storage._put_notes`).
- ``w`` + group id + index: the line of history that a swap has ended (`storage._swaps`).
- ``h`` + group id: the indexes from which marks and deleted keys are known, and the last compaction.

Functions return 0 or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val
from regatta.storage._record cimport number_write

cdef enum:
    MARK_DONE = 0               # executed; for a transaction, its success branch
    MARK_REFUSED = 1            # no key was changed, but the position of its source advances
    # A transaction executed its failure branch, or an ADD_TTL only renewed keys.
    MARK_OTHERWISE = 2
    # A range was deleted or touched up to a key: size (2 bytes) and key follow. For an increment,
    # the new number follows instead, as text; with a TTL, after the expiry time (8, big-endian).
    MARK_PART = 3
    MARK_NOTHING = 4            # it changed nothing, not even a position
    # Not the mark of a command. It comes first if the table has a key space, unless the command's
    # type shows that: the entry's puts count versions.
    MARK_KEY_SPACE = 5

cdef struct Marks:              # for one entry; initialize with zeroes, free with marks_free
    Buffer bytes
    size_t stored_size          # bytes up to the last mark other than MARK_DONE

cdef void marks_reset(Marks *marks) noexcept nogil
cdef void marks_free(Marks *marks) noexcept nogil
# Append MARK_DONE as the provisional mark of the next command. Returns -1 if out of memory.
cdef int marks_add(Marks *marks) noexcept nogil
# Change the mark of the newest command.
cdef void marks_set(Marks *marks, uint8_t mark) noexcept nogil
# Change it to MARK_PART, with the key or number *rest*. Returns -1 if out of memory.
cdef int marks_set_part(Marks *marks, Slice rest) noexcept nogil
# Read the next command's mark from *marks*, and the key after MARK_PART. Returns -1 if it is
# malformed.
cdef int mark_next(Slice *marks, Slice *rest) noexcept nogil

cdef enum:                      # kinds of records for an entry: the first letter of the key
    MARKS = 0x6F                # "o"
    DELETED_KEYS = 0x64         # "d"
    PUT_NOTES = 0x6E            # "n"
    SWAP = 0x77                 # "w"

cdef enum:
    OUTCOME_KEY_SIZE = 17       # a letter, the group's id and the index

cdef inline void outcome_key(uint8_t *scratch, uint8_t letter, uint64_t group, uint64_t index,
                             MDB_val *key) noexcept nogil:
    scratch[0] = letter
    number_write(scratch + 1, group)
    number_write(scratch + 9, index)
    key.mv_data, key.mv_size = scratch, OUTCOME_KEY_SIZE

cdef struct History:            # which entries of a group's log have known effects; zeroes for all
    uint64_t outcomes_after     # the marks of entries up to this index are unknown
    uint64_t changes_after      # the key changes of entries up to this index are unknown
    uint64_t compacted_revision  # a command has dropped the history before it; only stored unless 0

cdef struct RecordCursor:       # iterates over the records of one letter and group
    MDB_cursor *cursor
    uint64_t index              # index of the next record, or UINT64_MAX at the end
    MDB_val key
    MDB_val value

cdef struct OutcomeReader:      # reads the outcome records of entries in log order
    RecordCursor marks
    RecordCursor deletions

# Start at entry *first*; always call outcomes_end afterwards.
cdef int outcomes_begin(OutcomeReader *reader, MDB_txn *txn, MDB_dbi meta, uint64_t group,
                        uint64_t first) noexcept nogil
# Set *marks* and *deletions* to those of entry *index*, or to empty slices if it has none.
cdef int outcomes_next(OutcomeReader *reader, uint64_t index, Slice *marks,
                       Slice *deletions) noexcept nogil
cdef void outcomes_end(OutcomeReader *reader) noexcept nogil

# Return {index: content} for the entries of a group from *first* to *last* that have a record.
cdef dict outcomes_between(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group,
                           uint64_t first, uint64_t last)
cdef int outcome_store(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group, uint64_t index,
                       const uint8_t *content, size_t size) noexcept nogil
# Delete at most *left* records of a group's entries up to *last*, decrementing *left*.
cdef int outcomes_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t last,
                       size_t *left) noexcept nogil
cdef int history_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, History *history) noexcept nogil
cdef int history_store(MDB_txn *txn, MDB_dbi meta, uint64_t group, const History *history) noexcept nogil
cdef int history_note_compaction(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t revision) noexcept nogil
# Record that the changes up to *index* are unknown, and unless *keeps_marks* the marks, too.
cdef int known_effects_restart(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t index,
                               bint keeps_marks) noexcept nogil
cdef int history_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
