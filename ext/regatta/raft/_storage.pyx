class Compacted(Exception):
    """The requested index was compacted, and is available only as part of a snapshot."""

    def __init__(self):
        super().__init__("requested index is unavailable due to compaction")


class EntryUnavailable(Exception):
    """The requested index is beyond the last entry."""

    def __init__(self):
        super().__init__("requested entry at index is unavailable")


class SnapshotTemporarilyUnavailable(Exception):
    """No snapshot is available yet; retry later."""

    def __init__(self):
        super().__init__("snapshot is temporarily unavailable")


cdef class Storage:

    cpdef tuple initial_state(self):
        raise NotImplementedError

    cpdef uint64_t first_index(self) except? 0:
        raise NotImplementedError

    cpdef uint64_t last_index(self) except? 0:
        raise NotImplementedError

    cpdef uint64_t term(self, uint64_t index) except? 0:
        raise NotImplementedError

    cpdef list entries(self, uint64_t low, uint64_t high, uint64_t bytes_max):
        raise NotImplementedError

    cpdef Snapshot snapshot(self):
        raise NotImplementedError
