cimport cython

from regatta.base.clock cimport unix_ns


@cython.final
cdef class ClusterClock:
    """Cluster time in milliseconds. The .pyi stub documents the members."""

    @property
    def time_ms(self):
        return self.now_ms()

    @property
    def steady_ms(self):
        return boot_ns() // 1_000_000

    @property
    def machine_ms(self):
        return unix_ns() // 1_000_000

    cpdef uint64_t stamp_ms(self) noexcept:
        return self.now_ms() if self.is_set else <uint64_t>(unix_ns() // 1_000_000)
