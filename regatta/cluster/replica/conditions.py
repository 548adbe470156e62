"""The conditions that nodes report of themselves, and which nodes can lead by these."""

from collections.abc import Callable, Iterable

from google.protobuf.message import DecodeError

from regatta.base.printable import listed
from regatta.pb.peer_pb2 import Condition
from regatta.raft import Message

silent_elections_max = 5  # a node may be silent for so many, and still count as serving


class Conditions:
    """The last condition that each node has reported. Nodes of older versions report none."""

    def __init__(self, node: int, is_reachable: Callable[..., bool]) -> None:
        """*is_reachable* returns whether a message of another node has arrived lately.

        It may be called with a number of elections to wait for.
        """
        self.own = Condition()
        self.is_drained = False  # this node, by an operator
        self._node, self._is_reachable = node, is_reachable
        self._reported: dict[int, Condition] = {}
        self._copied: dict[int, tuple[int, int]] = {}  # copied and total bytes that they reported

    def set_nodes(self, nodes: Iterable[int]) -> None:
        """Keep the conditions of these other nodes, and of no others."""
        self._reported = {node: self._reported.get(node, Condition()) for node in nodes}
        self._copied = {node: self._copied.get(node, (0, 0)) for node in nodes}

    def update(self, message: Message) -> int:
        """Store the condition that another node reports; return the time that it tells, or 0."""
        node = message.sender
        if node not in self._reported:
            return 0
        self._copied[node] = message.index, message.commit
        try:
            self._reported[node] = Condition.FromString(message.context)
        except DecodeError:
            self._reported[node] = Condition()
        return self._reported[node].time_ms

    def copied_bytes(self, node: int) -> tuple[int, int]:
        """Return the copied bytes and the total bytes of the tables that a node is copying."""
        return self._copied.get(node, (0, 0))

    @property
    def made_up_ms(self) -> dict[int, int]:
        """Up to when each other node has made up for outages of the tables that it leads."""
        return {node: said.made_up_ms for node, said in self._reported.items()}

    def is_reachable(self, node: int) -> bool:
        """Return whether messages arrive in both directions between this node and another one."""
        return self._is_reachable(node) and self._node not in self._reported[node].unheard

    def obstacle(self, node: int) -> str:
        """Return why a node must not lead now, in a few words; empty if it may."""
        if node == self._node:
            return self.own.trouble
        if not self._is_reachable(node):
            return "it is gone"
        said = self._reported[node]
        deaf_to = [one for one in said.unheard if self._calls(one)]
        if deaf_to:
            callers = f"nodes {listed(deaf_to)}" if len(deaf_to) > 1 else f"node {deaf_to[0]}"
            return f"{callers} can't call it"
        return said.trouble

    def serves(self, node: int) -> bool:
        """Return whether another node has reported that it serves clients.

        A node that is silent for a moment still counts: its calls would be cut off.
        """
        return (
            self._is_reachable(node, elections=silent_elections_max) and self._reported[node].serves
        )

    @property
    def is_released(self) -> bool:
        """Whether another node asks this one to stop serving clients, so that it can leave."""
        return any(self._node in said.releases for said in self._reported.values())

    def _calls(self, node: int) -> bool:
        """Return whether a node sends messages to others: one that can't write is silent."""
        if node == self._node:
            return not self.own.trouble
        return self._is_reachable(node) and not self._reported[node].trouble

    def is_behind(self, node: int, group: int) -> bool:
        """Return whether a node has reported that it can't lead a group yet."""
        return group in (self.own if node == self._node else self._reported[node]).behind
