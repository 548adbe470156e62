# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Sends the commit index to followers, piggybacked on the next entries where possible.

A separate message costs each node as much as the entries do. Omitting it halves the latency of a
single write.
"""

from collections.abc import Callable, Mapping

from regatta.cluster.replica.replica import Replica
from regatta.raft import Message, MessageType

APP = int(MessageType.APP)


class CommitNotifier:
    """Sends messages, but delays those that contain only a commit index.

    The group's next append carries the commit index anyway. The message is sent at once if a
    forwarded write is waiting for it.
    """

    def __init__(
        self, by_group: Mapping[int, Replica], send: Callable[[int, Message], None]
    ) -> None:
        self._by_group, self._send = by_group, send
        self.held: dict[tuple[int, int], Message] = {}  # by group and member

    def send(self, group: int, message: Message) -> None:
        """Send a message to another member of *group*, or hold it back until `release`."""
        held = self.held.pop((group, message.to), None) if self.held else None
        if message.type != APP:
            if held is not None:
                # The next message may depend on it, as a read index response does.
                self._send(group, held)
        elif not message.entries and not self._is_awaited(group, message):
            self.held[group, message.to] = message
            return
        self._send(group, message)

    def _is_awaited(self, group: int, message: Message) -> bool:
        awaited = self._by_group[group].awaited
        index = awaited.get(message.to, 0)
        if index and message.commit >= index:
            del awaited[message.to]
        return bool(index)

    def release(self) -> None:
        """Send the delayed messages."""
        held, self.held = self.held, {}
        for (group, _), message in held.items():
            self._send(group, message)
