"""The initial members of a cluster, and its Raft timing."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """The initial members of a cluster, and its ticks; a node may be alone.

    A node that *joins* is none of them: it copies all data from other nodes.
    """

    nodes: tuple[int, ...]
    tick_s: float = 0.05
    heartbeat_ticks: int = 1
    election_ticks: int = 20  # without a leader until an election; up to twice as many, by chance
    joins: bool = False
    can_grow: bool = False  # a single node that others may join
    age_s_max: float = 0.0  # of the data that a node answers reads with; 0 for no limit

    @property
    def is_alone(self) -> bool:
        """Whether there is only one node, now and later."""
        return len(self.nodes) == 1 and not (self.joins or self.can_grow)
