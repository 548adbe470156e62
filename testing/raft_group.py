"""An in-memory Raft group that uses asynchronous storage writes, as the daemon does.

Writes complete immediately and in order, and no message is lost. Callers inject their own faults.
"""

from collections.abc import Callable, Iterable
from typing import Any

from regatta.raft import (
    APPEND_THREAD,
    APPLY_THREAD,
    Config,
    ConfState,
    Core,
    Entry,
    Message,
    Ready,
    Role,
    Snapshot,
)
from testing.raft_storage import MemoryStorage

FIRST_INDEX, FIRST_TERM = 10, 1  # of the replicas' initial snapshot


class GroupMember:
    """A Raft core with its storage and its count of applied entries."""

    def __init__(self, node: int, voters: Iterable[int], **options: Any) -> None:
        self.storage = MemoryStorage(Snapshot(FIRST_INDEX, FIRST_TERM, ConfState(voters)))
        settings: dict[str, Any] = {"election_ticks": 10, "heartbeat_ticks": 1}
        settings["draw_timeout"] = lambda low, high: low
        self.core = Core(
            Config(
                node=node, applied=FIRST_INDEX, async_storage_writes=True, **{**settings, **options}
            ),
            self.storage,
        )
        self.applied_count = 0

    def append(self, message: Message) -> None:
        """Store the snapshot and entries of a message to the storage thread."""
        if message.snapshot is not None:
            self.storage.apply_snapshot(message.snapshot)
        self.storage.append(message.entries)


class Group:
    """A set of replicas that exchange messages."""

    def __init__(self, nodes: Iterable[int] = (1, 2, 3), **options: Any) -> None:
        """Create a replica for each of *nodes*, with *options* for its Config."""
        members = tuple(nodes)
        self.replicas = {node: GroupMember(node, members, **options) for node in members}
        # Hooks for messages to other nodes and for committed entries.
        self.send: Callable[[Message], None] = self.deliver
        self.apply: Callable[[GroupMember, list[Entry]], None] = self.count

    def elect(self, node: int) -> Core:
        """Make *node* the leader and return its core."""
        core = self.replicas[node].core
        core.campaign()
        self.run()
        assert core.role == Role.LEADER
        return core

    def deliver(self, message: Message) -> None:
        """Deliver a message to its recipient."""
        self.replicas[message.to].core.step(message)

    def count(self, replica: GroupMember, entries: list[Entry]) -> None:
        """Count entries instead of applying them."""
        replica.applied_count += len(entries)

    def run(self) -> None:
        """Run until no replica has work left."""
        busy = True
        while busy:
            busy = False
            for replica in self.replicas.values():
                if replica.core.has_ready():
                    self.carry_out(replica, replica.core.ready())
                    busy = True

    def carry_out(self, replica: GroupMember, ready: Ready) -> None:
        """Store, send and apply the contents of a Ready."""
        for message in ready.messages:
            if message.to == APPEND_THREAD:
                replica.append(message)
            elif message.to == APPLY_THREAD:
                self.apply(replica, message.entries)
            else:
                self.send(message)
                continue
            for response in message.responses:
                if response.to == replica.core.node:
                    self.deliver(response)
                else:
                    self.send(response)
