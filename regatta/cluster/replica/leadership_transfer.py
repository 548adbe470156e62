"""Transfers the leadership of groups to other members."""

from collections.abc import Collection

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.replica import Replica
from regatta.raft import Core, Progress, ProgressState

# A quorum check resets which members count as active. They respond again within this many ticks.
response_ticks = 2


class LeadershipTransfer:
    """Transfers leadership only to members that can lead.

    A group accepts no writes during a transfer, so choosing a member that cannot lead would block
    writes for an election timeout.
    """

    def __init__(self, node: int, conditions: Conditions) -> None:
        self._node, self._conditions = node, conditions

    def transfer(self, replica: Replica, node: int) -> bool:
        """Transfer a group's leadership to *node* if it can lead. Return whether a transfer began.

        If another node leads the group, the request is forwarded to it.
        """
        if replica.failure or self._conditions.obstacle(node):
            return False
        if replica.leads:
            peer = replica.core.status().progress.get(node)
            if peer is None or not self._is_ready(replica, peer):
                return False
        replica.core.transfer_leader(node)
        return True

    def hand_over(
        self, replica: Replica, avoid: Collection[int] = (), *, only_ready: bool = False
    ) -> bool:
        """Transfer a group that this node leads to any member not in *avoid*.

        If no member is ready, choose the one with the longest log, unless *only_ready* is set.
        Return whether a transfer began.
        """
        if not replica.leads or replica.is_alone or replica.failure:
            return False
        others = [
            peer
            for peer in replica.core.status().progress.values()
            if peer.node != self._node
            and peer.node not in avoid
            and not peer.is_learner
            and self._can_respond(replica.core, peer)
        ]
        ready = [
            peer
            for peer in others
            if not self._conditions.obstacle(peer.node) and self._is_ready(replica, peer)
        ]
        able = ready if ready or only_ready else others
        if able:
            replica.core.transfer_leader(fullest(replica, able))
        return bool(able)

    def successor_without_quorum(self, replica: Replica) -> int:
        """Return a successor for a group whose majority this node cannot reach, or 0.

        The successor may lack entries by now, in which case the others will not vote for it.
        """
        if not replica.leads or replica.is_alone or replica.failure:
            return 0
        others = [
            peer
            for peer in replica.core.status().progress.values()
            if peer.node != self._node and not peer.is_learner
        ]
        return fullest(replica, others) if others else 0

    def _can_respond(self, core: Core, peer: Progress) -> bool:
        """Return whether a member has responded recently and does not need a snapshot."""
        is_active = peer.recently_active or core.election_elapsed <= response_ticks
        needs_snapshot = peer.state == ProgressState.SNAPSHOT
        return is_active and not needs_snapshot and self._conditions.is_reachable(peer.node)

    def _is_ready(self, replica: Replica, peer: Progress) -> bool:
        """Return whether a member has the whole log of a group, or was sent the rest."""
        last = replica.core.last_index
        is_sent = peer.state == ProgressState.REPLICATE and peer.next > last
        return (
            not peer.is_learner
            and (peer.match >= last or is_sent)
            and self._can_respond(replica.core, peer)
            and not self._conditions.is_behind(peer.node, replica.id)
        )


def fullest(replica: Replica, peers: list[Progress]) -> int:
    """Return the peer with the longest matching log. The group id breaks ties."""
    first = replica.id % len(peers)
    return max(peers[first:] + peers[:first], key=lambda peer: peer.match).node
