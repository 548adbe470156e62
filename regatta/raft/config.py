"""The settings of the Raft core."""

from collections.abc import Callable
from dataclasses import dataclass

from regatta.raft._message import APPLY_THREAD, NO_NODE

UNLIMITED = 2**64 - 1


@dataclass
class Config:
    """The settings of a replica, which never change.

    Raises ValueError for settings that contradict each other.
    """

    # The node's id, the same after each restart.
    node: int
    # How long a follower waits for a leader at least, before it stands for election.
    election_ticks: int
    # How long a leader waits between two heartbeats.
    heartbeat_ticks: int
    # Returns an election timeout between two bounds, both inclusive: the one source of chance.
    draw_timeout: Callable[[int, int], int]
    # The last entry that the state machine has durably applied; later ones are handed out again.
    applied: int = 0
    # Work for the log and the state machine leaves as messages, and the core doesn't wait for it.
    async_storage_writes: bool = False
    # Bytes of the entries in one append message, at most. One entry always fits.
    message_bytes_max: int = UNLIMITED
    # Bytes of the entries that are being applied, at most; None for message_bytes_max.
    committed_bytes_max: int | None = None
    # Bytes of a leader's proposals that are not applied yet, at most; 0 for no bound.
    uncommitted_bytes_max: int = 0
    # Append messages in flight to one peer, at most.
    inflight_messages_max: int = 2**31 - 1
    # Bytes of the entries in flight to one peer, at most; 0 for no bound.
    inflight_bytes_max: int = 0
    # A leader without a quorum steps down, and a follower with a leader refuses votes.
    check_quorum: bool = False
    # A candidate asks whether it could win before it raises the term, and so disturbs no leader.
    pre_vote: bool = False
    # A leader answers reads without asking the others, as long as no clock runs twice as fast as
    # another. All members need check_quorum, and none forgets its leader.
    lease_reads: bool = False
    # A follower sends proposals on to the leader; else it drops them.
    forwards_proposals: bool = True
    # A leader refuses changes of the members that don't fit to the present ones.
    validates_conf_changes: bool = True
    # A leader that is no voter any more becomes a follower.
    steps_down_on_removal: bool = False

    def __post_init__(self) -> None:
        """Check the settings."""
        if not NO_NODE < self.node < APPLY_THREAD:
            raise ValueError(f"{self.node} can't be a node's id")
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise ValueError("election_ticks must be more than heartbeat_ticks, and these positive")
        if self.inflight_messages_max < 1:
            raise ValueError("inflight_messages_max must be positive")
        if self.lease_reads and not self.check_quorum:
            raise ValueError("lease_reads needs check_quorum")
