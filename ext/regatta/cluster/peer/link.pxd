"""Types for link.py, which is compiled with them."""

cdef class Link:
    cdef readonly object node
    cdef public bint is_open
    cdef public object failed_count
    cdef public object failed_ask_count
    cdef public object sent_count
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
    cdef object _loop
    cdef list _urgent
    cdef object _waiting
    cdef Py_ssize_t _waiting_bytes
    cdef bint _is_due
    cdef object _epoch
    cdef object _writer
    cdef set _logged
    cdef object _task

    cpdef send(self, group, message)
    cpdef pump(self)
