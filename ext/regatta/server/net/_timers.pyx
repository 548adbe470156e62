"""The event loop's timers, on one timerfd. See the stub."""
cimport cython
from cpython.contextvars cimport PyContext_CopyCurrent
from libc.errno cimport errno
from posix.unistd cimport close

from regatta.base._time_h cimport itimerspec
from regatta.base.clock cimport system_ns

import os
from heapq import heapify, heappop, heappush

run_together_max = 64
cancelled_kept_max = 100

cdef double FAR_S = 4e9         # later than any machine's uptime

cdef extern from "sys/timerfd.h" nogil:
    enum: CLOCK_MONOTONIC
    enum: TFD_NONBLOCK
    enum: TFD_CLOEXEC
    enum: TFD_TIMER_ABSTIME
    int timerfd_create(int clock, int flags)
    int timerfd_settime(int descriptor, int flags, const itimerspec *at, itimerspec *before)


@cython.final
cdef class Timer:
    """A scheduled call, with the methods of asyncio.TimerHandle."""

    cdef Timers owner           # None once the timer has run or is cancelled
    cdef object callback, context
    cdef tuple arguments
    cdef double at_s
    cdef bint is_cancelled

    def cancel(self):
        cdef Timers owner = self.owner
        self.owner = self.callback = self.arguments = self.context = None
        self.is_cancelled = True
        if owner is not None:
            owner.note_cancelled()

    def cancelled(self):
        return self.is_cancelled

    def when(self):
        return self.at_s


@cython.final
cdef class Timers:

    cdef readonly int descriptor
    cdef object report
    cdef list heap              # of (time, number, timer): tuples are compared without calls into Python
    cdef Py_ssize_t created_count
    cdef Py_ssize_t cancelled_count     # in the heap
    cdef double alarm_at_s
    cdef bint is_running

    def __cinit__(self, report):
        self.report, self.heap, self.alarm_at_s = report, [], FAR_S
        self.descriptor = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)
        if self.descriptor < 0:
            raise OSError(errno, os.strerror(errno))

    def __len__(self):
        return len(self.heap)

    def close(self):
        close(self.descriptor)
        self.descriptor = -1

    def call_later(self, double delay, callback, *arguments, context=None):
        return self.add(system_ns(CLOCK_MONOTONIC) / 1e9 + delay, callback, arguments, context)

    def call_at(self, double when, callback, *arguments, context=None):
        return self.add(when, callback, arguments, context)

    cdef Timer add(self, double at_s, callback, tuple arguments, context):
        if self.descriptor < 0:
            raise RuntimeError("the event loop is closed")
        cdef Timer timer = Timer.__new__(Timer)
        timer.owner, timer.callback, timer.arguments, timer.at_s = self, callback, arguments, at_s
        timer.context = PyContext_CopyCurrent() if context is None else context
        self.created_count += 1
        heappush(self.heap, (at_s, self.created_count, timer))
        if at_s < self.alarm_at_s and not self.is_running:
            self.set_alarm(at_s)
        return timer

    cdef int note_cancelled(self) except -1:
        """Remove cancelled timers once there are many."""
        self.cancelled_count += 1
        if self.cancelled_count > max(<Py_ssize_t>cancelled_kept_max, len(self.heap) // 2):
            self.heap = [entry for entry in self.heap if not (<Timer>entry[2]).is_cancelled]
            heapify(self.heap)
            self.cancelled_count = 0
        return 0

    def run_due(self):
        cdef double now_s = system_ns(CLOCK_MONOTONIC) / 1e9
        self.is_running = True
        try:
            for _ in range(<int>run_together_max):
                if self.next_s() > now_s:
                    break
                self.run(heappop(self.heap)[2])
        finally:
            self.is_running = False
            self.set_alarm(self.next_s())

    cdef double next_s(self) except? -1:
        return (<Timer>self.heap[0][2]).at_s if self.heap else FAR_S

    cdef int run(self, Timer timer) except -1:
        if timer.is_cancelled:
            self.cancelled_count -= 1
            return 0
        callback, timer.owner = timer.callback, None
        try:
            timer.context.run(callback, *timer.arguments)
        except (SystemExit, KeyboardInterrupt):
            raise
        except BaseException as error:
            self.report({"message": f"Exception in callback {callback!r}", "exception": error})
        return 0

    cdef int set_alarm(self, double at_s) except -1:
        """Make the descriptor readable at *at_s*, and not before."""
        cdef itimerspec at
        self.alarm_at_s = at_s = min(max(at_s, 0.0), FAR_S)
        at.it_interval.tv_sec = at.it_interval.tv_nsec = 0
        at.it_value.tv_sec = <long>at_s
        at.it_value.tv_nsec = <long>((at_s - <long>at_s) * 1e9) | 1     # 0.0 would mean never
        if timerfd_settime(self.descriptor, TFD_TIMER_ABSTIME, &at, NULL) < 0:
            raise OSError(errno, os.strerror(errno))
        return 0
