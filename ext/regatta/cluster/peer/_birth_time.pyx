"""A file's creation time, which a node uses to distinguish the file from a copy of it."""
from regatta.base._statx_h cimport EMPTY_PATH, STATUS_BIRTH, FileStatus, file_status


def birth_ns(int descriptor):
    """Return the creation time of an open file, in ns since 1970; 0 if the file system has none."""
    cdef FileStatus found
    if file_status(descriptor, "", EMPTY_PATH, STATUS_BIRTH, &found) != 0 or not found.mask & STATUS_BIRTH:
        return 0
    return found.birth_s * 1_000_000_000 + found.birth_ns
