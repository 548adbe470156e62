"""The settings of the Raft core."""

from collections.abc import Callable
from dataclasses import dataclass

from regatta.raft._message import APPLY_THREAD, NO_NODE

UNLIMITED = 2**64 - 1


@dataclass
class Config:
    """The settings of a replica, fixed for its lifetime.

    Raises ValueError for settings that contradict each other.
    """

    # The node's id, which must not change across restarts.
    node: int
    # The minimum time that a follower waits for a leader before it campaigns.
    election_ticks: int
    # The interval between a leader's heartbeats.
    heartbeat_ticks: int
    # Returns an election timeout between two inclusive bounds. The only source of randomness.
    draw_timeout: Callable[[int, int], int]
    # The last entry that the state machine has durably applied. Later entries are delivered again.
    applied: int = 0
    # Log writes and applies are sent as messages, and the core does not wait for them.
    async_storage_writes: bool = False
    # Maximum bytes of entries per append message. A single entry always fits.
    message_bytes_max: int = UNLIMITED
    # Maximum bytes of entries being applied at once; None means message_bytes_max.
    committed_bytes_max: int | None = None
    # Maximum bytes of a leader's unapplied proposals; 0 for no limit.
    uncommitted_bytes_max: int = 0
    # Maximum number of append messages in flight to one peer.
    inflight_messages_max: int = 2**31 - 1
    # Maximum bytes of entries in flight to one peer; 0 for no limit.
    inflight_bytes_max: int = 0
    # A leader without a quorum steps down, and a follower with a leader rejects vote requests.
    check_quorum: bool = False
    # A candidate checks that it could win before it raises its term, to avoid disrupting a leader.
    pre_vote: bool = False
    # A leader serves reads without contacting a quorum. Safe if no clock runs twice as fast as
    # another. Requires check_quorum on all members, and disables forget_leader.
    lease_reads: bool = False
    # A follower forwards proposals to the leader instead of dropping them.
    forwards_proposals: bool = True
    # A leader rejects membership changes that are invalid in the current configuration.
    validates_conf_changes: bool = True
    # A leader that is no longer a voter becomes a follower.
    steps_down_on_removal: bool = False
    # A heartbeat response repeats no probe that is still unsent. A peer that was suspended responds
    # to many heartbeats at once, and each probe may have *message_bytes_max*.
    coalesces_probes: bool = True

    def __post_init__(self) -> None:
        """Check the settings."""
        if not NO_NODE < self.node < APPLY_THREAD:
            raise ValueError(f"invalid node id {self.node}")
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise ValueError("heartbeat_ticks must be positive and less than election_ticks")
        if self.inflight_messages_max < 1:
            raise ValueError("inflight_messages_max must be positive")
        if self.lease_reads and not self.check_quorum:
            raise ValueError("lease_reads needs check_quorum")
