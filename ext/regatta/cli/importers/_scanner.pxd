"""The base of the scanners, which convert the usual rows of a format in bulk.

A scanner never reports an error. It stops before any row that is invalid, unusual or incomplete,
and the Python reader of the format reads that row.
"""
from libc.stdint cimport uint8_t, uint64_t

from regatta.base.wire._buffer cimport Buffer
from regatta.base.wire._reader cimport Slice

cdef struct Row:
    Slice key
    Slice value
    uint64_t ttl_ms
    size_t line_count           # line endings that were consumed with it
    size_t warning_count


cdef class Scanner:
    cdef str _held              # the text of the last scan
    cdef Slice _utf8            # the same in UTF-8, followed by a zero byte
    cdef Py_ssize_t _at         # a position in _held
    cdef size_t _offset         # the same position in _utf8
    cdef Buffer scratch         # for the decoded parts of one row; as large as _utf8
    cdef readonly size_t line_count, warning_count      # of the last scan
    cdef public bint may_warn

    cdef int _seek(self, str held, Py_ssize_t at) except -1
    # Read the row at *at* into a zeroed Row. Returns its end, or NULL to decline it. Since no row
    # may contain a zero byte, the one after the text makes bounds checks unnecessary.
    cdef const uint8_t *read_row(self, const uint8_t *at, Row *row) except? NULL
    # Called for the row that was read last, if it is within the limits.
    cdef void accept(self, const Row *row) noexcept


cdef bint ttl_read(Slice digits, uint64_t *ttl_ms) noexcept
