"""Detects whether an open file is still the one at its path.

A deleted file can be written and synced without an error.
"""
from libc.errno cimport ENOENT, ENOTDIR, errno
from libc.stdint cimport uint64_t

from regatta.base._statx_h cimport STATUS_INODE, WORKING_DIRECTORY, FileStatus, file_status

# Many modules cimport this file, and Cython's posix.stat would add a tenth of a second to the
# compilation of each.
cdef extern from "<sys/stat.h>" nogil:
    struct struct_stat "stat":
        uint64_t st_dev
        uint64_t st_ino
    int fstat(int descriptor, struct_stat *found)
    int stat_path "stat"(const char *path, struct_stat *found)

cdef extern from "<sys/sysmacros.h>" nogil:
    uint64_t makedev(unsigned major, unsigned minor)

cdef struct NamedFile:
    const char *path            # borrowed
    uint64_t device             # device and inode of the open file
    uint64_t number


cdef inline int named_file_note(NamedFile *file, int descriptor) noexcept nogil:
    """Record which file is open. Returns 0 or an errno."""
    cdef struct_stat found
    if fstat(descriptor, &found) != 0:
        return errno
    file.device, file.number = found.st_dev, found.st_ino
    return 0


cdef inline bint named_file_is_in_place(const NamedFile *file) noexcept nogil:
    # After a query of the file's times, Linux 6.13 gives the next write an exact time. That changes
    # the inode, which costs the next sync another write to the disk. So ask only for the number.
    cdef FileStatus status
    if file_status(WORKING_DIRECTORY, file.path, 0, STATUS_INODE, &status) == 0:
        return makedev(status.device_major, status.device_minor) == file.device and status.inode == file.number
    cdef struct_stat found      # a sandbox may forbid statx
    if stat_path(file.path, &found) != 0:
        return errno != ENOENT and errno != ENOTDIR
    return found.st_dev == file.device and found.st_ino == file.number
