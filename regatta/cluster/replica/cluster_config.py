"""The initial members of a cluster, and its Raft timing."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """A cluster's initial members and tick settings. The cluster may be a single node.

    A node with *joins* set is not an initial member, and gets all its data from other nodes.
    """

    nodes: tuple[int, ...]
    tick_s: float = 0.05
    heartbeat_ticks: int = 1
    election_ticks: int = 20  # election timeout; randomized up to twice this value
    joins: bool = False
    can_grow: bool = False  # a single node that others may join
    age_s_max: float = 0.0  # maximum age of the data that reads return; 0 for no limit

    @property
    def is_alone(self) -> bool:
        """Whether this is a standalone node that no other node can join."""
        return len(self.nodes) == 1 and not (self.joins or self.can_grow)
