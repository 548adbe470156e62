cimport cython

from regatta.base._time_h cimport timespec
from regatta.base.measure._histogram cimport now_ns
from regatta.storage._pthread_h cimport (
    monotonic_cond_init, pthread_cond_destroy, pthread_cond_signal, pthread_cond_timedwait,
    pthread_mutex_destroy, pthread_mutex_init, pthread_mutex_lock, pthread_mutex_unlock,
)
from regatta.storage._writer_thread cimport load_acquire, store_release


@cython.final
cdef class DurableCount:

    def __cinit__(self):
        pthread_mutex_init(&self.lock, NULL)
        monotonic_cond_init(&self.moved)

    def __dealloc__(self):
        pthread_mutex_destroy(&self.lock)
        pthread_cond_destroy(&self.moved)

    cdef bint move(self, uint64_t count) noexcept nogil:
        cdef bint is_awaited
        pthread_mutex_lock(&self.lock)
        store_release(&self.count, count)
        is_awaited = 0 < self.awaited <= count
        pthread_mutex_unlock(&self.lock)
        if is_awaited:
            pthread_cond_signal(&self.moved)
        return is_awaited

    cdef bint wait(self, uint64_t count, int64_t patience_ns) noexcept nogil:
        cdef timespec until
        cdef int64_t until_ns
        cdef bint is_late = False
        if load_acquire(&self.count) >= count:
            return True
        until_ns = now_ns() + patience_ns
        until.tv_sec, until.tv_nsec = until_ns // 1_000_000_000, until_ns % 1_000_000_000
        pthread_mutex_lock(&self.lock)
        self.awaited = count
        while self.count < count and not is_late:
            is_late = pthread_cond_timedwait(&self.moved, &self.lock, &until) != 0
        self.awaited = 0
        is_late = self.count < count
        pthread_mutex_unlock(&self.lock)
        return not is_late
