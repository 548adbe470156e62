"""Types for ready.py, which is compiled with them."""
cimport cython
from libc.stdint cimport int64_t, uint64_t

from regatta.cluster.replica._leaders cimport Leaders
from regatta.cluster.replica._pending cimport Backlog
from regatta.cluster.replica.commit_notifier cimport CommitNotifier
from regatta.cluster.replica.replica cimport Replica
from regatta.raft._message cimport Entry as _Entry, Message as _Message, Snapshot as _Snapshot

cdef int VOTE, APP, PROP, APP_RESP, SNAP


@cython.final
cdef class Append:
    cdef readonly uint64_t ticket
    cdef readonly Replica replica
    cdef readonly _Message message
    cdef readonly list vote_requests


@cython.final
cdef class ApplyTask:
    cdef readonly Replica replica
    cdef readonly list entries
    cdef readonly _Snapshot snapshot
    cdef readonly Py_ssize_t count
    cdef public Py_ssize_t taken


@cython.locals(entry=_Entry)
cdef bint has_changes(list entries) except -1

cdef class ReadyHandler:
    cdef public Py_ssize_t slice_max
    cdef readonly list replicas
    cdef readonly dict by_group
    cdef readonly Leaders leaders
    cdef readonly Backlog backlog
    cdef readonly object compactor
    cdef bytes _run_id
    cdef object _log
    cdef object _machines
    cdef object _transfers
    cdef readonly CommitNotifier commit_notifier
    cdef object _send
    cdef object _on_broken
    cdef uint64_t _recent_bytes_max
    cdef dict _scheduled
    cdef object _appending
    cdef dict _applying
    cdef dict _delayed
    cdef uint64_t _delayed_bytes
    cdef object _results
    cdef readonly list woken
    cdef readonly list waiting
    cdef object _forwarder
    cdef public object on_chunk
    cdef object _checkpoints
    cdef list _installed

    cpdef void schedule(self, Replica replica) except *
    cpdef void step(self, Replica replica, _Message message) except *
    cpdef bint has_work(self) except -1
    cpdef bint has_delayed(self) except -1

    @cython.locals(has_more=bint)
    cpdef bint take_finished(self) except -1

    @cython.locals(replica=Replica, due=list)
    cpdef bint run(self) except -1

    @cython.locals(message=_Message, vote_requests=list)
    cdef void _carry_out(self, Replica replica) except *

    @cython.locals(term=uint64_t, leader=uint64_t)
    cdef void _publish_leader(self, Replica replica) except *
    cdef void _deliver(self, Replica replica, _Message message) except *
    cdef void _append(self, Replica replica, _Message message, list vote_requests) except *
    cdef void _write(self, Replica replica, _Message message, list vote_requests) except *

    @cython.locals(committed=uint64_t, left=Py_ssize_t, done=Append)
    cdef bint _take_appended(self) except -1
    cdef void _send_after_sync(self, Append done) except *

    @cython.locals(entries=list, is_last=bint)
    cdef void _apply(self, Replica replica, _Message message) except *
    cdef bint _may_delay(self, Replica replica) except -1
    cdef void _queue_delayed(self, Replica replica) except *
    cdef void _queue_new(self, Replica replica, list entries) except *
    cdef void _apply_ahead(self, Replica replica, list entries) except *
    cdef void _add_entries_task(self, Replica replica, list entries) except *
    cdef void _install(self, Replica replica, _Message message) except *
    cdef void _add_task(self, ApplyTask work) except *

    @cython.locals(begin=Py_ssize_t, position=Py_ssize_t, entry=_Entry)
    cdef void _queue_entries(self, Replica replica, list entries) except *

    @cython.locals(left=Py_ssize_t, missing_count=Py_ssize_t, begin=Py_ssize_t, work=ApplyTask,
                   results=list)
    cdef bint _take_applied(self) except -1

    @cython.locals(first=Py_ssize_t)
    cdef void _take_results(self, ApplyTask work, list results) except *
    cdef void _continue_after_install(self, Replica replica, _Snapshot snapshot) except *
    cdef void _acknowledge(self, Replica replica, list entries, list results) except *
    cdef void _check_latest(self, Replica replica, _Entry applied) except *

    @cython.locals(message=_Message)
    cdef void _on_applied(self, Replica replica) except *
