"""Transfers the leadership of groups to other members."""

from collections.abc import Collection

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.replica import Replica
from regatta.raft import Core, Progress, ProgressState

# A quorum check resets which members have answered; after so many ticks it is known again.
answer_ticks = 2


class LeadershipTransfer:
    """Transfers the leadership to members that can lead.

    During a transfer the group accepts no writes, and a member that can't lead would cost an
    election timeout.
    """

    def __init__(self, node: int, conditions: Conditions) -> None:
        self._node, self._conditions = node, conditions

    def transfer(self, replica: Replica, node: int) -> bool:
        """Transfer the leadership of a group to *node*, if it can lead; return whether that began.

        If another node leads the group, that one is asked to do it.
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

        If no member is ready, it is the one with most of the log, unless *only_ready*. Returns
        whether a transfer began.
        """
        if not replica.leads or replica.is_alone or replica.failure:
            return False
        others = [
            peer
            for peer in replica.core.status().progress.values()
            if peer.node != self._node
            and peer.node not in avoid
            and not peer.is_learner
            and self._can_answer(replica.core, peer)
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
        """Return a member to lead a group whose majority this node can't reach; 0 if there is none.

        The member may lack entries by now: then the others don't vote for it.
        """
        if not replica.leads or replica.is_alone or replica.failure:
            return 0
        others = [
            peer
            for peer in replica.core.status().progress.values()
            if peer.node != self._node and not peer.is_learner
        ]
        return fullest(replica, others) if others else 0

    def _can_answer(self, core: Core, peer: Progress) -> bool:
        """Return whether a member has answered lately, and doesn't need a copy first."""
        is_active = peer.recently_active or core.election_elapsed <= answer_ticks
        needs_copy = peer.state == ProgressState.SNAPSHOT
        return is_active and not needs_copy and self._conditions.is_reachable(peer.node)

    def _is_ready(self, replica: Replica, peer: Progress) -> bool:
        """Return whether a member has the whole log of a group, or was sent the rest."""
        last = replica.core.last_index
        is_sent = peer.state == ProgressState.REPLICATE and peer.next > last
        return (
            not peer.is_learner
            and (peer.match >= last or is_sent)
            and self._can_answer(replica.core, peer)
            and not self._conditions.is_behind(peer.node, replica.id)
        )


def fullest(replica: Replica, peers: list[Progress]) -> int:
    """Return the peer with most of a group's log. Among equals the choice depends on the group."""
    first = replica.id % len(peers)
    return max(peers[first:] + peers[:first], key=lambda peer: peer.match).node
