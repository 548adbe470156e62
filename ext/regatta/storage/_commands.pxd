"""Executes the commands of log entries, on the pairs of a table or on the catalogue."""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._catalogue_commands cimport Tables
from regatta.storage._deletions cimport Deletions
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_env, MDB_txn
from regatta.storage._outcomes cimport Marks
from regatta.storage._pairs cimport CommandStatus

cdef struct Execution:          # state of executing entries; zero but for the first three
    MDB_env *env
    MDB_dbi data
    Tables *tables
    Buffer results              # each command appends the fields of its CommandResult
    Marks marks                 # of the current entry
    Deletions deletions         # the same
    uint64_t record_count       # puts and deletes executed
    int depth                   # of nested sequences
    bint in_source              # within a command that has a source
    Slice comparison            # of the current entry, borrowed from it; NULL data for none

# Execute the command of an entry; the group's applied index is that of the entry. Returns 0 or an
# LMDB code, and sets *status* for the caller of the command. Returns ITEM_UNDONE if the command is
# refused after it has changed something, or COMMAND_UNKNOWN: then *txn* must not be committed.
cdef int command_run(Execution *run, MDB_txn *txn, Group *group, Slice message, uint64_t revision,
                     CommandStatus *status) noexcept nogil
