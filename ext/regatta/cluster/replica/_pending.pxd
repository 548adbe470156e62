"""Tracks writes from proposal to response, and limits how many may be pending."""
from libc.stdint cimport int64_t, uint64_t

cpdef enum Deadline:            # returned by PendingWrite.check_deadline
    SETTLED = 0                 # the deadline is checked elsewhere
    WAITS = 1                   # the deadline has not passed
    OVER = 2                    # the caller is gone, or was just sent a timeout

cpdef enum Taken:               # returned by Backlog.take
    TAKEN = 0
    BUSY = 1                    # too many writes are pending
    NO_SPACE = 2                # the disk is full

cdef class Backlog:
    cdef public bint is_open
    cdef public int64_t count
    cdef public int64_t bytes
    cdef public int64_t work_us
    cdef public object reserve_space        # reserves disk space; None if nothing is written
    cdef int64_t bytes_max, work_us_max     # for all groups together
    # Commands that still fit into the reserved space: [0] deletes, [1] writes that add data.
    cdef int[2] reserved_commands

    cpdef int take(self, Backlog share, int64_t command_bytes, int64_t work_us, bint adds_data,
                   int count=*, bint in_advance=*) except -1
    cdef bint reserve_in_advance(self, bint adds_data) except -1
    cpdef int add(self, Py_ssize_t count, int64_t command_bytes, int64_t work_us) except -1

cdef class PendingWrite:
    cdef readonly bytes command
    cdef readonly int64_t work_us
    cdef readonly uint64_t index        # index and term of its log entry; 0 until it is appended
    cdef readonly uint64_t term

    cpdef int complete(self, int code, bint failure_branch, bytes payload) except -1
    cpdef int fail(self, object error) except -1
    cpdef int check_deadline(self, int64_t time_ns, bint is_dropped) except -1
