"""Tracks the condition that each node reports, to decide which nodes can lead."""

from collections.abc import Callable, Iterable

from google.protobuf.message import DecodeError

from regatta.base.printable import listed
from regatta.pb.peer_pb2 import Condition
from regatta.raft import Message

silent_elections_max = 5  # election timeouts for which a silent node still counts as serving


class Conditions:
    """The last condition that each node has reported. Nodes of older versions report none."""

    def __init__(self, node: int, is_reachable: Callable[..., bool]) -> None:
        """*is_reachable* returns whether a message from a peer has arrived recently.

        Its optional argument `elections` says how many election timeouts count as recent.
        """
        self.own = Condition()
        self.is_drained = False  # an operator has drained this node
        self._node, self._is_reachable = node, is_reachable
        self._reported: dict[int, Condition] = {}
        # Reported snapshot bytes: received, total.
        self._transferred: dict[int, tuple[int, int]] = {}

    def set_nodes(self, nodes: Iterable[int]) -> None:
        """Track the conditions of exactly these peers."""
        self._reported = {node: self._reported.get(node, Condition()) for node in nodes}
        self._transferred = {node: self._transferred.get(node, (0, 0)) for node in nodes}

    def update(self, message: Message) -> int:
        """Store a peer's reported condition. Return the cluster time that it sent, or 0."""
        node = message.sender
        if node not in self._reported:
            return 0
        self._transferred[node] = message.index, message.commit
        try:
            self._reported[node] = Condition.FromString(message.context)
        except DecodeError:
            self._reported[node] = Condition()
        return self._reported[node].time_ms

    def transferred_bytes(self, node: int) -> tuple[int, int]:
        """Return the received and total bytes of the snapshots that a node is receiving."""
        return self._transferred.get(node, (0, 0))

    @property
    def made_up_ms(self) -> dict[int, int]:
        """For each peer, the time up to which it has extended TTLs for outages of its tables."""
        return {node: said.made_up_ms for node, said in self._reported.items()}

    def is_reachable(self, node: int) -> bool:
        """Return whether messages arrive both ways between this node and *node*. Thread-safe."""
        said = self._reported.get(node)
        return said is not None and self._is_reachable(node) and self._node not in said.unheard

    def obstacle(self, node: int) -> str:
        """Return a short reason why a node must not lead now, or "" if it may."""
        if node == self._node:
            return self.own.trouble
        if not self._is_reachable(node):
            return "it is unreachable"
        said = self._reported[node]
        deaf_to = [other for other in said.unheard if self._calls(other)]
        if deaf_to:
            callers = f"nodes {listed(deaf_to)}" if len(deaf_to) > 1 else f"node {deaf_to[0]}"
            return f"{callers} cannot connect to it"
        return said.trouble

    def serves(self, node: int) -> bool:
        """Return whether another node has reported that it serves clients.

        A briefly silent node still counts, because removing it would cut off its requests.
        """
        return (
            self._is_reachable(node, elections=silent_elections_max) and self._reported[node].serves
        )

    @property
    def is_released(self) -> bool:
        """Whether a peer has asked this node to stop serving clients so that it can be removed."""
        return any(self._node in said.releases for said in self._reported.values())

    def _calls(self, node: int) -> bool:
        """Return whether a node is expected to send messages. One that cannot write is silent."""
        if node == self._node:
            return not self.own.trouble
        return self._is_reachable(node) and not self._reported[node].trouble

    def is_behind(self, node: int, group: int) -> bool:
        """Return whether a node has reported that it cannot lead a group yet."""
        return group in (self.own if node == self._node else self._reported[node]).behind
