"""The journal: a ring of pages to which the log thread writes each batch, with one sync.

A batch begins on a new page, so that synced data is never overwritten. A page has eight blocks,
each within one sector, which a power cut leaves either old or new. So a block that is neither was
damaged later, and a batch with some old blocks was never synced.
"""
cimport cython
from libc.stddef cimport size_t
from libc.stdint cimport uint8_t, uint64_t

from regatta.storage._named_file cimport NamedFile

cdef enum:
    JOURNAL_FULL = -41          # returned by append, besides 0 and an errno


@cython.final
cdef class Journal:
    cdef readonly str path
    cdef bytes file_name
    cdef NamedFile file
    cdef int descriptor
    cdef readonly uint64_t epoch        # incremented by each start, which begins at page 0 again
    cdef readonly uint64_t page_count   # of the ring
    cdef readonly uint64_t next_page    # where the next batch begins; counts on after the ring's end
    cdef uint64_t kept_page     # the first page that a start needs
    cdef uint64_t written_pages         # ever written; a page's first write takes longer
    cdef uint8_t *frame         # a buffer of pages to write, or of pages read
    cdef uint64_t frame_page    # when reading, the first page in the buffer
    cdef size_t frame_count     # and their number
    cdef readonly size_t batch_bytes_max        # larger batches should be split

    # Write a batch and sync it. Returns 0, an errno, or JOURNAL_FULL if it has to wait for `release`.
    cdef int append(self, const uint8_t *items, size_t size) noexcept nogil
    # The part of the ring that is in use, from 0 to 1.
    cdef double fullness(self) noexcept nogil
    # Free the pages before *page*, which a start no longer needs; for any thread.
    cdef void release(self, uint64_t page) noexcept nogil
    cdef bint is_in_place(self) noexcept nogil

    cdef int _write(self, const uint8_t *items, size_t size, uint64_t blocks) noexcept nogil
    cdef int _write_pages(self, uint64_t page, size_t count) noexcept nogil
    cdef int _prepare(self, uint64_t end) noexcept nogil
    cdef bint _is_next(self, const uint8_t *block, uint64_t page, uint64_t block_index) except -1
    cdef const uint8_t *_page_at(self, uint64_t page) except NULL
