from typing import final

@final
class ClusterClock:
    """The time by which pairs expire, in milliseconds since 1970. ClusterTime sets it."""

    offset_ms: int
    """What the time is ahead of `steady_ms`."""
    is_set: bool
    """Whether this node knows the time."""
    is_open: bool
    """Whether all nodes understand deadlines, so that native handlers may accept them."""
    @property
    def time_ms(self) -> int:
        """The time."""
    @property
    def steady_ms(self) -> int:
        """The time since the machine was started, which nobody sets."""
    @property
    def machine_ms(self) -> int:
        """The machine's clock, which may be wrong, and may jump."""
