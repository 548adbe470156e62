from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy

from regatta.base.wire._command cimport COMMAND_AUTHOR_FIELD, COMMAND_WRITTEN_FIELD
from regatta.base.wire._reader cimport KIND_BYTES
from regatta.base.wire._sized cimport far_number_size, far_number_write
from regatta.base.wire._varint cimport varint_size, varint_write

from regatta.base import limits

cdef Py_ssize_t author_bytes_max = limits.author_bytes_max


cdef size_t stamp_size(uint64_t time_ms, Slice author) noexcept nogil:
    return (2 + varint_size(author.size) + author.size if author.size else 0) + far_number_size(time_ms)


cdef void stamp_write(uint8_t *at, uint64_t time_ms, Slice author) noexcept nogil:
    if author.size:
        at = varint_write(varint_write(at, COMMAND_AUTHOR_FIELD << 3 | KIND_BYTES), author.size)
        memcpy(at, author.data, author.size)
    far_number_write(at + author.size, COMMAND_WRITTEN_FIELD, time_ms)


def stamp(uint64_t time_ms, bytes author not None):
    cdef Slice name = Slice(<const uint8_t *><char *>author, len(author))
    cdef bytes fields = PyBytes_FromStringAndSize(NULL, stamp_size(time_ms, name))
    stamp_write(<uint8_t *>PyBytes_AS_STRING(fields), time_ms, name)
    return fields


cpdef bytes author_of(bytes subject, bytes forwarded_for=b"", bytes forwarded_by=b""):
    cdef bytes author = subject
    if forwarded_for or forwarded_by:
        author = b"%b via follower %b" % (forwarded_for or b"anonymous", subject or forwarded_by)
    # Only the last name is authenticated, so it must survive the truncation.
    return author if len(author) <= author_bytes_max else author[len(author) - author_bytes_max:]
