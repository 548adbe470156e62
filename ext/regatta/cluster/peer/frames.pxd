"""Types for frames.py, which is compiled since every message between nodes passes through it."""

cdef class Frames:
    cdef object _epoch
    cdef object _first_bytes_max
    cdef object _buffer
    cdef bint _is_first
    cdef readonly object dropped_count
