"""The Raft logic of one replica, without clock, socket, file or source of randomness."""
from libc.stdint cimport uint64_t

from regatta.raft._message cimport HardState, Message
from regatta.raft._raft_state cimport RaftState
from regatta.raft._ready cimport Ready


cdef class Core:
    cdef RaftState state
    cdef bint async_storage_writes

    # The state that the last Ready reported.
    cdef uint64_t reported_leader
    cdef int reported_role
    cdef HardState reported_hard_state

    # Synchronous mode: messages to step once the driver has processed the last Ready.
    cdef list steps_on_advance

    cpdef int tick(self, uint64_t passed=*, uint64_t heard=*) except -1
    cpdef int propose_batch(self, list datas) except -1
    cpdef int step(self, Message message) except -1
    cpdef bint has_ready(self) except -1
    cpdef Ready ready(self)
    cpdef int advance(self) except -1

    cdef int step_own(self, Message message) except -1
    cdef int accept(self, Ready ready) except -1
    cdef bint soft_state_changed(self) noexcept
    cdef bint hard_state_changed(self) noexcept
    cdef object soft_state(self)
    cdef HardState hard_state(self)
