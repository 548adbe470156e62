"""Copies long data into a bytes object without holding the GIL."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy

from regatta.base.wire._buffer cimport Buffer

cdef enum:
    HELD_COPY_BYTES_MAX = 256 << 10


cdef inline bytes bytes_of(const Buffer *buffer):
    """Return the contents of a buffer, which no other thread may change meanwhile."""
    if buffer.size <= HELD_COPY_BYTES_MAX:
        return PyBytes_FromStringAndSize(<const char *>buffer.data, buffer.size)
    cdef bytes made = PyBytes_FromStringAndSize(NULL, buffer.size)
    cdef char *scratch = PyBytes_AS_STRING(made)
    with nogil:
        memcpy(scratch, buffer.data, buffer.size)
    return made
