"""Types for driver.py, which is compiled because each write passes through it four times."""
cimport cython

from regatta.cluster.replica._cluster_clock cimport ClusterClock
from regatta.cluster.replica._leaders cimport Leaders
from regatta.cluster.replica._pending cimport Backlog
from regatta.cluster.replica.ready cimport ReadyHandler
from regatta.cluster.replica.replica cimport Replica
from regatta.raft._message cimport Message as _Message

cdef int APP, SNAP, HEARTBEAT, HEARTBEAT_RESP, TRANSFER_LEADER

cdef class Driver:
    cdef readonly object storage
    cdef readonly ReadyHandler handler
    cdef readonly Backlog backlog
    cdef readonly Leaders leaders
    cdef readonly object admission
    cdef readonly object renewals
    cdef readonly ClusterClock clock
    cdef readonly object cluster_time
    cdef public object on_applied
    cdef object _wake
    cdef object _log
    cdef object _node
    cdef object _cluster
    cdef object _send_to_peer
    cdef object _cork
    cdef object _on_behind
    cdef object _ticker
    cdef set _noted_alive
    cdef dict _offers
    cdef double _ticked_s
    cdef object _ticking
    cdef bint _is_idle
    cdef object _log_seen
    cdef double _log_seen_s
    cdef bint _log_is_slow
    cdef double _full_s
    cdef double _space_seen_s
    cdef object _on_failure
    cdef object _crash_report
    cdef object _loop
    cdef object _start_error
    cdef list _recovering
    cdef bint _is_due
    cdef object _batch_wait
    cdef list _asking
    cdef list _early
    cdef unsigned long long _newest
    cdef readonly dict _with_deadlines
    cdef readonly object _deadline_timer
    cdef object _look
    cdef object _delay_timer
    cdef double _delayed_s
    cdef list _unswept
    cdef double _swept_s
    cdef object _batches_seen
    cdef object _log_batches_seen
    cdef bint _failed
    cdef bint _stalled

    @cython.locals(runs_at_once=bint)
    cpdef on_messages(self, list messages)

    @cython.locals(replica=Replica, is_news=bint)
    cdef _on_message(self, group, _Message message)
    cpdef schedule(self, Replica replica)
    cpdef schedule_with_deadlines(self, replica)
    cdef _run_soon(self)
    cpdef _run(self)
    cdef _run_corked(self, bint has_results)
    cdef bint _take_results(self) except -1
    cdef _run_replicas(self)
