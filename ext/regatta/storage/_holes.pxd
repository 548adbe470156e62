"""Returns the disk space of free pages to the file system, by punching holes into the file.

Only pages that a writer may overwrite are punched, under LMDB's write lock. A hole is therefore as
safe as the reuse of its pages, also after a power cut.
"""
from libc.stdint cimport int64_t, uint64_t
from libc.stdlib cimport calloc, free
from posix.stat cimport fstat, struct_stat
from posix.unistd cimport ftruncate, lseek

from regatta.storage._free_list cimport mark_free_pages
from regatta.storage._lmdb_h cimport *

cdef extern from * nogil:
    """
    #include "lmdb.h"
    extern int regatta_free_list_open(MDB_txn *, MDB_cursor **, size_t *);
    """
    int regatta_free_list_open(MDB_txn *, MDB_cursor **, size_t *)

cdef extern from "<fcntl.h>" nogil:
    enum:
        FALLOC_FL_KEEP_SIZE
        FALLOC_FL_PUNCH_HOLE
        SEEK_DATA
        SEEK_HOLE
    int fallocate(int fd, int mode, int64_t offset, int64_t size)

cdef extern from "<sys/vfs.h>" nogil:
    ctypedef struct statfs_result "struct statfs":
        long f_type
    int fstatfs(int fd, statfs_result *)

cdef enum:
    EXT4_MAGIC = 0xEF53
    TMPFS_MAGIC = 0x01021994
    XFS_MAGIC = 0x58465342
    STRAY_HOLE_BYTES_MAX = 256 << 10    # LMDB never writes pages that their transaction has freed

cdef struct Holes:              # of one file; changed under LMDB's write lock
    int descriptor
    bint is_supported
    int64_t bytes_max           # an upper bound for their size; 0 if the file has none
    size_t next_page            # where the search for free pages continues

cdef struct Punching:
    int descriptor
    const uint64_t *bitmap      # of the free pages
    size_t page_bytes
    int64_t left_bytes          # still to punch


cdef inline bint holes_free_space(int descriptor) noexcept nogil:
    """Return whether a hole of one page frees its space. Btrfs and ZFS only free larger units."""
    cdef statfs_result system
    return fstatfs(descriptor, &system) == 0 and system.f_type in (EXT4_MAGIC, TMPFS_MAGIC, XFS_MAGIC)


cdef inline int64_t allocated_bytes(int descriptor) noexcept nogil:
    """Return the disk space that a file takes, or 0 if that is unknown."""
    cdef struct_stat status
    return <int64_t>status.st_blocks * 512 if fstat(descriptor, &status) == 0 else 0


cdef inline int64_t file_size(int descriptor) noexcept nogil:
    """Return the size of a file, or -1 if that is unknown."""
    cdef struct_stat status
    return status.st_size if fstat(descriptor, &status) == 0 else -1


cdef inline int64_t measure_holes(int descriptor, int64_t end) noexcept nogil:
    """Return the size of the holes before the offset *end*, or 0 if they are only stray ones."""
    cdef int64_t hole, data = 0, total = 0
    end = min(end, file_size(descriptor))
    while data < end:
        hole = lseek(descriptor, data, SEEK_HOLE)
        if not 0 <= hole < end:
            break
        data = lseek(descriptor, hole, SEEK_DATA)
        data = data if hole < data < end else end
        total += data - hole
    return total if total > STRAY_HOLE_BYTES_MAX else 0


cdef inline bint is_marked(const uint64_t *bitmap, size_t page) noexcept nogil:
    return (bitmap[page // 64] >> (page % 64)) & 1


cdef inline size_t punch_holes(Punching *punching, size_t page, size_t end) noexcept nogil:
    """Punch the free pages from *page* to *end*, until that is enough. Return the next page."""
    cdef size_t first, page_bytes = punching.page_bytes
    cdef int64_t offset, size
    while page < end and punching.left_bytes > 0:
        if not is_marked(punching.bitmap, page):
            page += 1
            continue
        offset = lseek(punching.descriptor, page * page_bytes, SEEK_DATA)
        if offset < 0:
            return end
        first = page = max(page, <size_t>offset // page_bytes)     # after any existing hole
        size = 0
        while page < end and size < punching.left_bytes and is_marked(punching.bitmap, page):
            page, size = page + 1, size + page_bytes
        if size and fallocate(punching.descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                              first * page_bytes, size) != 0:
            return end
        punching.left_bytes -= size
    return page


cdef inline int64_t punch_free_pages(Holes *holes, MDB_txn *writer, int64_t byte_count) noexcept nogil:
    """Punch up to *byte_count* bytes of holes, and return their size. *writer* has changed nothing."""
    cdef MDB_cursor *cursor = NULL
    cdef MDB_envinfo info
    cdef MDB_stat stat
    mdb_env_info(mdb_txn_env(writer), &info)
    mdb_env_stat(mdb_txn_env(writer), &stat)
    cdef size_t oldest, first = holes.next_page, page_count = info.me_last_pgno + 1
    cdef uint64_t *bitmap = <uint64_t *>calloc(page_count // 64 + 1, sizeof(uint64_t))
    cdef Punching punching = Punching(holes.descriptor, bitmap, stat.ms_psize, byte_count)
    if bitmap != NULL and regatta_free_list_open(writer, &cursor, &oldest) == 0:
        if mark_free_pages(cursor, oldest, bitmap, page_count) == 0:
            holes.next_page = punch_holes(&punching, first, page_count)
            if punching.left_bytes > 0:
                holes.next_page = punch_holes(&punching, 0, first)
        mdb_cursor_close(cursor)
    free(bitmap)
    holes.bytes_max += byte_count - punching.left_bytes
    return byte_count - punching.left_bytes


cdef inline bint release_end(Holes *holes, int64_t end) noexcept nogil:
    """Release the space past the offset *end* if the file has holes, which LMDB would fill first."""
    return holes.bytes_max > 0 and ftruncate(holes.descriptor, min(file_size(holes.descriptor), end)) == 0


cdef inline Holes holes_of(int descriptor, int64_t end) noexcept nogil:
    """Return the holes of a file whose pages end at the offset *end*."""
    cdef bint is_supported = holes_free_space(descriptor)
    return Holes(descriptor, is_supported, measure_holes(descriptor, end) if is_supported else 0, 0)
