"""The journal: a ring of pages to which the log thread writes each batch, with one sync.

A batch begins on a new page, so that synced data is never overwritten. A page has eight blocks.
Each lies within one sector, which a power cut leaves either old or new. A block that is neither was
therefore damaged later, and a batch with some old blocks was never synced.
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
    cdef readonly uint64_t epoch        # incremented at each startup, which restarts at page 0
    cdef readonly uint64_t page_count   # size of the ring
    cdef readonly uint64_t next_page    # where the next batch begins; does not wrap around
    cdef uint64_t kept_page     # the first page needed for recovery
    cdef uint64_t written_pages         # pages ever written; a page's first write is slower
    cdef uint8_t *frame         # a buffer of pages to write, or of pages read
    cdef uint64_t frame_page    # when reading, the first page in the buffer
    cdef size_t frame_count     # when reading, the number of pages in the buffer
    cdef readonly size_t batch_bytes_max        # larger batches should be split

    # Write a batch and sync it. Returns 0, an errno, or JOURNAL_FULL if it must wait for `release`.
    cdef int append(self, const uint8_t *items, size_t size) noexcept nogil
    # The fraction of the ring that is in use, from 0 to 1.
    cdef double fullness(self) noexcept nogil
    # Free the pages before *page*, which recovery no longer needs. Thread-safe.
    cdef void release(self, uint64_t page) noexcept nogil
    cdef bint is_in_place(self) noexcept nogil

    cdef int _write(self, const uint8_t *items, size_t size, uint64_t blocks) noexcept nogil
    cdef int _write_pages(self, uint64_t page, size_t count) noexcept nogil
    cdef int _prepare(self, uint64_t end) noexcept nogil
    cdef bint _is_next(self, const uint8_t *block, uint64_t page, uint64_t block_index) except -1
    cdef const uint8_t *_page_at(self, uint64_t page) except NULL
