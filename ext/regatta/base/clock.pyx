from regatta.base._time_h cimport CLOCK_REALTIME

cdef int64_t virtual_ns = 0
cdef int64_t unix_offset_ns = 0     # wall-clock time minus virtual time


cdef int64_t unix_ns() noexcept nogil:
    return virtual_ns + unix_offset_ns if virtual_ns else system_ns(CLOCK_REALTIME)


def monotonic():
    return clock_ns() / 1e9


def monotonic_ns():
    return clock_ns()


def boottime_ns():
    return boot_ns()


def unix_time():
    return unix_ns() / 1e9


def set_virtual(int64_t time_ns, int64_t unix_time_ns=0):
    global virtual_ns, unix_offset_ns
    if not virtual_ns:
        unix_offset_ns = (unix_time_ns or system_ns(CLOCK_REALTIME)) - time_ns
    virtual_ns = time_ns
