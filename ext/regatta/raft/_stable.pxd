"""The durable log of one replica, with its newest entries in memory.

A write has two steps. `write` queues it in the backing, in the core's order. `written` records that
it is durable, and only then can the core read it here. Until then, the core reads those entries
from its own unstable log. So the core reads exactly what was acknowledged to it, and at least that
much survives a crash:

- The core requests only entries below its unstable log. Before it queues a write that removes
  entries, it covers their indexes with its unstable log, so it never requests a removed entry.
- `written` runs before the message's responses are stepped. When the core's unstable log is
  empty, every write has been acknowledged, and the last entry here is the core's last entry.
"""
from libc.stdint cimport uint64_t

from regatta.raft._message cimport ConfState, HardState, Message, Snapshot
from regatta.raft._storage cimport Storage

cdef class Backing:
    cpdef tuple load(self)                  # (HardState, compacted index, compacted term, last index)
    cpdef list read(self, uint64_t low, uint64_t high, uint64_t bytes_max)
    cpdef uint64_t readable(self) except? 0         # the last index that `read` can return
    cpdef void set_hard_state(self, HardState state) except *
    cpdef void truncate(self, uint64_t first) except *
    cpdef void append(self, list entries) except *
    cpdef void compact(self, uint64_t index, uint64_t term) except *
    cpdef void reset(self, uint64_t index, uint64_t term) except *
    cpdef void remove(self) except *

cdef class StableLog(Storage):
    cdef readonly Backing backing
    # Invariant: compacted_index <= last_index.
    cdef readonly uint64_t compacted_index  # entries up to here are removed; 0 for none
    cdef readonly uint64_t compacted_term
    cdef uint64_t last
    cdef readonly uint64_t last_term
    cdef readonly HardState hard_state      # the newest one, durable or not
    cdef HardState stored                   # as last queued in the backing
    cdef uint64_t queued_last               # last index after all queued writes
    cdef ConfState conf_state               # as of the applied index at the start
    # The newest entries. Invariant: recent[i].index == last - len(recent) + 1 + i.
    cdef list recent
    cdef readonly uint64_t recent_bytes     # their encoded size
    cdef public uint64_t recent_bytes_max
    cdef object take_snapshot               # () -> Snapshot, or None

    cpdef bint write(self, Message message) except -1
    cpdef void write_commit(self, uint64_t index) except *
    cpdef void written(self, Message message) except *
    cpdef uint64_t compact(self, uint64_t index) except? 0
    cpdef void trim(self) except *

    cdef int _recover(self, uint64_t applied, uint64_t applied_term) except -1
    cdef uint64_t _term_at(self, uint64_t index) except? 0
    cdef int _check_ends(self, uint64_t applied, uint64_t applied_term) except -1
    cdef int _add(self, list entries) except -1
    cdef list _read(self, uint64_t low, uint64_t high, uint64_t bytes_max)
    cdef uint64_t _recent_first(self) noexcept
    cdef int _drop_oldest(self, Py_ssize_t count) except -1
