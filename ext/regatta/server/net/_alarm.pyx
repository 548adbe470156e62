"""Linux's timerfd, a descriptor that becomes readable at a set time. Python has it since 3.13."""
from libc.errno cimport errno
from posix.time cimport itimerspec

import os

cdef double FAR_S = 4e9         # later than any machine's uptime

cdef extern from "sys/timerfd.h" nogil:
    enum: CLOCK_MONOTONIC
    enum: TFD_NONBLOCK
    enum: TFD_CLOEXEC
    enum: TFD_TIMER_ABSTIME
    int timerfd_create(int clock, int flags)
    int timerfd_settime(int descriptor, int flags, const itimerspec *at, itimerspec *before)


def open_alarm():
    cdef int descriptor = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(errno, os.strerror(errno))
    return descriptor


def set_alarm(int descriptor, double at_s):
    cdef itimerspec at
    at_s = min(max(at_s, 0.0), FAR_S)
    at.it_interval.tv_sec = at.it_interval.tv_nsec = 0
    at.it_value.tv_sec = <long>at_s
    at.it_value.tv_nsec = <long>((at_s - <long>at_s) * 1e9) | 1     # 0.0 would mean never
    if timerfd_settime(descriptor, TFD_TIMER_ABSTIME, &at, NULL) < 0:
        raise OSError(errno, os.strerror(errno))
