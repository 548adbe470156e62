"""Lets the event loop run during compiled loops, which unlike Python's never release the GIL."""

cdef inline void share_gil(Py_ssize_t step) noexcept:
    """Hand the GIL to a thread that has waited for it, at every 32nd *step* of a loop."""
    if step & 31 == 31:
        with nogil:
            pass
