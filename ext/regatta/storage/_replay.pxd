"""Applies log entries to a part of a table, with the outcomes that they had on another node.

Only pairs of the part are read, so that this works while the rest of the table is not copied yet.
With a sink, the changes go there, and no pair is read.
"""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._command cimport Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._pairs cimport Table

cdef enum:
    MARKS_DAMAGED = -12         # distinct from LMDB's codes: marks, notes or pairs are malformed
    COMMAND_UNKNOWN = -19       # likewise: a command has a type that this version doesn't know

cdef struct Sink                # base of what gets changes; its functions return 0 or an error code

ctypedef int (*TakePut)(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil
# With a *range_end*, all keys from *key* up to it are deleted: there were too many to note them.
ctypedef int (*TakeDelete)(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil

# Keys were renewed, and with *adds_ttl* those without a TTL got one; a *range_end* as above.
ctypedef int (*TakeTouch)(Sink *sink, const Pair *pair, Slice range_end, bint adds_ttl) noexcept nogil

cdef struct Sink:
    TakePut put
    TakeDelete delete
    TakeTouch touch             # or NULL
    bint expires                # what is deleted had a deadline, which has passed
    uint64_t before             # it has all changes up to this revision

cdef struct Part:
    Table table                 # the part that was copied
    Slice low                   # its keys are not below this one
    Slice high                  # its keys are below this one; "\0" for no end
    Sink *sink                  # gets the changes instead of the data, or NULL

# Apply the entry with a *revision*: its command *message*, with its *marks*
# (`store._outcomes`). A sink also needs the notes about its deleted keys (`store._deletions`).
cdef int replay(MDB_txn *txn, MDB_dbi data, Part *part, Slice message, uint64_t revision,
                Slice marks, Slice deletions) noexcept nogil
# Apply the entries of another cluster that a command has.
cdef int replay_replicated(MDB_txn *txn, MDB_dbi data, Part *part, Slice message) noexcept nogil
# Store copied pairs with their revisions: each KeyValue in a *field* of *message*. The table must not
# have their keys. *last* becomes the last key, unless there is none.
cdef int load_pairs(MDB_txn *txn, MDB_dbi data, Table *table, Slice message, uint32_t field,
                    Slice *last) noexcept nogil
# Pass the changes of a log entry on to *sink*. The entries of a table that *is followed* carry their
# own revisions.
cdef int tell_entry(Sink *sink, bint is_followed, uint64_t revision, int kind, Slice command,
                    Slice marks, Slice deletions) noexcept nogil
