"""Divides the time of the event loop among the sessions of a server."""
from regatta.base.http2._work_limit cimport SharedWork

cdef class Scheduler:
    cdef SharedWork work
    cdef bint is_notified           # reset() will be called
