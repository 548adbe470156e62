"""Starts elections in groups without a leader: the voters try one after the other."""

from heapq import heappop, heappush
from itertools import count

from regatta.cluster.replica.conditions import Conditions
from regatta.cluster.replica.ready import ReadyHandler
from regatta.cluster.replica.replica import Replica
from regatta.raft import Role

# Ticks until the first node tries to be elected, so that all have noticed that there is no leader,
# and from there to the next one.
first_try_ticks, next_try_ticks = 3, 6
begun_max = 100  # elections of this node at once: more would delay each other
given_up_ticks = 20  # after which an election counts no more among them


class Elections:
    """Starts elections of this node in its groups when it is its turn.

    While this node is busy with some elections, the clock of the others stands still. So it tries
    in groups in which it isn't the first one only after its own elections, as other nodes do.
    """

    def __init__(self, handler: ReadyHandler, node: int, conditions: Conditions) -> None:
        self._handler, self._node, self._conditions = handler, node, conditions
        self._ticks = 0  # that have passed while none was overdue
        self._numbers = count()
        self._queue: list[tuple[int, int, Replica]] = []  # by their ticks, each with its number
        # The valid entries of the queue: number, and the term that the election is to end.
        self._waiting: dict[Replica, tuple[int, int]] = {}
        self._begun: dict[Replica, int] = {}  # with the ticks left to them

    def __bool__(self) -> bool:
        """Return whether an election is planned or under way."""
        return bool(self._queue or self._begun)

    def __contains__(self, replica: Replica) -> bool:
        """Return whether a group waits for this node's turn."""
        return replica in self._waiting

    def add(self, replica: Replica, lost: int = 0) -> None:
        """Plan an election in which the voters try in turn, except for *lost*, a failed node."""
        nodes = [node for node in replica.core.conf_state.voters if node != lost]
        term = replica.core.term
        if self._node not in nodes or self._waiting.get(replica, (0, -1))[1] == term:
            return
        place = (nodes.index(self._node) - replica.id) % len(nodes)
        if self._conditions.own.trouble:
            place = len(nodes)  # after all that accept writes
        number = next(self._numbers)
        self._waiting[replica] = number, term
        tick = self._ticks + first_try_ticks + next_try_ticks * place
        heappush(self._queue, (tick, number, replica))

    def tick(self, passed: int) -> None:
        """Start due elections after *passed* ticks, in which messages were read."""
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
        self._handler.schedule(replica)  # which wakes it
        # In a later term another candidate had most pre-votes. A second one would only depose it;
        # if it failed, too, Raft's own timeout follows.
        if replica.core.term == term:
            self._begun[replica] = given_up_ticks
            self._handler.attempt(replica, replica.core.campaign)
