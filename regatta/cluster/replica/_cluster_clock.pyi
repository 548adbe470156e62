from typing import final

@final
class ClusterClock:
    """The clock that keys expire by, in milliseconds since 1970. ClusterTime sets it."""

    offset_ms: int
    """Cluster time minus `steady_ms`."""
    is_set: bool
    """Whether this node knows the cluster time."""
    is_open: bool
    """Whether all nodes support key expiry, so that native handlers may accept TTLs."""
    @property
    def time_ms(self) -> int:
        """The cluster time."""
    @property
    def steady_ms(self) -> int:
        """The monotonic clock: time since the machine booted."""
    @property
    def machine_ms(self) -> int:
        """The machine's wall clock, which may be wrong and may jump."""

    def stamp_ms(self) -> int:
        """Return the time with which proposals are stamped: the wall clock until this is set."""
