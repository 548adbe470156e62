"""Checks encoded requests against the permissions of their clients."""
from libc.stdint cimport uint64_t

from regatta.base.http2._handler cimport Reply
from regatta.base.wire._reader cimport Slice

cdef enum:
    READ = 1
    WRITE = 2
    ADMIN = 4
    FAILOVER = 8

cdef struct Grant:              # permissions on a key range in one or more tables
    int permissions             # sum of READ, WRITE, ADMIN and FAILOVER
    Slice table                 # the table's name
    bint is_prefix              # *table* is a prefix of table names
    Slice begin                 # the first key
    Slice end                   # the first key after the range; empty for no end

cdef class Permissions:
    """The permissions of a subject: the union of its grants."""
    cdef readonly str subject
    cdef bytes author           # the subject, encoded
    cdef list texts             # owns the bytes of the grants
    cdef Grant *grants          # sorted by their first keys
    cdef size_t count

    # Return whether the subject has a permission on *key* and on all keys that a request selects.
    cdef bint allow(self, int permission, Slice table, Slice key, Slice range_end) noexcept nogil
    # Return whether all comparisons and operations of a TxnRequest are allowed.
    cdef bint allow_txn(self, Slice table, Slice message) noexcept nogil
    cdef bint allow_operation(self, Slice table, Slice message) noexcept nogil
    # Return whether the subject has any grant on a table or on some of its keys.
    cdef bint concern(self, Slice table) noexcept nogil

cdef class Access:
    """The permissions of all subjects."""
    cdef dict names             # name in a client certificate to Permissions
    cdef dict tokens            # a token's SHA-256 to Permissions
    cdef dict headers           # cache: authorization header to Permissions
    cdef uint64_t version       # incremented to invalidate the caches of sessions

    # Return the Permissions of a request's client, borrowed until the request ends; NULL if it has
    # none.
    cdef void *permissions_of(self, const Reply *reply) noexcept nogil
    cdef int identify(self, const Reply *reply) except -1
    cpdef object find(self, bytes name, bytes authorization)
    # Like the methods of Permissions, for a request's client. False if the client has no
    # Permissions.
    cdef bint allow(self, const Reply *reply, int permission, Slice table, Slice key,
                    Slice range_end) noexcept nogil
    cdef bint allow_txn(self, const Reply *reply, Slice table, Slice message) noexcept nogil
