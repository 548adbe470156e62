"""Writes and reads the batches of the journal, whose content it does not interpret.

Pages are numbered from 0 within an epoch, and page *n* is stored at *n* modulo *page_count*. Each
block carries its epoch and its number, which tell it from the blocks of earlier rounds of the ring.

Invariants, while the journal is written:

- kept_page <= next_page <= kept_page + page_count. The pages in [kept_page, next_page) are synced,
  and may be needed for recovery, so `append` returns JOURNAL_FULL rather than overwrite them.
- *next_page* advances only after the sync. A batch whose write has failed is written again at the
  same page.
- A batch is written only after the previous one is synced. So at most the last batch is incomplete
  after a crash, and nothing in it was acknowledged: `read` ends before it. An incomplete batch that
  another one follows was synced once, and is reported as damage.

Threads: one thread reads or appends, since both use *frame*. Any thread may call `release` and
`fullness`.
"""
import os
from pathlib import Path

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.errno cimport EINTR, EIO, errno
from libc.stdint cimport uint32_t
from libc.stdlib cimport free
from libc.string cimport memcpy, memset
from posix.unistd cimport pread, pwrite

from regatta.base.measure._histogram cimport Histogram
from regatta.base.wire._checksum cimport crc32c
from regatta.storage._env cimport sync_file, syncs_count
from regatta.storage._named_file cimport named_file_is_in_place, named_file_note
from regatta.storage._writer_thread cimport load_acquire, store_release

from regatta.base.errors import StartError
from regatta.storage.checkpoint import remedy
from regatta.storage.journal import open_file

cdef extern from "<stdlib.h>" nogil:
    void *aligned_alloc(size_t alignment, size_t size)

cdef enum:
    PAGE_BYTES = 4096
    BLOCK_BYTES = 512
    BLOCKS_A_PAGE = 8
    BLOCK_DATA_BYTES = 488      # after the block header
    FRAME_PAGES = 256
    PREPARED_PAGES = 256        # zeroed at once in a new file

    # Kinds of blocks, compared with the one that is expected next.
    BLOCK_NEXT = 0
    BLOCK_OLD = 1
    BLOCK_LATER = 2
    BLOCK_DAMAGED = 3

cdef struct BlockHead:          # followed by batch data: its size (8 bytes), then its items
    uint32_t checksum           # CRC-32C of the rest of the block
    uint32_t block_index        # the block's index in its batch
    uint64_t epoch
    uint64_t number             # the block's index in the epoch, unused blocks included


cdef uint64_t pages_for(uint64_t size) noexcept nogil:
    """Return the pages that a batch of *size* bytes takes."""
    cdef uint64_t blocks = (sizeof(size) + size + BLOCK_DATA_BYTES - 1) // BLOCK_DATA_BYTES
    return (blocks + BLOCKS_A_PAGE - 1) // BLOCKS_A_PAGE


cdef int kind_of(const uint8_t *block, uint64_t epoch, uint64_t number) noexcept nogil:
    cdef BlockHead head
    cdef size_t i
    memcpy(&head, block, sizeof(head))
    if head.checksum != crc32c(0, block + sizeof(head.checksum), BLOCK_BYTES - sizeof(head.checksum)):
        for i in range(BLOCK_BYTES):
            if block[i] != 0:
                return BLOCK_DAMAGED
        return BLOCK_OLD        # never written
    if head.epoch == epoch and head.number == number:
        return BLOCK_NEXT
    if head.epoch > epoch or (head.epoch == epoch and head.number > number):
        return BLOCK_LATER
    return BLOCK_OLD


@cython.final
cdef class Journal:
    """The journal with the id *identity*, to be written in *epoch*."""

    def __cinit__(self, path, bytes identity not None, uint64_t epoch,
                  Histogram sync_time not None, *, bint read_only=False):
        self.descriptor = -1
        self.path = os.fspath(path)
        self.file_name = os.fsencode(path)
        self.file.path = self.file_name
        self.epoch = epoch
        self.frame = <uint8_t *>aligned_alloc(PAGE_BYTES, FRAME_PAGES * PAGE_BYTES)
        if self.frame == NULL:
            raise MemoryError
        self.descriptor, self.page_count = open_file(
            Path(path), identity, read_only=read_only)
        syncs_count(self.descriptor, sync_time)
        if named_file_note(&self.file, self.descriptor) != 0:
            raise StartError(f"cannot read {self.path}", remedy)
        self.batch_bytes_max = self.page_count // 4 * BLOCKS_A_PAGE * BLOCK_DATA_BYTES
        self.written_pages = self._written()

    def __dealloc__(self):
        free(self.frame)
        if self.descriptor >= 0:
            syncs_count(self.descriptor, None)
            os.close(self.descriptor)

    def _written(self):
        """Return how many pages at the start of the ring have ever been written."""
        try:
            return max(os.lseek(self.descriptor, 0, os.SEEK_HOLE) // PAGE_BYTES - 1, 0)
        except OSError:         # not supported by the file system
            return self.page_count

    # Writing.

    cdef int append(self, const uint8_t *items, size_t size) noexcept nogil:
        cdef uint64_t pages = pages_for(size)
        cdef uint64_t kept = load_acquire(&self.kept_page)
        cdef int code
        if self.next_page + pages > kept + self.page_count:
            return JOURNAL_FULL
        code = self._write(items, size, pages * BLOCKS_A_PAGE)
        if code == 0:
            code = self._prepare(self.next_page + pages)
        if code == 0:
            code = sync_file(self.descriptor)
        if code == 0:
            self.next_page += pages
        return code

    cdef int _write(self, const uint8_t *items, size_t size, uint64_t blocks) noexcept nogil:
        cdef BlockHead head
        cdef uint64_t block_index, batch_size = size
        cdef size_t count, capacity, offset = 0
        cdef uint8_t *block = self.frame
        cdef uint8_t *data
        cdef uint8_t *frame_end = self.frame + FRAME_PAGES * PAGE_BYTES
        cdef int code
        head.epoch, self.frame_count = self.epoch, 0
        for block_index in range(blocks):
            data, capacity = block + sizeof(head), BLOCK_DATA_BYTES
            if block_index == 0:
                memcpy(data, &batch_size, sizeof(batch_size))
                data, capacity = data + sizeof(batch_size), capacity - sizeof(batch_size)
            count = min(capacity, size - offset)
            memcpy(data, items + offset, count)
            memset(data + count, 0, capacity - count)
            offset += count
            head.block_index, head.number = <uint32_t>block_index, self.next_page * BLOCKS_A_PAGE + block_index
            memcpy(block, &head, sizeof(head))
            head.checksum = crc32c(0, block + sizeof(head.checksum),
                                   BLOCK_BYTES - sizeof(head.checksum))
            memcpy(block, &head.checksum, sizeof(head.checksum))
            block += BLOCK_BYTES
            if block == frame_end or block_index + 1 == blocks:
                count = (block - self.frame) // PAGE_BYTES
                code = self._write_pages(self.next_page + (block_index + 1) // BLOCKS_A_PAGE - count, count)
                if code != 0:
                    return code
                block = self.frame
        return 0

    cdef int _write_pages(self, uint64_t page, size_t count) noexcept nogil:
        """Write the first *count* pages of the frame, wrapping around at the end of the ring."""
        cdef uint64_t at = page % self.page_count
        cdef size_t first = min(count, self.page_count - at)
        cdef int code = write_all(self.descriptor, self.frame, first * PAGE_BYTES,
                                  (1 + at) * PAGE_BYTES)
        if code != 0 or first == count:
            return code
        return write_all(self.descriptor, self.frame + first * PAGE_BYTES,
                         (count - first) * PAGE_BYTES, PAGE_BYTES)

    cdef int _prepare(self, uint64_t end) noexcept nogil:
        """Zero the pages after *end* if they were never written, for quicker syncs."""
        cdef uint64_t until = min(end + PREPARED_PAGES, self.page_count)
        cdef size_t count
        cdef int code
        if end <= self.written_pages or self.written_pages >= self.page_count:
            return 0
        memset(self.frame, 0, FRAME_PAGES * PAGE_BYTES)
        while end < until:
            count = min(<size_t>FRAME_PAGES, until - end)
            code = write_all(self.descriptor, self.frame, count * PAGE_BYTES, (1 + end) * PAGE_BYTES)
            if code != 0:
                return code
            end += count
        self.written_pages = until
        return 0

    cdef double fullness(self) noexcept nogil:
        cdef uint64_t kept = load_acquire(&self.kept_page)
        return <double>(self.next_page - kept) / <double>self.page_count

    cdef void release(self, uint64_t page) noexcept nogil:
        store_release(&self.kept_page, page)

    cdef bint is_in_place(self) noexcept nogil:
        return named_file_is_in_place(&self.file)

    # Reading, at startup.

    def read(self, uint64_t page):
        """Return the items of the batch that begins at *page*, and the page of the next one.

        Returns None after the last batch. Raises StartError if synced data is missing.
        """
        cdef uint64_t size = 0, block_index = 0, blocks = 1
        cdef size_t count, capacity, offset = 0
        cdef const uint8_t *block = NULL
        cdef const uint8_t *data
        cdef bytes items = b""
        while block_index < blocks:
            if block_index % BLOCKS_A_PAGE == 0:
                block = self._page_at(page + block_index // BLOCKS_A_PAGE)
            if not self._is_next(block, page, block_index):
                self._check_that_none_follows(page)
                return None
            data, capacity = block + sizeof(BlockHead), BLOCK_DATA_BYTES
            if block_index == 0:
                memcpy(&size, data, sizeof(size))
                if size > self.page_count * PAGE_BYTES or pages_for(size) > self.page_count:
                    raise self._damaged(page)
                blocks = pages_for(size) * BLOCKS_A_PAGE
                items = PyBytes_FromStringAndSize(NULL, size)
                data, capacity = data + sizeof(size), capacity - sizeof(size)
            count = min(capacity, size - offset)
            memcpy(PyBytes_AS_STRING(items) + offset, data, count)
            offset += count
            block_index += 1
            block += BLOCK_BYTES
        return items, page + blocks // BLOCKS_A_PAGE

    cdef bint _is_next(self, const uint8_t *block, uint64_t page, uint64_t block_index) except -1:
        """Return whether *block* is the batch's next block. Raises StartError if damaged."""
        cdef BlockHead head
        cdef int kind = kind_of(block, self.epoch, page * BLOCKS_A_PAGE + block_index)
        memcpy(&head, block, sizeof(head))
        if kind == BLOCK_DAMAGED or (kind == BLOCK_NEXT and head.block_index != block_index):
            raise self._damaged(page)
        if kind == BLOCK_LATER:
            raise StartError(f"{self.path} is newer than the log that it belongs to", remedy)
        return kind == BLOCK_NEXT

    def _check_that_none_follows(self, uint64_t page):
        """Raise StartError if there is a batch after the missing one at *page*.

        Such a batch proves that the missing one had been synced. A batch takes at most a quarter of
        the ring, unless it is a single large item.
        """
        cdef uint64_t later, number
        cdef const uint8_t *block
        cdef BlockHead head
        for later in range(page + 1, page + 1 + self.page_count // 4):
            number = later * BLOCKS_A_PAGE
            block = self._page_at(later)
            if kind_of(block, self.epoch, number) == BLOCK_NEXT:
                memcpy(&head, block, sizeof(head))
                if number - head.block_index > page * BLOCKS_A_PAGE:
                    raise self._damaged(page)

    cdef const uint8_t *_page_at(self, uint64_t page) except NULL:
        """Return a page, valid until the next call. Reads many pages at once."""
        cdef uint64_t at = page % self.page_count
        if not self.frame_page <= page < self.frame_page + self.frame_count:
            self.frame_page = page
            self.frame_count = min(<uint64_t>FRAME_PAGES, self.page_count - at)
            if pread(self.descriptor, self.frame, self.frame_count * PAGE_BYTES,
                     (1 + at) * PAGE_BYTES) != <Py_ssize_t>(self.frame_count * PAGE_BYTES):
                raise StartError(f"cannot read {self.path}", remedy)
        return self.frame + (page - self.frame_page) * PAGE_BYTES

    def _damaged(self, uint64_t page):
        return StartError(f"{self.path} is damaged: page {1 + page % self.page_count}", remedy)


cdef int write_all(int descriptor, const uint8_t *data, size_t size, uint64_t at) noexcept nogil:
    """Write *size* bytes. Returns 0 or an errno."""
    cdef Py_ssize_t count
    while size > 0:
        count = pwrite(descriptor, data, size, at)
        if count < 0 and errno == EINTR:
            continue
        if count <= 0:
            return errno if count < 0 else EIO
        data, size, at = data + count, size - count, at + count
    return 0
