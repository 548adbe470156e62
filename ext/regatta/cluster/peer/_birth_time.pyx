"""A file's creation time, which a node uses to distinguish the file from a copy of it."""
from libc.stdint cimport int64_t

cdef extern from *:
    """
    #include <stdint.h>
    #include <sys/syscall.h>
    #include <unistd.h>

    /* The kernel's struct statx, which some C libraries lack. */
    struct regatta_statx {
        uint32_t mask;
        uint32_t unread[19];
        int64_t birth_s;
        uint32_t birth_ns;
        uint32_t rest[41];
    };

    static int64_t regatta_birth_ns(int descriptor) {
        enum { EMPTY_PATH = 0x1000, BIRTH = 0x800 };
        struct regatta_statx found;
        if (syscall(SYS_statx, descriptor, "", EMPTY_PATH, BIRTH, &found) != 0)
            return 0;
        return found.mask & BIRTH ? found.birth_s * 1000000000 + found.birth_ns : 0;
    }
    """
    int64_t regatta_birth_ns(int descriptor) nogil


def birth_ns(int descriptor):
    """Return the creation time of an open file, in ns since 1970; 0 if the file system has none."""
    return regatta_birth_ns(descriptor)
