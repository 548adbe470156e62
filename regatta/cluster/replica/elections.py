"""Starts elections in leaderless groups. The voters campaign one after another."""

from heapq import heappop, heappush
from itertools import count

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.raft import Role

# Ticks until the first node campaigns, so that all nodes have noticed the missing leader, and ticks
# between one candidate and the next.
first_try_ticks, next_try_ticks = 3, 6
begun_max = 100  # concurrent campaigns of this node; more would delay each other
given_up_ticks = 20  # after this long, a campaign no longer counts towards begun_max


class Elections:
    """Starts a campaign in each leaderless group when it is this node's turn.

    The schedule pauses while due campaigns are waiting for a slot. So, like every other node, this
    node finishes the groups where it goes first before it campaigns in the others.
    """

    def __init__(self, handler: ReadyHandler, node: int, conditions: Conditions) -> None:
        self._handler, self._node, self._conditions = handler, node, conditions
        self._ticks = 0  # counted only while no campaign is overdue
        self._numbers = count()
        self._queue: list[tuple[int, int, Replica]] = []  # heap of (tick, number, replica)
        # The valid queue entries: their number, and the term in which they were planned.
        self._waiting: dict[Replica, tuple[int, int]] = {}
        self._begun: dict[Replica, int] = {}  # running campaigns, with their remaining ticks

    def __bool__(self) -> bool:
        """Return whether an election is planned or under way."""
        return bool(self._queue or self._begun)

    def __contains__(self, replica: Replica) -> bool:
        """Return whether a group waits for this node's turn."""
        return replica in self._waiting

    def add(self, replica: Replica, lost: int = 0) -> None:
        """Plan an election in which all voters except the failed node *lost* campaign in turn."""
        nodes = [node for node in replica.core.conf_state.voters if node != lost]
        term = replica.core.term
        if self._node not in nodes or self._waiting.get(replica, (0, -1))[1] == term:
            return
        place = (nodes.index(self._node) - replica.id) % len(nodes)
        if self._conditions.own.trouble:
            place = len(nodes)  # after all nodes that accept writes
        number = next(self._numbers)
        self._waiting[replica] = number, term
        tick = self._ticks + first_try_ticks + next_try_ticks * place
        heappush(self._queue, (tick, number, replica))

    def tick(self, passed: int) -> None:
        """Start due elections. *passed* counts the ticks in which messages were read."""
        for replica, left in list(self._begun.items()):
            if replica.core.leader or replica.core.role == Role.FOLLOWER or left <= passed:
                del self._begun[replica]
            else:
                self._begun[replica] = left - passed
        if not self._is_due:
            self._ticks += passed
        while self._is_due and len(self._begun) < begun_max:
            _, number, replica = heappop(self._queue)
            if self._waiting.get(replica, (-1,))[0] == number:
                self._begin(replica, self._waiting.pop(replica)[1])

    @property
    def _is_due(self) -> bool:
        return bool(self._queue) and self._queue[0][0] <= self._ticks

    def _begin(self, replica: Replica, term: int) -> None:
        """Start an election in a group that has no leader yet."""
        if replica.failure or replica.core.leader:
            return
        self._handler.schedule(replica)  # also wakes it
        # A later term means that another candidate won the pre-vote, and a second candidate would
        # only depose it. If it fails, Raft's election timeout takes over.
        if replica.core.term == term:
            self._begun[replica] = given_up_ticks
            self._handler.attempt(replica, replica.core.campaign)
