"""Types for delay_timer.py, which is compiled with them."""
cimport cython


@cython.final
cdef class DelayTimer:
    cdef double _delay_s
    cdef object _release
    cdef bint _is_waiting
    cdef double _due_s
    cdef object _timer
    cdef public object loop

    cpdef void note(self, bint has_work) except *
