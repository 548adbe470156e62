"""Enforces time limits and the memory limit for connections with unfinished calls.

One timer serves all connections of a port, and only runs while calls are unfinished. So idle
connections cost nothing.
"""
from regatta.base.http2._linked_list cimport Link

cdef class SweptConnection:
    """Base class of connections that a Sweeper checks."""

    cdef Link link                      # in the sweeper's list

    # Enforce the connection's time limits. Returns how many streams were checked, 0 if none is
    # unfinished.
    cdef Py_ssize_t check(self, double now) except -1
    # The memory of its requests and responses, and the time of their last progress, 0.0 if unknown.
    cdef size_t held(self) noexcept
    cdef double progress_s(self) noexcept
    # Close the connection to free its memory.
    cdef int evict(self) except -1

cdef class Sweeper:
    cdef object loop
    cdef Link members
    cdef Py_ssize_t member_count
    cdef Py_ssize_t left_count          # members that this round has yet to check
    cdef readonly bint is_scheduled     # the timer runs
    cdef bint evicting
    cdef Py_ssize_t unlogged_count      # connections closed since the last log line
    cdef double logged_s                # time of that line; 0.0 before the first
    cdef size_t peak_bytes              # peak memory use since trim_memory() last released memory

    cdef int trim_memory(self) except -1
    # Check the connection from now on, until all its calls are finished.
    cdef int watch(self, SweptConnection connection) except -1
    cdef void unwatch(self, SweptConnection connection) noexcept
    # Call evict() in the next iteration of the event loop.
    cdef int evict_soon(self) except -1
