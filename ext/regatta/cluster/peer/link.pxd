"""Types for link.py, which is compiled with them."""
cimport cython

from regatta.raft._message cimport Message as _Message

cdef class Link:
    cdef readonly object node
    cdef public bint is_open
    cdef public object failed_count
    cdef public object failed_ask_count
    cdef public Py_ssize_t sent_count
    cdef public object lost_count
    cdef object _own
    cdef list _configured
    cdef list _addresses
    cdef object _current
    cdef object _announced
    cdef object _accept
    cdef object _replicas
    cdef object _tls
    cdef Py_ssize_t _queue_bytes_max
    cdef Py_ssize_t _frame_bytes
    cdef object _loop
    cdef list _urgent
    cdef object _waiting
    cdef Py_ssize_t _waiting_bytes
    cdef object _epoch
    cdef object _writer
    cdef set _logged
    cdef object _task

    @cython.locals(is_urgent=bint, has_space=bint, encoded=bytes)
    cpdef send(self, group, _Message message)

    @cython.locals(parts=list, size=Py_ssize_t)
    cpdef pump(self)
