"""Executes the commands of log entries against a table or the catalogue."""
from libc.stdint cimport uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice
from regatta.storage._catalogue cimport Group
from regatta.storage._deletions cimport Deletions
from regatta.storage._lmdb_h cimport MDB_dbi, MDB_env, MDB_txn
from regatta.storage._outcomes cimport Marks
from regatta.storage._pairs cimport CommandStatus
from regatta.storage._quotas cimport QUOTA_TEXT_SIZE
from regatta.storage._tables cimport Tables

cdef struct Execution:          # execution state; set the first three fields and zero the rest
    MDB_env *env
    MDB_dbi data
    Tables *tables
    Buffer results              # each command appends the fields of its CommandResult
    Marks marks                 # marks of the current entry
    Deletions deletions         # keys deleted by the current entry
    uint64_t record_count       # puts and deletes executed
    uint64_t swap_revision      # of the current entry, if it has finished a restore; else 0
    int depth                   # nesting depth of sequences
    bint in_source              # within a command that has a source
    bint has_met_damage         # a command of the current entry's sequence has failed with DATA_LOSS
    Slice comparison            # borrowed from the current entry; NULL data for none
    char[QUOTA_TEXT_SIZE] quota_text    # the error of the last entry that exceeded a quota

# Execute an entry's command; the group's applied index must be the entry's index. Returns 0 or an
# LMDB code, and sets *status* for the client. Returns ITEM_UNDONE if the command is rejected after
# it has changed something, or COMMAND_UNKNOWN; in both cases *txn* must not be committed.
cdef int command_run(Execution *run, MDB_txn *txn, Group *group, Slice message, uint64_t revision,
                     CommandStatus *status) noexcept nogil
