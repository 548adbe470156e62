from collections.abc import Iterable, Mapping
from typing import Self, final

from regatta.raft._message import ChangeKind
from regatta.raft._progress import Progress

class MembershipError(ValueError):
    """The change is invalid in the current configuration."""

@final
class Configuration:
    """The voters and learners of a group, as sorted ids. str() returns the form for log lines.

    No id is both voter and learner. A configuration with two halves of voters is joint, and every
    decision then needs a majority of each half.
    """

    voters: tuple[int, ...]
    """The incoming half, which is the only half unless the configuration is joint."""
    voters_outgoing: tuple[int, ...]
    """The other half, empty unless the configuration is joint."""
    learners: tuple[int, ...]
    learners_next: tuple[int, ...]
    """Outgoing voters that become learners when the joint configuration is left."""
    auto_leave: bool
    """Whether the leader leaves the joint configuration automatically."""

    def __new__(
        cls,
        voters: Iterable[int] = (),
        voters_outgoing: Iterable[int] = (),
        learners: Iterable[int] = (),
        learners_next: Iterable[int] = (),
        auto_leave: bool = False,
    ) -> Self:
        """The ids are not checked against each other."""
    @property
    def joint(self) -> bool:
        """Whether there are two halves of voters."""
    def __eq__(self, other: object, /) -> bool: ...

@final
class Membership:
    """A configuration and the progress of all its members.

    Each change returns a new membership, which shares the progress of unchanged members. Changes
    are (kind, id) pairs, applied in order; id 0 and UPDATE_NODE have no effect. Replication to new
    members starts at *last_index*, or at 1 if that is 0. All methods raise
    MembershipError for an invalid change.
    """

    configuration: Configuration

    def __new__(cls, window_count_max: int = 0x7FFFFFFF, window_bytes_max: int = 0) -> Self:
        """Create an empty membership. The limits apply to each member's window."""
    @property
    def progress(self) -> Mapping[int, Progress]:
        """Each member's progress by id, in ascending order."""
    def simple(self, changes: Iterable[tuple[ChangeKind, int]], last_index: int) -> Membership:
        """Change at most one voter, without a joint configuration."""
    def enter_joint(
        self,
        changes: Iterable[tuple[ChangeKind, int]],
        last_index: int,
        auto_leave: bool = False,
    ) -> Membership:
        """Make the current voters the outgoing half, and apply any changes to the incoming half."""
    def leave_joint(self) -> Membership:
        """Drop the outgoing half."""
