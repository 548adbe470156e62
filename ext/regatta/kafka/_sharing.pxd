"""Lets the event loop run during compiled loops, which unlike Python's never release the GIL."""

# Hand the GIL to a thread that has asked for it.
cdef int offer_gil() except -1


cdef inline int share_gil(Py_ssize_t step) except -1:
    """Offer the GIL at every 32nd *step* of a loop."""
    return offer_gil() if step & 31 == 31 else 0
