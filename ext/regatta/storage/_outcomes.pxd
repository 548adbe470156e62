"""The outcomes of log entries whose effect can't be told from the entry: a mark for each command.

With the marks, a node that has only copied a part of a table can apply later entries to it without
the rest (`store._replay`). An entry whose marks are all MARK_DONE has no record. Records in
``meta``, each with a checksum first: ``o`` + group id + index -> the marks up to the last that is
not MARK_DONE; ``d`` + group id + index -> the deleted keys (`store._deletions`); ``h`` + group id
-> since when both are known. Functions return 0, or an LMDB code.
"""
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_cursor, MDB_dbi, MDB_txn, MDB_val

cdef enum:
    MARK_DONE = 0               # executed; of a transaction: its success branch
    MARK_REFUSED = 1            # no pair was changed; the position of its source advances
    # Of a transaction: its failure branch was executed. Of an ADD_TTL: it only renewed keys.
    MARK_OTHERWISE = 2
    # A range was deleted or touched up to a key: size (2 bytes) and key follow. Of an increment: the
    # new number follows likewise, as text; with a TTL, after the key's deadline (8, big-endian).
    MARK_PART = 3
    MARK_NOTHING = 4            # it changed nothing, not even a position

cdef struct Marks:              # of one entry; start with all zeroes, end with marks_free
    Buffer bytes
    size_t stored_size          # bytes up to the last mark other than MARK_DONE

cdef void marks_reset(Marks *marks) noexcept nogil
cdef void marks_free(Marks *marks) noexcept nogil
# Add the mark of the next command, MARK_DONE for now. Returns -1 if there is no memory.
cdef int marks_add(Marks *marks) noexcept nogil
# Change the mark of the newest command.
cdef void marks_set(Marks *marks, uint8_t mark) noexcept nogil
# Change it to MARK_PART, with the key or number *rest*. Returns -1 if there is no memory.
cdef int marks_set_part(Marks *marks, Slice rest) noexcept nogil
# Read the next command's mark from *marks*, and the key after MARK_PART. Returns -1 if it is
# malformed.
cdef int mark_next(Slice *marks, Slice *rest) noexcept nogil

cdef enum:                      # what is recorded of an entry: the first letter of a record's key
    MARKS = 0x6F                # "o"
    DELETED_KEYS = 0x64         # "d"

cdef struct History:            # which entries of a group's log tell what they did; zeroes: all
    uint64_t outcomes_after     # the marks of entries up to this index are unknown
    uint64_t changes_after      # and the changes of pairs up to this one

cdef struct RecordCursor:       # over records of one letter and group
    MDB_cursor *cursor
    uint64_t index              # of the record that comes next, or the highest number
    MDB_val key
    MDB_val value

cdef struct OutcomeReader:      # reads what is recorded of entries in their order
    RecordCursor marks
    RecordCursor deletions

# Begin with the entry *first*; call outcomes_end in any case.
cdef int outcomes_begin(OutcomeReader *reader, MDB_txn *txn, MDB_dbi meta, uint64_t group,
                        uint64_t first) noexcept nogil
# Set *marks* and *deletions* to those of the next entry to look at, empty if there are none.
cdef int outcomes_next(OutcomeReader *reader, uint64_t index, Slice *marks,
                       Slice *deletions) noexcept nogil
cdef void outcomes_end(OutcomeReader *reader) noexcept nogil

# Return {index: content} for the entries of a group from *first* to *last* that have a record.
cdef dict outcomes_between(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group,
                           uint64_t first, uint64_t last)
cdef int outcome_store(MDB_txn *txn, MDB_dbi meta, uint8_t letter, uint64_t group, uint64_t index,
                       const uint8_t *content, size_t size) noexcept nogil
# Delete the records of a group's entries up to *last*, *left* of them at most; *left* counts down.
cdef int outcomes_drop(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t last,
                       size_t *left) noexcept nogil
cdef int history_load(MDB_txn *txn, MDB_dbi meta, uint64_t group, History *history) noexcept nogil
# Record that the changes up to *index* are unknown, and unless *keeps_marks* the marks, too.
cdef int history_begin(MDB_txn *txn, MDB_dbi meta, uint64_t group, uint64_t index,
                       bint keeps_marks) noexcept nogil
cdef int history_remove(MDB_txn *txn, MDB_dbi meta, uint64_t group) noexcept nogil
