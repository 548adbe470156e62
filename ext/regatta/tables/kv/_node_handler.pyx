"""The native handler of a node, which dispatches each request by its method."""
cimport cython
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.http2._handler cimport FALLBACK, NativeHandler, Reply


@cython.final
cdef class NodeHandler(NativeHandler):
    """Dispatches each request to the read handler or the write handler."""

    cdef NativeHandler reads, writes

    def __cinit__(self, NativeHandler reads not None, NativeHandler writes not None):
        self.reads, self.writes = reads, writes

    @property
    def calls(self):
        return [self.reads.calls, self.writes.calls]

    cdef bint wants(self, const char *path, size_t path_size) noexcept nogil:
        return self.reads.wants(path, path_size) or self.writes.wants(path, path_size)

    cdef int on_call(self, const char *path, size_t path_size,
                     const uint8_t *message, size_t message_size, Reply *reply) except -1 nogil:
        cdef int outcome = FALLBACK
        if self.reads.wants(path, path_size):
            outcome = self.reads.on_call(path, path_size, message, message_size, reply)
        if outcome != FALLBACK or not self.writes.wants(path, path_size):   # both accept Txn
            return outcome
        return self.writes.on_call(path, path_size, message, message_size, reply)

    cdef int on_batched(self, size_t batch_index, Reply *reply) except -1 nogil:
        return self.reads.on_batched(batch_index, reply)

    cdef int on_batch_end(self) except -1 nogil:
        self.reads.on_batch_end()
        return self.writes.on_batch_end()

    cdef bint find_incarnation(self, uint64_t group, uint8_t *incarnation) noexcept nogil:
        return self.reads.find_incarnation(group, incarnation)
