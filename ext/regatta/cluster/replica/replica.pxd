"""Types for replica.py. Compiling it cuts the cost of a pass over a replica to a third."""
from libc.stdint cimport int64_t, uint64_t

from regatta.cluster.replica._pending cimport Backlog
from regatta.raft._core cimport Core as _Core
from regatta.raft._stable cimport StableLog as _StableLog

cdef class Replica:
    cdef readonly uint64_t id
    cdef readonly uint64_t node
    cdef readonly _Core core
    cdef readonly _StableLog log
    cdef public uint64_t applied
    cdef readonly uint64_t first_term
    cdef public uint64_t queued_index
    cdef public uint64_t done
    cdef readonly list committed
    cdef public bint has_members
    cdef public bint is_alone
    cdef public bint is_only_member
    cdef public uint64_t former_members_index
    cdef public bint is_latest
    cdef public bint is_installing
    cdef public bint is_asleep
    cdef public bint is_held
    cdef public uint64_t replacement_count
    cdef public str failure
    cdef public bint is_deleted
    cdef readonly Backlog backlog
    cdef readonly list proposed
    cdef public object pending
    cdef readonly list in_doubt
    cdef readonly dict forwarded
    cdef public dict taken
    cdef public uint64_t taken_term
    cdef readonly dict awaited
    cdef public PendingReads reads
    cdef public list held_appends
    cdef readonly list listeners
    cdef readonly object log_holds
    cdef public object on_members
    cdef public tuple last_write
    cdef public uint64_t dropped_proposal_count
    cdef public uint64_t rejected_append_count
    cdef public uint64_t leader_change_count
    cdef public uint64_t led_term

    cpdef void update_members(self) except *
    cpdef void campaign_if_alone(self) except *
    cpdef list enter_log(self)

cdef class PendingReads:
    cdef readonly bytes run_id
    cdef readonly uint64_t count
    cdef readonly int64_t rounds
    cdef public list new
    cdef readonly dict asked
    cdef list overdue
    cdef readonly object confirmed
    cdef readonly uint64_t repeated_count

    cpdef void ask(self, _Core core) except *
    cpdef void confirm(self, bytes context, uint64_t index) except *
    cpdef void open(self, uint64_t applied) except *
