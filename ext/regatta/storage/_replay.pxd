"""Applies log entries to a part of a table, with the outcomes that they had on another node.

Only keys within that part are read, so this works while the rest of the table has not arrived yet.
With a sink, the changes are passed to the sink, and no key is read.
"""
from libc.stdint cimport uint32_t, uint64_t

from regatta.base.wire._command cimport Command, Pair
from regatta.base.wire._reader cimport Slice
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_txn
from regatta.storage._recorder cimport Recorder
from regatta.storage._scan cimport compare_bytes
from regatta.storage._table_sizes cimport Table

cdef enum:
    MARKS_DAMAGED = -12         # distinct from LMDB's codes: malformed marks, notes or KeyValues
    COMMAND_UNKNOWN = -19       # likewise: a command has a type that this version doesn't know

cdef struct Sink                # consumes changes; its callbacks return 0 or an error code

ctypedef int (*TakePut)(Sink *sink, const Pair *pair, uint64_t revision) noexcept nogil
# With a *range_end*, all keys in [key, range_end) were deleted: there were too many to list.
ctypedef int (*TakeDelete)(Sink *sink, Slice key, Slice range_end, uint64_t revision) noexcept nogil

# Keys were renewed, and with *adds_ttl* those without a TTL got one. *range_end* is as above.
ctypedef int (*TakeTouch)(Sink *sink, const Pair *pair, Slice range_end, bint adds_ttl,
                          uint64_t revision) noexcept nogil

cdef struct Sink:
    TakePut put
    TakeDelete delete
    TakeTouch touch             # or NULL
    bint expires                # the keys being deleted have expired
    uint64_t before             # the sink has received all changes up to this revision
    uint64_t written_ms         # when the current entry was proposed; 0 if unknown
    uint64_t last_write_ms      # the same for the last entry that `is_write`

cdef struct Part

# Execute a command that empties the whole table or compacts its history. Returns 0 or an LMDB code.
ctypedef int (*ChangeTable)(Part *part, MDB_txn *txn, const Command *command) noexcept nogil

ctypedef int (*OnWrite)(Part *part, Slice key, Slice range_end) noexcept nogil
ctypedef int (*OnExpiry)(Part *part, Slice key, uint64_t time_ms) noexcept nogil

cdef struct Part:               # initialize with zeroes
    Table table                 # the part that was copied
    Slice low                   # inclusive lower bound of its keys
    Slice high                  # exclusive upper bound of its keys; "\0" for none
    Sink *sink                  # receives the changes instead of the table, or NULL
    # Both are set if the part is a whole followed table, and otherwise NULL.
    Recorder *recorder
    ChangeTable change_table
    # Only a staged table has these. The first two are called before a write, also outside the part.
    OnWrite on_write
    OnWrite on_added_ttl
    OnWrite after_put
    OnExpiry on_expiry          # takes the place of a delete
    bint was_emptied            # the sink got the deletes of the keys, but not those of the leases

# Apply the entry with *revision*, whose command is *message*, using its *marks*
# (`storage._outcomes`). A sink also needs the notes on its deleted keys (`storage._deletions`).
cdef int replay(MDB_txn *txn, MDB_dbi data, Part *part, Slice message, uint64_t revision,
                Slice marks, Slice deletions) noexcept nogil
# Apply the upstream cluster's entries that a command contains.
cdef int replay_replicated(MDB_txn *txn, MDB_dbi data, Part *part, Slice message) noexcept nogil
# Store copied keys with their revisions: each KeyValue in *field* of *message*. The keys must not
# exist in the table yet. *last* is set to the last key, if there is one.
cdef int load_pairs(MDB_txn *txn, MDB_dbi data, Table *table, Slice message, uint32_t field,
                    Slice *last) noexcept nogil
# Pass the changes of a log entry to *sink*. With *is_followed*, the entries carry their own
# revisions.
cdef int report_entry(Sink *sink, bint is_followed, uint64_t revision, int kind, Slice command,
                      Slice marks, Slice deletions) noexcept nogil
# Return whether an entry with these marks may have written keys. Follower clusters receive all such
# entries, so they find the same ones.
cdef bint is_write(const Command *command, Slice marks) noexcept nogil


cdef inline bint is_less(Slice a, Slice b) noexcept nogil:
    return compare_bytes(a.data, a.size, b.data, b.size) < 0


# Return whether a range bound means "unbounded".
cdef inline bint is_end(Slice key) noexcept nogil:
    return key.size == 1 and key.data[0] == 0
