cimport cython

from regatta.base.clock cimport unix_ns


@cython.final
cdef class ClusterClock:
    """The cluster's time in milliseconds. The stub describes its members."""

    @property
    def time_ms(self):
        return self.now_ms()

    @property
    def steady_ms(self):
        return boot_ns() // 1_000_000

    @property
    def machine_ms(self):
        return unix_ns() // 1_000_000
