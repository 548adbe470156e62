cimport cython
from cpython.bytes cimport PyBytes_GET_SIZE
from libc.stdint cimport uint8_t
from libc.stdlib cimport calloc, free
from libc.string cimport memcmp

from hashlib import sha256

from regatta.base.http2._handler cimport Caller, Responder
from regatta.base.wire._buffer cimport buffer_append
from regatta.base.wire._command cimport (
    OP_DELETE, OP_NONE, OP_PUT, OP_RANGE, TXN_COMPARE_FIELD, TXN_FAILURE_FIELD, Comparison,
    Operation, comparison_decode, next_message, operation_decode,
)
from regatta.base.wire._reader cimport KIND_BYTES, KIND_VARINT, Field, field_next
from regatta.storage._scan cimport compare_bytes
from regatta.tables.kv._write_request cimport slice_of

from regatta.base import limits
from regatta.base.tokens import secret_in

PERMISSIONS = {"read": READ, "write": WRITE, "admin": ADMIN, "failover": FAILOVER}

cdef enum:
    COUNT_FIELD = 5             # field of RequestOp.DeleteRange

cdef Py_ssize_t authorization_bytes_max = limits.authorization_bytes_max
cdef bytes zero = b"\0"
cdef Slice ZERO = slice_of(zero)    # the first possible key; as range_end, it means no end
cdef Slice NOTHING = slice_of(b"")


cdef inline int order(Slice a, Slice b) noexcept nogil:
    return compare_bytes(a.data, a.size, b.data, b.size)


cdef inline bint is_about(const Grant *grant, Slice table) noexcept nogil:
    return ((grant.table.size == table.size or (grant.is_prefix and grant.table.size < table.size))
            and memcmp(grant.table.data, table.data, grant.table.size) == 0)


cdef inline bint ends_before(Slice range_end, Slice key) noexcept nogil:
    """Return whether a range ends before *key*."""
    if range_end.size == 1 and range_end.data[0] == 0:
        return False
    return order(range_end, key) <= 0


cdef bint writes_to(Permissions permissions, Slice table) noexcept nogil:
    """Return whether a subject may write any key of a table."""
    cdef size_t i
    for i in range(permissions.count):
        if permissions.grants[i].permissions & WRITE and is_about(&permissions.grants[i], table):
            return True
    return False


cdef bint next_unreadable_count(Permissions permissions, Slice table, Slice *rest,
                                Slice *found) noexcept nogil:
    """Find the next delete in a TxnRequest that counts a range which the subject may not read."""
    cdef Operation operation
    cdef Field field
    while field_next(rest, &field) == 1:
        if (field.kind == KIND_BYTES
                and TXN_COMPARE_FIELD + 1 < field.number <= TXN_FAILURE_FIELD + 1
                and operation_decode(field.bytes, &operation) == 0
                and operation.type == OP_DELETE and operation.count and operation.range_end.size
                and not permissions.allow(READ, table, operation.key, operation.range_end)):
            found[0] = field.bytes
            return True
    return False


cdef void clear_count(Slice operation) noexcept nogil:
    """Set `count` to false in an encoded RequestOp, in place, so that no length changes."""
    cdef Slice deletion
    cdef Field field
    cdef uint8_t *at
    while next_message(&operation, OP_DELETE, &deletion) == 1:
        at = <uint8_t *>deletion.data
        while field_next(&deletion, &field) == 1:
            if field.number == COUNT_FIELD and field.kind == KIND_VARINT:
                while at[0] & 0x80:     # skip the tag
                    at += 1
                at += 1
                while at != deletion.data:
                    at[0] &= 0x80       # keep only the continuation bit
                    at += 1
            at = <uint8_t *>deletion.data


def end_of(bytes prefix not None):
    """Return the first key after all keys with *prefix*, or b"" if there is none."""
    cdef bytes rest = prefix.rstrip(b"\xff")
    return rest[:len(rest) - 1] + bytes([rest[len(rest) - 1] + 1]) if rest else b""


@cython.final
cdef class Permissions:

    def __cinit__(self, str subject not None, object grants):
        cdef bytes table, key_prefix, end
        cdef int permissions
        cdef bint is_prefix
        cdef list in_order = sorted(grants, key=lambda grant: grant[3])
        self.subject, self.author, self.texts = subject, subject.encode(errors="replace"), []
        self.grants = <Grant *>calloc(max(len(in_order), 1), sizeof(Grant))
        if self.grants == NULL:
            raise MemoryError
        for permissions, table, is_prefix, key_prefix in in_order:
            end = end_of(key_prefix)
            self.texts.append((table, key_prefix, end))
            self.grants[self.count] = [
                permissions, slice_of(table), is_prefix, slice_of(key_prefix), slice_of(end)]
            self.count += 1

    def __dealloc__(self):
        free(self.grants)

    cdef bint allow(self, int permission, Slice table, Slice key, Slice range_end) noexcept nogil:
        cdef const Grant *grant
        cdef Slice covered = key if key.size else ZERO      # the range is allowed up to this key
        cdef size_t i
        for i in range(self.count):
            grant = &self.grants[i]
            if not grant.permissions & permission or not is_about(grant, table):
                continue
            if order(grant.begin, covered) > 0:
                return False    # all further grants begin later, so there is a gap
            if grant.end.size == 0:
                return True
            if order(grant.end, covered) > 0:
                covered = grant.end
                if range_end.size == 0 or ends_before(range_end, covered):
                    return True
        return False

    cdef bint allow_txn(self, Slice table, Slice message) noexcept nogil:
        cdef Comparison comparison
        cdef Field field
        if not self.concern(table):
            return False        # even for an empty transaction
        while field_next(&message, &field) == 1:
            if field.kind != KIND_BYTES:
                continue
            if field.number == TXN_COMPARE_FIELD + 1:
                if (comparison_decode(field.bytes, &comparison) < 0
                        or not self.allow(READ, table, comparison.key, comparison.range_end)):
                    return False
            elif (TXN_COMPARE_FIELD + 1 < field.number <= TXN_FAILURE_FIELD + 1
                    and not self.allow_operation(table, field.bytes)):
                return False
        return True

    cdef bint allow_operation(self, Slice table, Slice message) noexcept nogil:
        cdef Operation operation
        cdef Slice range_end
        if operation_decode(message, &operation) < 0:
            return False
        if operation.type == OP_NONE:
            return writes_to(self, table)       # an empty operation makes the transaction a write
        range_end = NOTHING if operation.type == OP_PUT else operation.range_end
        if ((operation.type == OP_RANGE or operation.prev_kv)
                and not self.allow(READ, table, operation.key, range_end)):
            return False
        return operation.type == OP_RANGE or self.allow(WRITE, table, operation.key, range_end)

    cdef bint concern(self, Slice table) noexcept nogil:
        cdef size_t i
        for i in range(self.count):
            if is_about(&self.grants[i], table):
                return True
        return False

    def allows(self, int permission, bytes table not None, bytes key not None,
               bytes range_end not None=b""):
        return self.allow(permission, slice_of(table), slice_of(key), slice_of(range_end))

    def allows_txn(self, bytes table not None, bytes message not None):
        return self.allow_txn(slice_of(table), slice_of(message))

    def without_unreadable_counts(self, bytes table not None, bytes message not None):
        cdef Slice name = slice_of(table), rest = slice_of(message), operation
        cdef bytearray copy
        if not next_unreadable_count(self, name, &rest, &operation):
            return message
        copy = bytearray(message)
        rest = Slice(<const uint8_t *><char *>copy, <size_t>len(copy))
        while next_unreadable_count(self, name, &rest, &operation):
            clear_count(operation)
        return bytes(copy)

    def allows_any_table(self, int permission):
        cdef size_t i
        for i in range(self.count):
            if self.grants[i].permissions & permission and self.grants[i].begin.size == 0:
                return True
        return False

    def allows_all(self, int permission):
        cdef size_t i
        for i in range(self.count):
            if (self.grants[i].permissions & permission and self.grants[i].is_prefix
                    and self.grants[i].table.size == 0 and self.grants[i].begin.size == 0):
                return True
        return False

    def key_prefixes(self, int permission, bytes table not None):
        cdef list found = []
        cdef size_t i
        for i in range(self.count):
            if (self.grants[i].permissions & permission
                    and is_about(&self.grants[i], slice_of(table))):
                _, prefix, _ = self.texts[i]
                if not prefix.startswith(tuple(found)):
                    found.append(prefix)
        return found

    def writes_any(self, bytes table not None):
        return writes_to(self, slice_of(table))

    def concerns(self, bytes table not None):
        return self.concern(slice_of(table))


@cython.final
cdef class Access:

    def __cinit__(self):
        self.names, self.tokens, self.headers, self.version = {}, {}, {}, 1

    def replace(self, dict names not None, dict tokens not None):
        self.version += 1       # must happen before any Permissions are freed
        self.names, self.tokens, self.headers = names, tokens, {}

    cpdef object find(self, bytes name, bytes authorization):
        cdef object found = self.headers.get(authorization)
        cdef bytes scheme, token
        if found is None and 0 < PyBytes_GET_SIZE(authorization) <= authorization_bytes_max:
            scheme, _, token = authorization.partition(b" ")
            if token and scheme.lower() == b"bearer":
                found = self.tokens.get(sha256(token).digest()) or self.tokens.get(sha256(secret_in(token)).digest())
            if found is not None:       # unknown tokens are not cached
                self.headers[authorization] = found
        return self.names.get(name) if found is None and name else found

    cdef void *permissions_of(self, const Reply *reply) noexcept nogil:
        cdef Caller *caller = &(<Responder>reply.responder).caller
        cdef size_t size = reply.authorization_size
        if (caller.version != self.version or caller.authorization.size != size
                or (size and memcmp(caller.authorization.data, reply.authorization, size) != 0)):
            with gil:
                self.identify(reply)
        return caller.permissions

    cdef int identify(self, const Reply *reply) except -1:
        """Look up the permissions of a request's client, and cache them in its connection."""
        cdef Responder responder = <Responder>reply.responder
        cdef Caller *caller = &responder.caller
        cdef size_t size = reply.authorization_size
        cdef Permissions found
        caller.version, caller.permissions, caller.authorization.size = 0, NULL, 0
        if size > <size_t>authorization_bytes_max:
            return 0            # long headers are not cached, and the router checks them each time
        found = self.find(responder.client_name, reply.authorization[:size])
        if buffer_append(&caller.authorization, reply.authorization, size) == 0:
            caller.version = self.version
        if found is not None:
            caller.permissions = <void *>found
        return 0

    cdef bint allow(self, const Reply *reply, int permission, Slice table, Slice key,
                    Slice range_end) noexcept nogil:
        cdef void *permissions = self.permissions_of(reply)
        return permissions != NULL and (<Permissions>permissions).allow(permission, table, key,
                                                                        range_end)

    cdef bint allow_txn(self, const Reply *reply, Slice table, Slice message) noexcept nogil:
        cdef void *permissions = self.permissions_of(reply)
        cdef Slice operation
        # The router clears the counts that the client may not see.
        return (permissions != NULL and (<Permissions>permissions).allow_txn(table, message)
                and not next_unreadable_count(<Permissions>permissions, table, &message,
                                              &operation))
