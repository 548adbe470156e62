"""The clocks of <time.h>. Cython's posix.time would slow the translation of every module that uses them."""

cdef extern from "<time.h>" nogil:
    struct timespec:
        long tv_sec
        long tv_nsec

    struct itimerspec:
        timespec it_interval
        timespec it_value

    enum:
        CLOCK_BOOTTIME
        CLOCK_MONOTONIC
        CLOCK_MONOTONIC_COARSE
        CLOCK_REALTIME
        CLOCK_THREAD_CPUTIME_ID

    int clock_gettime(int clock_id, timespec *time)
