"""Types for commit_notifier.py, which is compiled with them."""

cdef class CommitNotifier:
    cdef dict _by_group
    cdef object _send
    cdef readonly dict held

    cdef bint _is_awaited(self, group, message) except -1
