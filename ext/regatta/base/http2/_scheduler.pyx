from regatta.base.http2._work_limit cimport UNPACKED_BYTES_MAX


cdef class Scheduler:
    """Divides the time of the event loop among sessions. The stub describes its members."""

    @property
    def is_exhausted(self):
        return self.work.unpacked_bytes >= UNPACKED_BYTES_MAX

    def count(self, size_t size):
        self.work.unpacked_bytes += size

    def reset(self):
        self.work.unpacked_bytes = self.work.packed_bytes = self.work.read_cost = 0
        self.work.reset_count += 1
        self.is_notified = False
