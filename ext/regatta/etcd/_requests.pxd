"""Decides which requests the native handler serves, and checks their permissions."""
from libc.stddef cimport size_t

from regatta.base.http2._handler cimport Reply
from regatta.base.wire._etcd cimport EtcdOperation
from regatta.base.wire._reader cimport Slice
from regatta.tables.kv._permissions cimport Access

cdef struct Permit:             # what a client may do
    void *permissions           # its Permissions, borrowed; NULL without an ACL file
    Slice table

cdef struct WriteShape:         # initialize with zeroes
    size_t operation_count
    bint has_put

# Find the permissions of a request's client. Returns False if it is unknown.
cdef bint identify(Access access, const Reply *reply, Permit *permit) noexcept nogil
# Return whether a RangeRequest is valid, allowed, and needs no sorting.
cdef bint is_plain_range(const EtcdOperation *request, const Permit *permit) noexcept nogil
# Return whether a request of that ETCD_* type is a valid and allowed write of a few single keys,
# which can be proposed as it is.
cdef bint is_plain_write(int type, Slice message, const Permit *permit, WriteShape *shape) noexcept nogil
