"""Types for transport.py, which is compiled with them."""
cimport cython

from regatta.cluster.peer.link cimport Link
from regatta.raft._message cimport Message as _Message

cdef int TRANSFER_LEADER, READ_INDEX

cdef class Transport:
    cdef readonly object own
    cdef public Py_ssize_t received_count
    cdef public object dropped_count
    cdef public object respond_to_replica_set
    cdef unsigned long long _node
    cdef object _replicas
    cdef object _tls
    cdef object _known
    cdef list _servers
    cdef bint _is_closed
    cdef bint _is_corked
    cdef bint _has_output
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

    @cython.locals(link=Link)
    cpdef send(self, group, _Message message)

    @cython.locals(link=Link)
    cpdef _pump(self)

    cpdef receive(self, unsigned long long node, list frames)

    @cython.locals(message=_Message, is_theirs=bint)
    cdef _decode(self, unsigned long long node, content, list messages)
