"""Types for transport.py, which is compiled with them."""

cdef class Transport:
    cdef readonly object own
    cdef public object received_count
    cdef public object dropped_count
    cdef public object answer_replica_set
    cdef object _replicas
    cdef object _tls
    cdef object _known
    cdef list _servers
    cdef bint _is_closed
    cdef dict _inbound
    cdef readonly object refusals
    cdef readonly dict links
    cdef readonly list closed_links
    cdef object _queue_bytes_max
    cdef object _members_query
    cdef object _warned_index
    cdef set _closing
    cdef dict _requests
    cdef readonly dict _inbound_requests

    cpdef receive(self, node, content)
