from typing import Self, final

from regatta.raft._message import ProgressState

@final
class Window:
    """The append messages that a peer has not acknowledged yet."""

    count_max: int
    bytes_max: int
    """0 means no limit."""
    count: int
    size_bytes: int
    """The encoded size of all entries in flight."""

    def __new__(cls, count_max: int, bytes_max: int = 0) -> Self:
        """Create a window of *count_max* messages and, unless it is 0, *bytes_max* bytes."""
    @property
    def full(self) -> bool:
        """Whether the next message has to wait. One message may exceed the byte limit."""

@final
class Progress:
    """A leader's state for one member, read-only. str() returns the form for log lines.

    match is always less than next.
    """

    node: int
    match: int
    """The member's log is known to equal the leader's up to this index."""
    next: int
    """The index of the first entry that the next append carries."""
    flow_paused: bool
    """Whether the next append waits for a response or for space in the window."""
    pending_snapshot: int
    """The index of the snapshot in flight, or 0."""
    sent_commit: int
    """The highest commit index that the member was sent."""
    recently_active: bool
    """Whether the member has responded since the leader's last quorum check."""
    is_learner: bool
    window: Window

    @property
    def state(self) -> ProgressState:
        """The mode in which the leader replicates to this member."""
    @property
    def paused(self) -> bool:
        """Whether no append may be sent now."""
